package wire

import (
	"math/rand/v2"
	"testing"
)

func TestMarksAreReadBackAndChangeNoNumber(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(6, 0))
	number := func() uint64 { return random.Uint64() >> random.IntN(65) }
	for mark := range Mark(lastMark + 1) {
		want := Metadata{number(), number(), number(), number(), number(), mark}
		text := want.Append(nil)
		if got, ok := ParseMetadata(text); !ok || got != want || IsContinued(text) {
			t.Fatalf("%+v is written as %s, and read as %+v", want, text, got)
		}
	}
}
