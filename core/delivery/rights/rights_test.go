package rights

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/header"
)

func parse(value string) Set { return Read(header.AppendSet(nil, nil, Field, []byte(value))) }

func TestIntersectionSurvivesTheHeader(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	patterns := []string{">", "a", "*", "a.>", "a.b", "*.b", "a.*", "b.b", "-a", "+.b"}
	list := func() (some []string) {
		for range random.IntN(3) {
			some = append(some, patterns[random.IntN(len(patterns))])
		}
		return some
	}
	for range 2000 {
		a, b := Set{allow: list(), deny: list()}, Set{allow: list(), deny: list()}
		both := parse(a.Intersect(b).String())
		for _, pattern := range patterns {
			if both.Covers(pattern) != (a.Covers(pattern) && b.Covers(pattern)) {
				t.Fatalf("%v and %v give %v, which is wrong about %s", a, b, both, pattern)
			}
		}
	}
}

func TestLongListSurvivesBeingAppliedTwice(t *testing.T) {
	t.Parallel()
	var user Set
	for i := range 1000 {
		user.allow = append(user.allow, fmt.Sprint("s.", i))
	}
	twice := parse(All().Intersect(user).String()).Intersect(user)
	if !twice.Covers("s.7") || twice.Covers("s.x") {
		t.Errorf("got %.40s", twice)
	}
}

func TestMalformedValueAllowsNothing(t *testing.T) {
	t.Parallel()
	for _, value := range []string{"", "a", "+a b", "+a -", "+a -b..c", "+a" + strings.Repeat(" +a", MaxSize)} {
		if parse(value).Covers("a") {
			t.Errorf("%.20q allows a subject", value)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add("+a.> -a.b")
	f.Fuzz(func(t *testing.T, value string) {
		if s := parse(value); parse(s.String()).Covers("a.c") && !s.Covers("a.c") {
			t.Errorf("%q grows when it is written again", value)
		}
	})
}
