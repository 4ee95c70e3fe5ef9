package version

import (
	"cmp"
	"math/rand/v2"
	"testing"
)

func TestVersionsCompareByNumber(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(3, 4))
	read := func(n int) Numbers {
		got, complete := Parse("v" + Numbers{n / 400, n / 20 % 20, n % 20}.String() + "-beta.1")
		if !complete {
			t.Fatalf("%v is incomplete", got)
		}
		return got
	}
	for range 1000 {
		if a, b := r.IntN(1200), r.IntN(1200); read(a).Compare(read(b)) != cmp.Compare(a, b) {
			t.Fatalf("%s and %s compare wrongly", read(a), read(b))
		}
	}
}

func TestAnUnreadableNumberIsZero(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]Numbers{
		"": {}, "2.10": {2, 10, 0}, "2.x.1": {2, 0, 1}, "2.10.1.4": {2, 10, 0}, "99999999999.1.1": {0, 1, 1},
	} {
		if got, complete := Parse(text); got != want || complete {
			t.Errorf("%q is read as %s, complete: %t", text, got, complete)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("v2.10.1-rc")
	f.Fuzz(func(t *testing.T, text string) {
		n, _ := Parse(text)
		if again, complete := Parse(n.String()); again != n || !complete {
			t.Errorf("%q is read as %s, and that as %s", text, n, again)
		}
	})
}
