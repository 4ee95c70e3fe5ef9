package transport

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestFramesSurviveAnyPacketSize(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		var q sendQueue
		var a assembler
		var sent, received []frame
		move := func(limit int) {
			if err := a.feed(q.appendTo(nil, limit), func(f frame) { received = append(received, f) }); err != nil {
				t.Fatal(err)
			}
		}
		for range rapid.IntRange(0, 30).Draw(t, "frames") {
			parts := rapid.SliceOfN(rapid.SliceOf(rapid.Byte()), 1, 4).Draw(t, "parts")
			f := frame{channel(rapid.IntRange(0, 1).Draw(t, "channel")), bytes.Join(parts, nil)}
			q.push(f.channel, parts...)
			sent = append(sent, f)
			move(rapid.IntRange(0, 20).Draw(t, "limit"))
		}
		move(q.size)
		if len(received) != len(sent) || q.size != 0 {
			t.Fatalf("received %d of %d frames, and %d bytes are left", len(received), len(sent), q.size)
		}
		for i := range sent {
			if received[i].channel != sent[i].channel || !bytes.Equal(received[i].data, sent[i].data) {
				t.Fatalf("frame %d is %v, want %v", i, received[i], sent[i])
			}
		}
	})
}

func TestPacketsAndCallsRoundTrip(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		number := func() uint64 { return rapid.Uint64().Draw(t, "number") }
		body := rapid.SliceOfN(rapid.Byte(), 1, 100).Draw(t, "body")
		for _, want := range []packet{
			{kind: kindHello, session: number(), body: body},
			{kindData, number(), number(), number(), number(), number(), body},
		} {
			if got, err := parsePacket(want.appendTo(nil)); err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("got %v, %v; want %v", got, err, want)
			}
		}
		want := callMessage{rapid.Byte().Draw(t, "kind"), number(), number(), rapid.String().Draw(t, "method"), body}
		if got, err := parseCall(want.encode()); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %v, %v; want %v", got, err, want)
		}
	})
}

func TestOversizedFrameIsRefusedBeforeItIsAllocated(t *testing.T) {
	t.Parallel()
	var a assembler
	if err := a.feed([]byte{0, 0xff, 0xff, 0xff, 0xff, 1}, nil); !errors.Is(err, errFrameTooLarge) || a.data != nil {
		t.Errorf("got %v with a buffer of %d bytes", err, cap(a.data))
	}
}

func FuzzPacket(f *testing.F) {
	var q sendQueue
	q.push(channelCall, (&callMessage{kind: callRequest, id: 1, method: "m", body: []byte("body")}).encode())
	f.Add((&packet{kind: kindData, body: q.appendTo(nil, q.size)}).appendTo(nil))
	f.Add((&packet{kind: kindHello, body: []byte("n1")}).appendTo(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := parsePacket(b)
		if err != nil {
			return
		}
		if again := p.appendTo(nil); !bytes.Equal(again, b) {
			t.Fatalf("%x is encoded as %x", b, again)
		}
		var a assembler
		_ = a.feed(p.body, func(f frame) {
			if m, err := parseCall(f.data); err == nil && len(m.method)+len(m.body) > len(f.data) {
				t.Fatalf("%x holds %v", f.data, m)
			}
		})
	})
}
