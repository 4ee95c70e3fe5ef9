package engine_test

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// stamped is a message of the model.
type stamped struct {
	seq  uint64
	time int64
}

// appendStamped stores n messages of a size, a moment after the previous ones.
func (h *fixture) appendStamped(n, size int) (added []stamped) {
	h.clock.Advance(time.Millisecond)
	b := new(engine.Batch)
	for range n {
		b.Add([]byte("a"), nil, make([]byte, size), nil)
	}
	h.stream.Append(b)
	for _, m := range (<-h.frontend.settled).Messages {
		added = append(added, stamped{m.Outcome.Seq, m.Outcome.Time})
	}
	return added
}

// getByTime returns the sequence that a lookup finds, or 0, and the highest that it has considered.
func (h *fixture) getByTime(q engine.Lookup) (seq, upTo uint64) {
	var page storage.Frame
	result, err := h.stream.Get(h.Context(), &q, &page)
	if errors.Is(err, engine.ErrNotFound) {
		return 0, 0
	}
	if err != nil {
		h.Fatal(err)
	}
	return page.Records[0].Seq, result.UpTo
}

func TestGetsByTimeFindWhatAListWould(t *testing.T) {
	t.Parallel()
	for seed := range uint64(9) {
		random := rand.New(rand.NewPCG(seed, 174))
		h := newFixture(t, "memory", engine.Settings{})
		size := []int{8, 4 << 10, 40 << 10}[seed%3] // which sets the length of the last read
		var list []stamped
		for range 60 {
			switch n := random.IntN(10); {
			case n < 5 || len(list) == 0:
				list = append(list, h.appendStamped(1+random.IntN(400_000/(size+2000)), size)...)
			case n < 9:
				at := random.IntN(len(list))
				end := min(at+1+random.IntN(70), len(list))
				for _, m := range list[at:end] {
					if err := h.stream.Remove(t.Context(), m.seq, false); err != nil {
						t.Fatal(err)
					}
				}
				list = slices.Delete(list, at, end)
			default:
				keep := 1 + random.IntN(len(list))
				if _, err := h.stream.Purge(t.Context(), engine.Purge{Keep: uint64(keep)}); err != nil {
					t.Fatal(err)
				}
				list = list[len(list)-keep:]
			}
			for i := 0; i < 30 && len(list) > 0; i++ {
				at := list[random.IntN(len(list))].time + []int64{0, 1, -1, 500_000, -500_000}[random.IntN(5)]
				var first, previous uint64
				for _, m := range slices.Backward(list) {
					if m.time < at {
						previous = m.seq
						break
					}
					first = m.seq
				}
				if got, _ := h.getByTime(engine.Lookup{Select: engine.From, Since: time.Unix(0, at)}); got != first {
					t.Fatalf("seed %d: the first message since %d is %d, want %d", seed, at, got, first)
				}
				got, upTo := h.getByTime(engine.Lookup{Select: engine.LatestOfEach, Before: time.Unix(0, at)})
				if got != previous || upTo != previous {
					t.Fatalf("seed %d: the last before %d is %d, up to %d, want %d", seed, at, got, upTo, previous)
				}
			}
		}
	}
}

func TestRepeatedGetsByTimeNeedFewReads(t *testing.T) {
	t.Parallel()
	h := newFixture(t, "memory", engine.Settings{})
	var list []stamped
	for range 50 {
		list = append(list, h.appendStamped(1000, 16)...)
	}
	const gets = 1000
	before := h.faults.reads.Load()
	for i := range gets {
		want := list[i*7919%len(list)]
		if got, _ := h.getByTime(engine.Lookup{Select: engine.From, Since: time.Unix(0, want.time)}); got != want.seq {
			t.Fatalf("got %d, want %d", got, want.seq)
		}
	}
	// One read ends the search, and one gets the message.
	if reads := h.faults.reads.Load() - before; reads > 3*gets {
		t.Errorf("%d reads for %d gets", reads, gets)
	}
}
