package peerproto

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestNegotiationPicksTheMode(t *testing.T) {
	t.Parallel()
	for _, test := range [][3]Mode{
		{Fast, "", NotSupported}, {Fast, Off, Off}, {Off, Fast, Off}, {Accept, Accept, Off}, {Best, Accept, Best},
		{Best, Fast, Best}, {Accept, Better, Better}, {Accept, Auto, Fast}, {Auto, Fast, Auto}, {Accept, "zip", ""},
	} {
		if got, err := (Compression{Mode: test[0]}).Negotiate(test[1]); got != test[2] || (err != nil) != (got == "") {
			t.Errorf("%q against %q: got %q, %v; want %q", test[0], test[1], got, err, test[2])
		}
	}
}

func TestAutoLevelFollowsTheRoundTripTime(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for _, test := range []struct {
		thresholds []time.Duration
		rtt        time.Duration
		want       Mode
	}{
		{nil, 10 * ms, Uncompressed}, {nil, 11 * ms, Fast}, {nil, 100 * ms, Better}, {nil, 101 * ms, Best},
		{[]time.Duration{0, 5 * ms}, 0, Fast}, {[]time.Duration{ms, 5 * ms}, 9 * ms, Fast},
	} {
		if got := (Compression{Auto, test.thresholds}).Level(test.rtt); got != test.want {
			t.Errorf("%v at %v: got %q, want %q", test.thresholds, test.rtt, got, test.want)
		}
	}
}

func decodeAll(stream []byte) (plain []byte, err error) {
	for len(stream) >= ChunkSize(stream) {
		n := ChunkSize(stream)
		block, err := DecodeChunk(stream[:n], func(size int) []byte { return make([]byte, size) })
		if err != nil {
			return plain, err
		}
		plain, stream = append(plain, block...), stream[n:]
	}
	return plain, nil
}

func TestChunksAgreeWithTheLibrarysStreams(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		ours, plain := []byte(StreamHeader), []byte(nil)
		var theirs bytes.Buffer
		for range rapid.IntRange(1, 3).Draw(t, "writes") {
			text := rapid.SliceOfN(rapid.Byte(), 1, 99).Draw(t, "text")
			block := bytes.Repeat(text, rapid.IntRange(1, 9).Draw(t, "n"))
			plain = append(plain, block...)
			ours = AppendChunk(ours, block, rapid.SampledFrom(autoLevels[:3]).Draw(t, "level"))
			w := s2.NewWriter(&theirs, s2.WriterConcurrency(1), s2.WriterBlockSize(4<<10))
			w.Write(block)
			w.Close()
		}
		reader := s2.NewReader(bytes.NewReader(ours), s2.ReaderMaxBlockSize(4<<10))
		if got, err := io.ReadAll(reader); !bytes.Equal(got, plain) {
			t.Fatalf("the library read %q, %v", got, err)
		}
		if got, err := decodeAll(theirs.Bytes()); !bytes.Equal(got, plain) {
			t.Fatalf("read %q, %v", got, err)
		}
		ours[len(ours)-1]++
		if got, err := decodeAll(ours); err == nil && !bytes.Equal(got, plain) {
			t.Fatal("damage went unnoticed")
		}
	})
}

func FuzzDecodeChunk(f *testing.F) {
	f.Add(AppendChunk([]byte(StreamHeader), bytes.Repeat([]byte("PING\r\n"), 30), Best))
	f.Fuzz(func(t *testing.T, stream []byte) {
		plain, _ := decodeAll(stream)
		plain = plain[:min(len(plain), maxBlockSize)]
		if again, err := decodeAll(AppendChunk(nil, plain, Fast)); err != nil || !bytes.Equal(again, plain) {
			t.Fatalf("round trip: %v", err)
		}
	})
}
