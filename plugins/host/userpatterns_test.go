package host

import (
	"context"
	"errors"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
)

func TestFits(t *testing.T) {
	for _, test := range []struct {
		pattern, name string
		want          bool
	}{
		{"ann", "ann", true}, {"ann", "anna", false}, {"ann", "", false}, {"*", "", true}, {"*", "ann", true},
		{"a*", "ann", true}, {"a*", "ban", false}, {"*n", "ann", true}, {"a*a", "a", false}, {"a*a", "aa", true},
		{"a*b*c", "a-b-b-c", true}, {"a*b*c", "acb", false}, {"a*b*c", "abc", true}, {"a*bc*c", "abc", false}, {"**", "x", true},
	} {
		if got := matchGlob(test.pattern, test.name); got != test.want {
			t.Errorf("%q fits %q: %v", test.name, test.pattern, got)
		}
	}
}

// A driver that fails harms those only whom it is asked about.
func TestClientele(t *testing.T) {
	broken := &fake{name: "broken", answer: func(context.Context, string, *auth.Attempt) (auth.Verdict, error) {
		return auth.Verdict{}, errors.New("away")
	}}
	a := serving(t, Environment{}, `auth: [ { driver: broken, users: ["door-*", gate] }, { driver: two } ]`, broken, &fake{name: "two", answer: letIn("x", "")})
	for user, want := range map[string]string{
		"door-1": "error: authenticator broken: away", "gate": "error: authenticator broken: away", "ann": "x in $G by two", "": "x in $G by two",
	} {
		if got := says(a, &auth.Attempt{User: user}); got != want {
			t.Errorf("%q: %s, want %s", user, got, want)
		}
	}
}
