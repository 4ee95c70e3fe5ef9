package sql

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestParametersAreFoundOutsideOfStringsAndComments(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ database, text, want string }{
		{"sqlite", "a=:user AND b=':token''s' -- :x's\n/* :y */ [:z]", "a= ? AND b=':token''s' -- :x's\n/* :y */ [:z]"},
		{"sqlite", `'\' = :user`, `'\' =  ?`},
		{"mysql", `'\' = :x' = :user # :y`, `'\' = :x' =  ? # :y`},
		{"postgres", ":user::text = :user AND a[1:n] ? $$:x$$", " $1::text =  $2 AND a[1:n] ? $$:x$$"},
		{"postgres", `E'\':x' || $a$ $$ :y $a$ = :token`, `E'\':x' || $a$ $$ :y $a$ =  $1`},
		{"sqlite", "a = ':user'", "it must contain :user, :token or a certificate's name, without quotes"},
		{"sqlite", "a = :password", "it must contain :user, :token or a certificate's name, without quotes"},
		{"sqlite", "a = :username", "unknown parameter :username, expected one of " + fmt.Sprint(knownParameters)},
		{"mysql", "a = :user AND b = ?", "write :user, :password or :token in place of ?"},
		{"postgres", "a = :user AND b = $1", "write :user, :password or :token in place of $"},
		{"postgres", "a = :user AND b = 'x", "a quote or a comment is not closed"},
	} {
		q, err := parseQuery(c.text, dialects[c.database])
		got := fmt.Sprint(err)
		if err == nil {
			got = q.text
		}
		if got != c.want {
			t.Errorf("%s %q: got %q, want %q", c.database, c.text, got, c.want)
		}
	}
}

func TestOnlyParametersAreReplaced(t *testing.T) {
	t.Parallel()
	parameters := []string{userParameter, passwordParameter, tokenParameter}
	part := rapid.OneOf(rapid.SampledFrom(parameters),
		rapid.StringMatching(`'( |:user|\?|''|")*'|/\*( |:user|')*\*/|-- (:user|')*\n|[a-z=,()]+`))
	proptest.Check(t, func(t *rapid.T) {
		parts := append(rapid.SliceOf(part).Draw(t, "parts"), userParameter)
		want := slices.DeleteFunc(slices.Clone(parts), func(p string) bool { return !slices.Contains(parameters, p) })
		for name, d := range dialects {
			if q, err := parseQuery(strings.Join(parts, " "), d); err != nil || !slices.Equal(q.parameters, want) {
				t.Errorf("%s: got %v, %v; want %v", name, q, err, want)
			}
		}
	})
}

func FuzzQuery(f *testing.F) {
	f.Add("SELECT 'a''b', $x$ $x$ /* c */ FROM t WHERE n = :user::text -- d")
	f.Fuzz(func(t *testing.T, text string) {
		for name, d := range dialects {
			q, err := parseQuery(text, d)
			if err == nil && strings.Count(text, ":")-strings.Count(q.text, ":") != len(q.parameters) {
				t.Errorf("%s: %q has become %+v", name, text, q)
			}
		}
	})
}
