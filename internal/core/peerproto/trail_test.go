package peerproto

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
)

func TestATrailSurvivesItsQueueList(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 148))
	for _, queues := range []string{"q", "q q", "q q r", "$ $", "^r000000", "q ^r000000 $"} {
		if trail, rest := CutTrail([]byte(queues)); trail != nil || string(rest) != queues {
			t.Errorf("%q has the trail %q, and leaves %q", queues, trail, rest)
		}
		var trail Trail
		for previous := ""; !trail.Full(); {
			hash := fmt.Sprintf("%06d", r.IntN(1_000_000))
			trail = trail.With(ViaGateway, hash)
			marked := trail.Append([]byte(queues))
			got, rest := CutTrail(marked)
			if !bytes.Equal(got, trail) || string(rest) != queues || len(marked) != len(queues)+trail.MarkSize() {
				t.Fatalf("%q has the trail %q, and leaves %q", marked, got, rest)
			}
			hasHop := previous == "" || got.HasHop(previous, hash) && !got.HasHop(hash, previous)
			if !got.Has(hash) || got.Has("absent") || !hasHop || !got.Came(ViaGateway) || got.Came(ViaLeaf) {
				t.Fatalf("%q is misread after %q and %q", got, previous, hash)
			}
			previous = hash
		}
	}
}

func FuzzCutTrail(f *testing.F) {
	f.Add([]byte("q q ^r000000l111111 $ $"))
	f.Add([]byte("q ^r00 $ $"))
	f.Fuzz(func(t *testing.T, queues []byte) {
		trail, rest := CutTrail(queues)
		trail.HasHop("000000", "111111") // must stay within the trail
		if trail != nil {
			rest = trail.Append(bytes.Clone(rest))
		}
		if !bytes.Equal(rest, queues) {
			t.Errorf("%q became %q", queues, rest)
		}
	})
}
