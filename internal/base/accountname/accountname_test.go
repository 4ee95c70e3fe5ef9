package accountname

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestOnlyALiteralTokenIsAName(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"c-1", "c-münchen", "c-a@b%2E", "c-$1", strings.Repeat("a", MaxLength)} {
		if err := Check(name); err != nil {
			t.Errorf("%q: %v", name, err)
		}
	}
	for _, name := range []string{
		"", "c-a.b", "c-*", "c->", "c-a b", "c-a\r\n", "c-\x00", "c-\u00a0", "c-\u200b", "c-\xff", "$1", "c-{{x}}",
		"c-a/b", `c-a\b`, strings.Repeat("a", MaxLength+1),
	} {
		if Check(name) == nil {
			t.Errorf("%q is accepted", name)
		}
	}
}

func TestPatternsOverlapExactlyIfANameMatchesBoth(t *testing.T) {
	t.Parallel()
	patterns := rapid.StringMatching(`[ab]{0,2}\*[ab]{0,2}`)
	proptest.Check(t, func(t *rapid.T) {
		a, b := patterns.Draw(t, "a"), patterns.Draw(t, "b")
		found := false
		for _, first := range []string{a, b} {
			for _, last := range []string{a, b} {
				name := first[:strings.Index(first, "*")] + "x" + last[strings.Index(last, "*")+1:]
				found = found || Matches(a, name) && Matches(b, name)
			}
		}
		if Overlap(a, b) != found {
			t.Fatalf("Overlap is %v", !found)
		}
	})
}

func TestListSelectsByNameOrByThePatternOfATemplate(t *testing.T) {
	t.Parallel()
	list := []string{"c-*", "d-*", "SHOP"}
	for name, want := range map[string]bool{"c-1": true, "SHOP": true, "c-": false, "d-1": false, "e-1": false} {
		if got := (Patterns{"c-*", "e-*"}).Selects(list, name); got != want {
			t.Errorf("%q: got %v", name, got)
		}
	}
}

func FuzzValidNameIsOneLiteralToken(f *testing.F) {
	f.Add("c-1")
	f.Add("c-a.>")
	f.Fuzz(func(t *testing.T, name string) {
		isToken := subject.ValidPublish(name) && !subject.HasWildcard(name) && !strings.Contains(name, ".")
		if Check(name) == nil && !isToken {
			t.Fatalf("%q is accepted", name)
		}
	})
}
