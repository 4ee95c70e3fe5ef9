package identities

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
)

// CheckBackend checks a driver whose users come as JSON. answer returns the verdict for a login of [User] that the
// backend answers with the members of an object.
func CheckBackend(t *testing.T, answer func(object string) (auth.Verdict, error)) {
	t.Helper()
	for _, row := range Rows {
		if row.JSON == "" {
			continue
		}
		verdict, err := answer(row.JSON)
		if id := verdict.Identity; id != nil {
			id.Renamed = false
			id.Proof = ""
		}
		row.check(t, verdict, err)
	}
	for member, values := range malformed {
		for _, value := range values {
			verdict, err := answer(fmt.Sprintf(`{%q: %s}`, member, value))
			namesMember := strings.Contains(verdict.Detail, strings.TrimSuffix(member, "s"))
			if err != nil || verdict.Outcome != auth.Reject || !namesMember {
				t.Errorf("%s of %s: got %+v, %v, want a rejection that names it", member, value, verdict, err)
			}
		}
	}
}

// CheckKit checks a probe that accepts [User] with the row that the client's name selects. For "previous proof", it
// returns that as the proof.
func CheckKit(t *testing.T, probe auth.Authenticator) {
	t.Helper()
	for _, row := range Rows {
		verdict, err := probe.Authenticate(t.Context(), &auth.Attempt{Name: row.Name})
		row.check(t, verdict, err)
	}
	recheck := Row{Name: "previous proof", Want: auth.Identity{Proof: "version 1"}}
	verdict, err := probe.Authenticate(t.Context(), &auth.Attempt{Name: recheck.Name, Before: &recheck.Want})
	recheck.check(t, verdict, err)
}

func (r Row) check(t *testing.T, verdict auth.Verdict, err error) {
	t.Helper()
	if err != nil || verdict.Outcome != auth.Accept {
		t.Errorf("%s is not supported: %+v, %v", r.Name, verdict, err)
		return
	}
	wanted := r.Want
	wanted.User = cmp.Or(wanted.User, User)
	wanted.Key = cmp.Or(wanted.Key, User)
	if got, want := meaning(*verdict.Identity), meaning(wanted); got != want {
		t.Errorf("%s:\n got %s\nwant %s", r.Name, got, want)
	}
}

// meaning returns a text that is equal for identities that the broker treats alike.
func meaning(id auth.Identity) string {
	id.Expires = id.Expires.UTC()
	if id.Permissions != nil {
		id.Permissions = new(effective(*id.Permissions))
	}
	text, err := json.Marshal(id)
	if err != nil {
		panic(err)
	}
	return string(text)
}

func effective(p auth.Permissions) auth.Permissions {
	for _, subjects := range []*auth.Subjects{&p.Publish, &p.Subscribe} {
		if len(subjects.Deny) == 0 {
			subjects.Deny = nil
		}
	}
	p.Rights = slices.SortedFunc(slices.Values(p.Rights), func(a, b auth.Right) int {
		return strings.Compare(a.String(), b.String())
	})
	if p.Responses == nil {
		return p
	}
	p.Responses = &auth.Responses{
		Max:     max(-1, cmp.Or(p.Responses.Max, auth.DefaultMaxResponses)),
		Expires: max(-1, cmp.Or(p.Responses.Expires, auth.DefaultResponseExpires)),
	}
	if p.Publish.Allow == nil {
		p.Publish.Allow = []string{}
	}
	return p
}
