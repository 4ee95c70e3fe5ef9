package channel

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestPendingSetAgreesWithAList(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		var set pendingSet
		var holder Subscription
		var want []uint64
		var last uint64
		t.Repeat(map[string]func(*rapid.T){
			"send": func(t *rapid.T) {
				last += rapid.Uint64Range(1, 3).Draw(t, "step")
				set.add(pending{seq: last, holder: &holder})
				want = append(want, last)
			},
			"ack": func(t *rapid.T) {
				seq := rapid.Uint64Range(0, last+1).Draw(t, "seq")
				p := set.find(seq)
				if (p != nil) != slices.Contains(want, seq) {
					t.Fatalf("found %v for %d in %v", p, seq, want)
				}
				if p != nil {
					set.remove(p)
					want = slices.DeleteFunc(want, func(other uint64) bool { return other == seq })
				}
			},
			"": func(t *rapid.T) {
				var got []uint64
				for p := range set.all {
					got = append(got, p.seq)
				}
				if !slices.Equal(got, want) || set.live != len(want) || holder.pending != len(want) {
					t.Fatalf("got %v (%d, %d), want %v", got, set.live, holder.pending, want)
				}
			},
		})
	})
}
