package evictlog

import "testing"

func TestCountIsACloseLowerBoundInBoundedMemory(t *testing.T) {
	t.Parallel()
	const removals = 200_000
	for _, step := range []uint64{1, 7} {
		var l Log
		for i := range uint64(removals) {
			l.Add((i + 1) * step)
		}
		if len(l.entries) > maxEntries {
			t.Fatalf("%d entries", len(l.entries))
		}
		for want := uint64(0); want <= removals; want += 1 + want/10 {
			got := l.CountAfter((removals - want) * step)
			if got > want || got < want-want/precision || step == 1 && got != want {
				t.Fatalf("step %d: counted %d of %d", step, got, want)
			}
		}
	}
}
