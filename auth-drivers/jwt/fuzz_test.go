package jwt

import (
	"context"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/auth-drivers/internal/grants"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
)

// Whatever a template is made of, what comes out is a list of subjects.
func FuzzTemplate(f *testing.F) {
	f.Add("job.{{name()}}.{{tag(team)}}", "bob", "a")
	f.Add("{{ SUBJECT() }}.>", "", "b.c")
	f.Add("{{account-tag(x)}}{{", "a b", ">")
	f.Fuzz(func(t *testing.T, entry, name, value string) {
		user := jwt.NewUserClaims("U")
		user.Name = name
		user.Tags = jwt.TagList{"team:" + value, "team:second"}
		v := &templateValues{user: user, account: &auth.Account{Name: "A", Label: value, Tags: []string{"x:" + value}}}
		p := jwt.Permission{Allow: jwt.StringList{entry}}
		if err := v.fill(&p); err != nil {
			return
		}
		if len(p.Allow) == 0 && len(p.Deny) == 0 {
			t.Errorf("%q comes to nothing, and nothing is denied", entry)
		}
		made := &auth.Permissions{Publish: auth.Subjects{Deny: p.Deny}, Subscribe: auth.Subjects{Allow: p.Allow}}
		if !placeholder.MatchString(entry) { // left as it is, like the permissions of any user
			made = grants.Permissions(jwt.Permissions{Pub: p, Sub: p})
		}
		if err := made.Validate(); err != nil {
			t.Errorf("%q with %q and %q: %v", entry, name, value, err)
		}
	})
}

// Nothing that is shown or pushed is let in without the right signature.
func FuzzForgery(f *testing.F) {
	r := newRealm(f)
	a, _ := authtest.Open(f, Driver{}, r.settings())
	token := r.userJWT(r.account)
	f.Add(token, 0, byte('A'))
	f.Add(token, len(token)-3, byte('x'))
	f.Add("eyJ.eyJ.", 2, byte('.'))
	f.Fuzz(func(t *testing.T, text string, at int, b byte) {
		if at >= 0 && at < len(text) {
			text = text[:at] + string(b) + text[at+1:]
		}
		if _, err := a.Save(context.Background(), "", []byte(text), auth.Pushed); err == nil {
			t.Errorf("taken over: %q", text)
		}
		attempt := r.shown(text)
		verdict, err := a.Authenticate(context.Background(), &attempt)
		if err == nil && verdict.Outcome == auth.Accept && !sameClaims(text, token) {
			t.Errorf("let in with %q", text)
		}
	})
}

// sameClaims reports whether a JWT that was let in is the one that was signed: the
// encoding leaves a few bits of the last character free.
func sameClaims(text, token string) bool {
	return text[:strings.LastIndex(text, ".")] == token[:strings.LastIndex(token, ".")]
}
