package index

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// Names stay what they are when their pages are given up, whatever the stems of the old and the new ones.
func TestNamesMoveBetweenPages(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	beginnings := []string{"", "$KV.bucket.", "$KV.bucket.user.", "$KV.b", strings.Repeat("long.", 60)}
	x, model, last := New(), make(map[uint64]string), uint64(0)
	for range 8 {
		for range 10_000 {
			last++
			model[last] = fmt.Sprint(beginnings[random.IntN(len(beginnings))], last)
			if last%4000 == 0 {
				model[last] += strings.Repeat("x", pageBytes)
			}
			x.Add(last, []byte(model[last]), 1)
		}
		for seq := range last {
			if random.IntN(10) > 0 {
				x.Remove(seq)
				delete(model, seq)
			}
		}
		bytes := 0
		for seq, name := range model {
			bytes += len(name)
			if got := x.LastOf([]byte(name)); got != seq {
				t.Fatalf("%.40s has message %d, want %d", name, got, seq)
			}
		}
		if n := &x.subjects.names; n.bytes != bytes || len(n.spare) == 0 {
			t.Fatalf("%d bytes are counted, want %d; %d pages are free", n.bytes, bytes, len(n.spare))
		}
	}
}

func TestNamesShareTheirBeginning(t *testing.T) {
	t.Parallel()
	const keys = 100_000
	x := New()
	for i := range uint64(keys) {
		x.Add(i+1, fmt.Appendf(nil, "$KV.sessions.tenant.user.%06d", i), 1)
	}
	if each := len(x.subjects.names.pages) * pageBytes / keys; each > 11 {
		t.Errorf("%d bytes for a name", each)
	}
}
