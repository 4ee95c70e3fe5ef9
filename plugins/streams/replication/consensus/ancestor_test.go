package consensus

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestAncestorCoversOnlyLogsThatItContinues(t *testing.T) {
	t.Parallel()
	a := ancestor{ends: []entryID{{2, 10}, {4, 20}}}
	for name, test := range map[string]struct {
		applied, last entryID
		want          bool
	}{
		"equal":                {entryID{4, 20}, entryID{4, 20}, true},
		"lagging":              {entryID{2, 5}, entryID{2, 6}, true},
		"replaced tail":        {entryID{2, 10}, entryID{3, 30}, true},
		"longer tail":          {entryID{4, 20}, entryID{4, 21}, false},
		"more of an old term":  {entryID{2, 11}, entryID{2, 11}, false},
		"a term that it lacks": {entryID{3, 12}, entryID{3, 12}, false},
	} {
		if got := a.covers(test.applied, test.last); got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestAncestorRoundTrips(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		n := rapid.SliceOfN(rapid.Uint64(), 2, 20).Draw(t, "numbers")
		want := &ancestor{generation: n[0], successor: n[1]}
		for i := 3; i < len(n); i += 2 {
			want.ends = append(want.ends, entryID{n[i-1], n[i]})
		}
		data := want.encode()
		if got := decodeAncestor(data); !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v", got)
		}
		if decodeAncestor(data[:len(data)-1]) != nil {
			t.Fatal("a truncated ancestor was accepted")
		}
	})
}

func FuzzAncestor(f *testing.F) {
	f.Add((&ancestor{1, 2, []entryID{{3, 4}}}).encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		a := decodeAncestor(data)
		if again := decodeAncestor(a.encode()); !reflect.DeepEqual(a, again) {
			t.Fatalf("%+v has become %+v", a, again)
		}
	})
}
