package http

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/trellismq/trellis/auth-drivers/internal/backend"
)

// latestExpiry is the end of the year 9999. A time in milliseconds is above it.
const latestExpiry = 253402300799

// parseResponse reads the body of a response with status 200. It goes member by member, because encoding/json ignores
// the case of names and lets the last of two members win.
func parseResponse(text []byte) (*backend.Record, error) {
	text = bytes.TrimPrefix(text, []byte("\ufeff"))
	decoder := json.NewDecoder(bytes.NewReader(text))
	if first, _ := decoder.Token(); first != json.Delim('{') || !utf8.Valid(text) || !json.Valid(text) {
		return nil, errors.New("it is not a JSON object in UTF-8")
	}
	record := new(backend.Record)
	var seen []string
	for decoder.More() {
		token, err := decoder.Token()
		if err != nil {
			return nil, err
		}
		name, _ := token.(string)
		if slices.Contains(seen, name) {
			return nil, fmt.Errorf("it has the member %q twice", name)
		}
		seen = append(seen, name)
		var value json.RawMessage
		if err := decoder.Decode(&value); err != nil {
			return nil, err
		}
		if err := setMember(record, name, value); err != nil {
			return nil, err
		}
	}
	return record, nil
}

func setMember(record *backend.Record, name string, value []byte) error {
	switch name {
	case "user":
		var user string
		if json.Unmarshal(value, &user) != nil {
			return errors.New("user must be a string")
		}
		return record.SetUser(user)
	case "account":
		var account string
		if json.Unmarshal(value, &account) != nil {
			return errors.New("account must be a string")
		}
		return record.SetAccount(account)
	case "publish", "subscribe":
		return record.SetSubjects(name, value)
	case "expires":
		var seconds float64
		if json.Unmarshal(value, &seconds) != nil || seconds <= 0 || seconds > latestExpiry {
			return errors.New("expires must be a number of seconds since 1970; leave it out for never")
		}
		record.Expires = time.Unix(int64(seconds), 0)
		return nil
	}
	return fmt.Errorf("unknown member %q, expected user, account, publish, subscribe or expires", name)
}
