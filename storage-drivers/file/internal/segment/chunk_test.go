package segment

import (
	"maps"
	"testing"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// TestChunks looks at records of all sizes while they wait, while they are being written and when they are in the file.
func TestChunks(t *testing.T) {
	f := files(t, faulty.New())
	s := New(Head{Store: [16]byte{1}, File: f.Take(), Life: 0x1234567812345678}, 64<<20)
	want := make(map[uint64]int)
	seq := uint64(0)
	fill := func() {
		for _, size := range []int{10, 3000, chunkRoom / 3, chunkRoom / 3, chunkRoom / 2, chunkSize, 3 * chunkSize, 10, chunkRoom} {
			seq++
			s.Add(seq, record(seq, size))
			want[seq] = size + 1
		}
	}
	check := func(when string) {
		t.Helper()
		if found := content(t, s, f); !maps.Equal(found, want) {
			t.Fatalf("%s: %v, not %v", when, found, want)
		}
	}
	for range 3 {
		fill()
		check("in memory")
		write := s.Begin()
		fill()
		check("before a write")
		if err := write.Run(f); err != nil {
			t.Fatal(err)
		}
		check("after a write")
		write.End()
		check("written")
	}
	s.Seal()
	s.flush(t, f)
	again, err := restored(t, s, f)
	if err != nil {
		t.Fatal(err)
	}
	if found := content(t, again, f); !maps.Equal(found, want) {
		t.Fatalf("loaded: %v, not %v", found, want)
	}
}
