package broker

import (
	"fmt"
	"slices"
	"testing"

	"github.com/trellismq/trellis/core/delivery"
)

// Streams get all that is published to them through an inbox.
func TestInboxAllocatesNothing(t *testing.T) {
	handled := 0
	in := inbox{handle: func(m *Message) { handled += len(m.Payload) }}
	m := delivery.Message{Account: "ACCOUNT", Subject: []byte("orders.new"), Reply: []byte("_INBOX.1"), Payload: []byte("text")}
	chunk := [][]byte{inboxFramer{}.AppendFrame(nil, nil, &m)}
	allocated := testing.AllocsPerRun(100, func() {
		if n, err := in.Write(chunk); n != len(chunk[0]) || err != nil {
			t.Fatal(n, err)
		}
	})
	if allocated != 0 || handled == 0 {
		t.Errorf("%v allocations per message, %d bytes handled", allocated, handled)
	}
}

// Chunks end anywhere, also several times within a message.
func TestInboxJoinsWhatWasCut(t *testing.T) {
	t.Parallel()
	var all []byte
	var want []string
	for i := range 5 {
		m := delivery.Message{Account: "ACCOUNT", Subject: []byte("orders.new"), Payload: fmt.Appendf(nil, "%0*d", 1+40*i, i)}
		all = inboxFramer{}.AppendFrame(all, nil, &m)
		want = append(want, string(m.Payload))
	}
	for size := 1; size <= len(all); size++ {
		var got []string
		in := inbox{handle: func(m *Message) { got = append(got, string(m.Payload)) }}
		for chunk := range slices.Chunk(all, size) {
			if n, err := in.Write([][]byte{chunk}); n != len(chunk) || err != nil {
				t.Fatal(n, err)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("chunks of %d bytes: the service got %q, want %q", size, got, want)
		}
	}
}

// Large messages that wait are dealt with together though each has a chunk of its own, and the last one is not left waiting for more.
func TestInboxGathersLargeMessages(t *testing.T) {
	t.Parallel()
	var groups []int
	handled, pending := 0, int64(0)
	in := inbox{pending: func() int64 { return pending }, handle: func(*Message) { handled++ }, drained: func() { groups, handled = append(groups, handled), 0 }}
	frame := inboxFramer{}.AppendFrame(nil, nil, &delivery.Message{Payload: make([]byte, minBatchBytes/4)})
	for left := 9; left > 0; left-- {
		pending = int64(left * len(frame))
		if _, err := in.Write([][]byte{frame}); err != nil {
			t.Fatal(err)
		}
	}
	if want := []int{4, 4, 1}; !slices.Equal(groups, want) {
		t.Errorf("dealt with in groups of %v, want %v", groups, want)
	}
}
