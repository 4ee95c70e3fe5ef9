package backend

import (
	"cmp"
	"encoding/json"
	"errors"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
)

// Record describes an accepted user. A field that the backend leaves out is zero.
type Record struct {
	User, DisplayName, Account string
	auth.Permissions
	Limits  auth.Limits
	Tags    []string
	Expires time.Time
}

// SetUser sets a name that the backend has given. It passes null as "".
func (r *Record) SetUser(name string) error {
	if name == "" {
		return errors.New("user is empty or null")
	}
	r.User = name
	return nil
}

// SetDisplayName sets a name for people to read. It grants nothing, so it may be empty or null.
func (r *Record) SetDisplayName(name string) error {
	if !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return errors.New("display_name has a control character, or is not in UTF-8")
	}
	r.DisplayName = name
	return nil
}

// SetAccount sets an account that the backend has named. It passes null as "".
func (r *Record) SetAccount(name string) error {
	if name == "" {
		return errors.New(`account is empty or null: the default account is "$G"`)
	}
	r.Account = name
	return nil
}

// latestExpiry is the end of the year 9999. A time in milliseconds is above it.
const latestExpiry = 253402300799

// ParseSeconds reads a JSON number of seconds since 1970.
func ParseSeconds(text []byte) (t time.Time, valid bool) {
	var seconds float64
	if json.Unmarshal(text, &seconds) != nil || seconds <= 0 || seconds > latestExpiry {
		return time.Time{}, false
	}
	return time.Unix(int64(seconds), 0), true
}

// namelessKey identifies the users who have no name. They look like those of a configured token.
const namelessKey = "token"

// Accept returns the verdict for an attempt that the backend has answered with r. verifiedName is the name that the
// client has sent if the backend has checked it, and otherwise "". The caller must reject the attempt after an error.
func (r *Record) Accept(attempt *auth.Attempt, verifiedName string) (auth.Verdict, error) {
	if r.User == "" && attempt.User == "" {
		return auth.Verdict{}, errors.New("the user has no name")
	}
	user := cmp.Or(r.User, verifiedName)
	if strings.ContainsFunc(user, unicode.IsControl) {
		return auth.Verdict{}, errors.New("the user's name has a control character")
	}
	permissions, err := r.permissionsOf(user)
	if err != nil {
		return auth.Verdict{}, err
	}
	return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{
		User: cmp.Or(user, option.Redacted), Renamed: user != attempt.User, Key: cmp.Or(user, namelessKey),
		Name: r.DisplayName, Account: r.Account, Permissions: permissions, Limits: r.Limits, Expires: r.Expires,
		Tags: r.Tags,
	}}, nil
}
