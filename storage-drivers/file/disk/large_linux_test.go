package disk

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

func randomParts(random *rand.Rand, count int) [][]byte {
	parts := make([][]byte, count)
	for i := range parts {
		parts[i] = bytes.Repeat([]byte{byte(i)}, 1+random.IntN(20))
	}
	return parts
}

func TestPartsFollowEachOtherInTheFile(t *testing.T) {
	t.Parallel()
	const offset = 5
	opened, err := directory(t).Open("a", Create)
	if err != nil {
		t.Fatal(err)
	}
	file, parts := opened.(*osFile), randomParts(rand.New(rand.NewPCG(1, 2)), 3*maxVector+1)
	want := slices.Concat(make([]byte, offset), slices.Concat(parts...))
	file.Allocate(0, 1<<20)
	if err := file.WritePartsAt(parts, offset); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, 1<<20)
	if n, _ := file.ReadAt(got, 0); !bytes.Equal(got[:n], want) {
		t.Errorf("the file has %d bytes, want %d, or has others", n, len(want))
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
	if err := file.WritePartsAt(parts, 0); err == nil {
		t.Error("a closed file was written")
	}
}

func TestShortAndInterruptedWritesAreContinued(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		parts := randomParts(random, 1+random.IntN(10))
		want := slices.Concat(parts...)
		space := len(want) - random.IntN(2)
		var got []byte
		err := writeVector(func(rest [][]byte, off int64) (int, error) {
			if random.IntN(4) == 0 {
				return -1, unix.EINTR
			}
			if len(got) == space {
				return -1, unix.ENOSPC
			}
			all := slices.Concat(rest...)
			n := min(1+random.IntN(len(all)), space-len(got))
			got = append(got[:off], all[:n]...)
			return n, nil
		}, parts, 0)
		if !bytes.Equal(got, want[:space]) || errors.Is(err, unix.ENOSPC) != (space < len(want)) {
			t.Errorf("seed %d: %d of %d bytes with space for %d: %v", seed, len(got), len(want), space, err)
		}
		if !bytes.Equal(slices.Concat(parts...), want) {
			t.Errorf("seed %d: the parts were changed", seed)
		}
	}
}
