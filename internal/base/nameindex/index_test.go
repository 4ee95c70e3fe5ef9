package nameindex

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func checkSelect(t *testing.T, names []string, prefix, part string) {
	t.Helper()
	slices.Sort(names)
	want := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		rest, hasPrefix := strings.CutPrefix(name, prefix)
		return !hasPrefix || !strings.Contains(strings.ToLower(rest), strings.ToLower(part))
	})
	got := New(names, func(name string) string { return name }).Select(prefix, part)
	if !slices.Equal(got, want) {
		t.Fatalf("prefix %q and part %q of %q: got %q, want %q", prefix, part, names, got, want)
	}
}

func TestSelectAgreesWithAComparisonOfEachName(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	letters := []rune("abAB\u212akÉé") // the Kelvin sign is shorter in lower case
	word := func(longest int) string {
		runes := make([]rune, random.IntN(longest+1))
		for i := range runes {
			runes[i] = letters[random.IntN(len(letters))]
		}
		return string(runes)
	}
	for range 5000 {
		names := make([]string, random.IntN(20))
		for i := range names {
			names[i] = word(5)
		}
		checkSelect(t, names, word(1), word(3))
	}
}

func TestNilIndexIsEmpty(t *testing.T) {
	t.Parallel()
	var x *Index[string]
	if found := x.Select("a", "b"); len(found)+len(x.Items()) > 0 {
		t.Fatalf("found %q", found)
	}
}
