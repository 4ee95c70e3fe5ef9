package backend

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"
)

// Members are the members of a JSON object by their exact names. Each has as many values as the object repeats it.
type Members map[string]values

type values [][]byte

// UnmarshalJSON adds a value.
func (v *values) UnmarshalJSON(text []byte) error {
	*v = append(*v, bytes.Clone(text))
	return nil
}

// ReadMembers splits a JSON object. It leaves repeated members and invalid UTF-8 to [Members.Check], because a refusal
// counts even with such a fault. With an error, it returns the members so far, of which the last may lack its value.
func ReadMembers(text []byte) (Members, error) {
	var members Members
	err := json.Unmarshal(text, &members, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if err != nil || members == nil {
		return members, errors.New("it is not a JSON object")
	}
	return members, nil
}

// Names returns the names of the members in order.
func (m Members) Names() []string { return slices.Sorted(maps.Keys(m)) }

// Check returns an error for a member that is unknown, repeated or not in UTF-8.
func (m Members) Check(known ...string) error {
	for _, name := range m.Names() {
		switch {
		case !slices.Contains(known, name):
			return fmt.Errorf("unknown member %q, expected one of %v", name, known)
		case len(m[name]) > 1:
			return fmt.Errorf("it has the member %q twice", name)
		case !utf8.Valid(m.Value(name)):
			return fmt.Errorf("%s is not in UTF-8", name)
		}
	}
	return nil
}

// Value returns the first value of a member, or nil if it has none.
func (m Members) Value(name string) []byte {
	if len(m[name]) == 0 {
		return nil
	}
	return m[name][0]
}
