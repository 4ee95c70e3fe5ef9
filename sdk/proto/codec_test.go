package proto

import (
	"bytes"
	"testing"

	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/test/kit/proptest"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto" // what plugins in other languages read and write
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"
)

// Messages of all sizes are what gRPC makes of them by itself, also in memory that was used before.
func TestCodec(t *testing.T) {
	usual := encoding.GetCodecV2("proto")
	for _, size := range []int{0, 1, 100, 1 << 10, 40_000, 1 << 20, 5 << 20, 300} {
		sent := &pluginpb.Frame{Id: 7, Frame: bytes.Repeat([]byte{byte(size), 1}, size/2)}
		data, err := codec{}.Marshal(sent)
		if err != nil {
			t.Fatal(err)
		}
		for name, c := range map[string]encoding.CodecV2{"ours": codec{}, "gRPC's": usual} {
			var got pluginpb.Frame
			if err := c.Unmarshal(data, &got); err != nil || got.GetId() != 7 || !bytes.Equal(got.GetFrame(), sent.GetFrame()) {
				t.Errorf("%d bytes, read by %s: %d bytes (%v)", size, name, len(got.GetFrame()), err)
			}
		}
		data.Free()
	}
	if _, err := (codec{}).Marshal("text"); err == nil {
		t.Error("a text was written as a message")
	}
	if err := (codec{}).Unmarshal(nil, "text"); err == nil {
		t.Error("a message was read into a text")
	}
}

func TestBuffers(t *testing.T) {
	var b bufferPool
	for _, length := range []int{0, 1, 2, 3, 1024, 1025, 1 << largestBuffer, 1<<largestBuffer + 1} {
		buffer := b.Get(length)
		if len(*buffer) != length {
			t.Errorf("%d bytes were asked for, and %d came", length, len(*buffer))
		}
		*buffer = (*buffer)[:length/2]
		b.Put(buffer)
	}
	foreign := make([]byte, 100)
	b.Put(&foreign) // of no size that is kept
	if buffer := b.Get(128); cap(*buffer) < 128 {
		t.Errorf("a buffer of %d bytes is too small", cap(*buffer))
	}
}

// checkFrame compares the codec with protobuf's own decoder, on input that is split in two, and with a used Frame.
func checkFrame(t rapid.TB, wire []byte) {
	want := new(pluginpb.Frame)
	wantErr := proto.Unmarshal(wire, want)
	got := &pluginpb.Frame{Id: 1, Frame: []byte("an earlier request"), Timeout: 2}
	half := len(wire) / 2
	err := codec{}.Unmarshal(mem.BufferSlice{mem.SliceBuffer(wire[:half]), mem.SliceBuffer(wire[half:])}, got)
	if (err == nil) != (wantErr == nil) || err == nil && !proto.Equal(got, want) {
		t.Fatalf("%x gives %v (%v), want %v (%v)", wire, got, err, want, wantErr)
	}
}

func TestFramesAreDecodedLikeAnyMessage(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		var wire []byte
		for range rapid.IntRange(0, 3).Draw(t, "merged frames") {
			wire, _ = proto.MarshalOptions{}.MarshalAppend(wire, &pluginpb.Frame{
				Id: rapid.Uint64().Draw(t, "id"), Frame: rapid.SliceOf(rapid.Byte()).Draw(t, "frame"),
				Timeout: rapid.Int64().Draw(t, "timeout"),
			})
		}
		checkFrame(t, wire)
		checkFrame(t, append(wire, rapid.SliceOf(rapid.Byte()).Draw(t, "more")...))
	})
}

func FuzzUnmarshalFrame(f *testing.F) {
	f.Add([]byte("\x08\x07\x12\x02ab\x18\x01\x20\x05"))
	f.Fuzz(func(t *testing.T, wire []byte) { checkFrame(t, wire) })
}
