package withheld

import (
	"math/rand/v2"
	"testing"
)

func TestReportsAreReadBack(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(17, 0))
	for range 200 {
		r := Report{Cause: []Cause{Dropped, Rejected, Failed}[random.IntN(3)], Size: random.IntN(1 << 30)}
		block, _ := r.Encode()
		if cause, size, ok := Parse(block); !ok || cause != r.Cause || size != r.Size {
			t.Fatalf("%+v is read as %q, %d, %v", r, cause, size, ok)
		}
	}
}

func FuzzParse(f *testing.F) {
	block, _ := (&Report{Cause: Dropped, Size: 7}).Encode()
	f.Add(block)
	f.Fuzz(func(t *testing.T, block []byte) {
		if _, size, ok := Parse(block); ok && size < 0 {
			t.Errorf("%q has the size %d", block, size)
		}
	})
}
