package backend

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"
)

// Member is a member of a JSON object.
type Member struct {
	Name  string
	Value json.RawMessage
}

var errNoObject = errors.New("it is not a JSON object")

// Members splits a JSON object. Unmarshaling would ignore the case of names, and let the last of two members win. With
// an error, it returns the members that it has reached, of which the last may lack its value.
func Members(text []byte) ([]Member, error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	if first, _ := decoder.Token(); first != json.Delim('{') {
		return nil, errNoObject
	}
	var members []Member
	for decoder.More() {
		token, err := decoder.Token()
		if err != nil {
			return members, errNoObject
		}
		var member Member
		member.Name, _ = token.(string)
		err = decoder.Decode(&member.Value)
		members = append(members, member)
		if err != nil {
			return members, errNoObject
		}
	}
	if !json.Valid(text) {
		return members, errNoObject
	}
	return members, nil
}

// CheckMembers returns an error for a member that is unknown, repeated or not in UTF-8.
func CheckMembers(members []Member, known ...string) error {
	for i, m := range members {
		switch {
		case !slices.Contains(known, m.Name):
			return fmt.Errorf("unknown member %q, expected one of %v", m.Name, known)
		case slices.ContainsFunc(members[:i], func(earlier Member) bool { return earlier.Name == m.Name }):
			return fmt.Errorf("it has the member %q twice", m.Name)
		case !utf8.Valid(m.Value):
			return fmt.Errorf("%s is not in UTF-8", m.Name)
		}
	}
	return nil
}
