package index

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// Names stay intact when their pages are compacted, whatever the old and the new stem.
func TestNamesSurviveCompaction(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	prefixes := []string{"", "$KV.bucket.", "$KV.bucket.user.", "$KV.b", strings.Repeat("long.", 60)}
	x, model, last := New(nil), make(map[uint64]string), uint64(0)
	for range 8 {
		for range 10_000 {
			last++
			model[last] = fmt.Sprint(prefixes[random.IntN(len(prefixes))], last)
			if last%4000 == 0 {
				model[last] += strings.Repeat("x", 1<<16)
			}
			x.Add(last, []byte(model[last]), 1)
		}
		for seq := range last {
			if random.IntN(10) > 0 {
				x.Remove(seq)
				delete(model, seq)
			}
		}
		bytes, text := 0, 0
		for seq, name := range model {
			bytes += len(name)
			if got := x.LastOf([]byte(name)); got != seq {
				t.Fatalf("%.40s has message %d, want %d", name, got, seq)
			}
		}
		for _, p := range x.subjects.pages {
			text += len(p.text)
		}
		if x.NameBytes() != bytes || text > 3*bytes {
			t.Fatalf("%d bytes are counted and %d stored, want %d", x.NameBytes(), text, bytes)
		}
	}
}

func TestNamesShareTheirPrefix(t *testing.T) {
	t.Parallel()
	const keys = 100_000
	x, bytes := New(nil), 0
	for i := range uint64(keys) {
		x.Add(i+1, fmt.Appendf(nil, "$KV.sessions.tenant.user.%06d", i), 1)
	}
	for _, p := range x.subjects.pages {
		bytes += cap(p.text) + cap(p.stem)
	}
	if each := bytes / keys; each > 7 {
		t.Errorf("%d bytes for a name", each)
	}
}
