package proto

import (
	"bytes"
	"testing"

	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto" // what plugins in other languages read and write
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
