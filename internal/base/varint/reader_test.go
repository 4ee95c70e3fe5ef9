package varint_test

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/trellismq/trellis/internal/base/varint"
)

type record struct {
	unsigned, wide uint64
	signed         int64
	narrow         uint32
	text           string
}

func (r record) encode() []byte {
	b := binary.AppendVarint(binary.AppendUvarint(nil, r.unsigned), r.signed)
	b = binary.LittleEndian.AppendUint32(varint.AppendPrefixed(b, r.text), r.narrow)
	return binary.LittleEndian.AppendUint64(b, r.wide)
}

func read(in *varint.Reader) record {
	return record{
		unsigned: in.Uint(), signed: in.Int(), text: string(in.Prefixed()), narrow: in.Fixed32(), wide: in.Fixed64(),
	}
}

func TestWholeRecordsAreReadAndTruncatedOnesFail(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		want := record{
			unsigned: random.Uint64() >> random.IntN(64), signed: int64(random.Uint64()) >> random.IntN(64),
			text: string(bytes.Repeat([]byte("x"), random.IntN(200))), narrow: random.Uint32(), wide: random.Uint64(),
		}
		data := want.encode()
		in := varint.NewReader(append(data, "tail"...))
		if got := read(&in); got != want || in.Failed() || string(in.Rest()) != "tail" {
			t.Fatalf("got %+v and the rest %q, want %+v", got, in.Rest(), want)
		}
		for size := range data {
			in := varint.NewReader(data[:size])
			if got := read(&in); !in.Failed() || len(in.Rest()) > 0 || got.wide != 0 {
				t.Fatalf("%d of %d bytes: got %+v and the rest %q", size, len(data), got, in.Rest())
			}
		}
	}
}

func TestOverflowFailsAndPaddingDoesNot(t *testing.T) {
	t.Parallel()
	in := varint.NewReader(append(bytes.Repeat([]byte{0xff}, 10), 1, 7))
	if in.Uint() != 0 || !in.Failed() || in.Byte() != 0 {
		t.Error("a varint of more than 64 bits does not end the input")
	}
	in = varint.NewReader([]byte{0x81, 0x80, 0})
	if in.Uint() != 1 || in.Failed() {
		t.Error("a varint with padding is refused")
	}
}

func FuzzReader(f *testing.F) {
	f.Add(record{unsigned: 300, signed: -1, text: "a"}.encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		in := varint.NewReader(data)
		got := read(&in)
		if in.Failed() {
			if len(in.Rest()) > 0 {
				t.Fatalf("a failed reader has the rest %q", in.Rest())
			}
			return
		}
		in = varint.NewReader(got.encode())
		if again := read(&in); again != got {
			t.Fatalf("got %+v, then %+v", got, again)
		}
	})
}
