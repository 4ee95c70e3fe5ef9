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
		for visits := 0; !trail.Full(); visits++ {
			hash := fmt.Sprintf("%06d", r.IntN(1_000_000))
			trail = trail.With(ViaGateway, hash)
			marked := trail.Append([]byte(queues))
			got, rest := CutTrail(marked)
			if !bytes.Equal(got, trail) || string(rest) != queues || len(marked) != len(queues)+trail.MarkSize() {
				t.Fatalf("%q has the trail %q, and leaves %q", marked, got, rest)
			}
			if got.LastVisit(hash) != visits || got.Has("absent") || !got.Came(ViaGateway) || got.Came(ViaLeaf) {
				t.Fatalf("%q is misread after %q", got, hash)
			}
		}
	}
}

func TestAHopIsIdleUntilTheMessageReachesANewServer(t *testing.T) {
	t.Parallel()
	for trail, want := range map[string]bool{
		"rAAAAAArBBBBBB":                             false,
		"rBBBBBBrAAAAAArBBBBBBrAAAAAA":               true,
		"rBBBBBBrAAAAAArBBBBBBrCCCCCCrAAAAAA":        false,
		"rBBBBBBrCCCCCCrAAAAAArBBBBBBrCCCCCCrAAAAAA": true,
	} {
		if got := Trail(trail).HasIdleHop("AAAAAA", "BBBBBB"); got != want {
			t.Errorf("%s: got %t", trail, got)
		}
	}
}

func FuzzCutTrail(f *testing.F) {
	f.Add([]byte("q q ^r000000l111111 $ $"))
	f.Add([]byte("q ^r00 $ $"))
	f.Fuzz(func(t *testing.T, queues []byte) {
		trail, rest := CutTrail(queues)
		trail.HasIdleHop("000000", "111111") // must stay within the trail
		if trail != nil {
			rest = trail.Append(bytes.Clone(rest))
		}
		if !bytes.Equal(rest, queues) {
			t.Errorf("%q became %q", queues, rest)
		}
	})
}
