package backend

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/trellismq/trellis/sdk/auth"
)

// Record describes an accepted user. A field that the backend leaves out is zero.
type Record struct {
	User, Account      string
	Publish, Subscribe []string
	Expires            time.Time
}

// SetUser sets a name that the backend has given. It passes null as "".
func (r *Record) SetUser(name string) error {
	if name == "" {
		return errors.New("user is empty or null")
	}
	r.User = name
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

// SetSubjects sets the field "publish" or "subscribe" to a JSON list.
func (r *Record) SetSubjects(field string, text []byte) error {
	var list []string
	if !utf8.Valid(text) || json.Unmarshal(text, &list) != nil || list == nil {
		return fmt.Errorf(`%s must be a JSON list of subjects: [] permits none, and [">"] all`, field)
	}
	if field == "publish" {
		r.Publish = list
	} else {
		r.Subscribe = list
	}
	return nil
}

// Accept returns the verdict for an attempt that the backend has answered with r.
func (r *Record) Accept(attempt *auth.Attempt) (auth.Verdict, error) {
	user := cmp.Or(r.User, attempt.User)
	if user == "" {
		return auth.Verdict{}, errors.New("the user has no name")
	}
	if strings.ContainsFunc(user, unicode.IsControl) {
		return auth.Verdict{}, errors.New("the user's name has a control character")
	}
	id := &auth.Identity{User: user, Renamed: user != attempt.User, Key: user, Account: r.Account, Expires: r.Expires}
	if r.Publish != nil || r.Subscribe != nil {
		id.Permissions = &auth.Permissions{
			Publish: auth.Subjects{Allow: r.Publish}, Subscribe: auth.Subjects{Allow: r.Subscribe},
		}
	}
	if err := id.Permissions.Validate(); err != nil {
		return auth.Verdict{}, err
	}
	return auth.Verdict{Outcome: auth.Accept, Identity: id}, nil
}
