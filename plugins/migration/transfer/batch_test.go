package transfer

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
)

func randomBatch(random *rand.Rand) *Batch {
	text := func() []byte { return bytes.Repeat([]byte{byte(random.Uint32())}, random.IntN(200)) }
	b := &Batch{After: random.Uint64() >> (1 + random.IntN(63)), End: random.Uint64(), EndTime: random.Int64()}
	seq := b.After
	for range random.IntN(5) {
		seq += 1 + random.Uint64N(3)
		b.Messages = append(b.Messages, Message{seq, int64(random.Uint64()), text(), text(), text()})
		b.Removals = append(b.Removals, Range{random.Uint64(), random.Uint64()})
	}
	if random.IntN(2) == 0 {
		b.Commit, b.Verify = true, Range{random.Uint64(), random.Uint64()}
	}
	return b
}

func encode(b *Batch) []byte {
	e := NewEncoder(nil, b.After)
	for _, r := range b.Removals {
		e.Remove(r)
	}
	for i := range b.Messages {
		e.Message(&b.Messages[i])
	}
	e.End(b.End, b.EndTime)
	if b.Commit {
		e.Commit(b.Verify)
	}
	return e.Bytes()
}

func partsOf(data []byte, size int) (parts [][]byte) {
	for part := range Parts(data, size, new([]byte)) {
		parts = append(parts, bytes.Clone(part))
	}
	return parts
}

func TestABatchSurvivesBeingSentInParts(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	var a Assembler
	for range 500 {
		want, size := randomBatch(random), PartOverhead+1+random.IntN(900)
		var data []byte
		for _, part := range partsOf(encode(want), size) {
			joined, err := a.Add(part, 1<<20)
			if err != nil || data != nil || len(part) > size {
				t.Fatalf("a part of %d bytes for the limit %d: %v", len(part), size, err)
			}
			data = joined
		}
		if got, err := Decode(data); err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("got %v, %v, want %v", got, err, want)
		}
	}
}

func TestPartsThatDoNotBelongTogetherAreRefused(t *testing.T) {
	t.Parallel()
	one, other := partsOf([]byte("abcdef"), PartOverhead+2), partsOf([]byte("uvwxyz"), PartOverhead+2)
	for _, parts := range [][][]byte{{one[0], one[2]}, {one[1]}, {one[0], other[1], one[2]}} {
		var a Assembler
		var err error
		for _, part := range parts {
			_, err = a.Add(part, 6)
		}
		if !errors.Is(err, ErrPartLost) {
			t.Errorf("%q: %v", parts, err)
		}
	}
	if _, err := new(Assembler).Add(one[0], 5); err == nil {
		t.Error("a batch above the limit is accepted")
	}
}

func TestChecksumCoversEveryPartOfAMessage(t *testing.T) {
	t.Parallel()
	a, b := []byte("a"), []byte("b")
	seen := make(map[Checksum]bool)
	for _, m := range []Message{
		{1, 1, a, a, a}, {2, 1, a, a, a}, {1, 2, a, a, a}, {1, 1, b, a, a}, {1, 1, a, b, a}, {1, 1, a, a, b},
		{1, 1, a, nil, []byte("aa")},
	} {
		var sum Checksum
		sum.Add(&m)
		if seen[sum] {
			t.Errorf("%v has the checksum of another message", m)
		}
		seen[sum] = true
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(encode(randomBatch(rand.New(rand.NewPCG(3, 4)))))
	f.Add(partsOf([]byte("abc"), 100)[0])
	f.Fuzz(func(t *testing.T, data []byte) {
		if joined, _ := new(Assembler).Add(data, 64); len(joined) > 64 {
			t.Errorf("%d bytes were accepted", len(joined))
		}
		b, err := Decode(data)
		if err != nil {
			return
		}
		if again, err := Decode(encode(b)); err != nil || fmt.Sprint(again) != fmt.Sprint(b) {
			t.Errorf("%v is encoded as %v, %v", b, again, err)
		}
	})
}
