package disk

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"testing"
)

// Readers see the last write, whichever way it and those before it took, and wherever its bytes lay.
func TestWriteThrough(t *testing.T) {
	const pages = 8
	d := directory(t)
	file, err := d.Open("a", Create)
	if err != nil {
		t.Fatal(err)
	}
	want, got := make([]byte, (pages+2)*alignment), make([]byte, (pages+2)*alignment)
	if _, err := file.WriteAt(want, 0); err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 200 {
		size := []int{alignment, 2 * alignment, 100}[random.IntN(3)]
		p := bytes.Repeat([]byte{byte(i + 1)}, 4*alignment)[random.IntN(2):][:size]
		off := random.IntN(pages)*alignment + random.IntN(4)/3
		write := []func([]byte, int64) (int, error){file.WriteAt, file.WriteThrough}[random.IntN(2)]
		if n, err := write(p, int64(off)); n != size || err != nil {
			t.Fatalf("%d of %d bytes at %d: %v", n, size, off, err)
		}
		copy(want[off:], p)
		if _, err := file.ReadAt(got, 0); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("write %d, of %d bytes at %d, is not what is read (%v)", i, size, off, err)
		}
	}
	if err := errors.Join(file.Sync(), file.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := file.WriteThrough(want, 0); !errors.Is(err, os.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
	if file, err = d.Open("a", ReadOnly); err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.WriteThrough(want, 0); err == nil {
		t.Error("a file opened for reading was written")
	}
}
