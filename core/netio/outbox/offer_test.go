package outbox

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/netio/buffer"
)

// heldInbox is a transport that takes nothing until it is opened.
type heldInbox struct {
	transcript
	open chan struct{}
}

func (*heldInbox) TryWrite([][]byte) (int, error) { return 0, nil }

func (h *heldInbox) Write(bufs [][]byte) (int, error) {
	<-h.open
	return h.transcript.Write(bufs)
}

func TestOfferedBuffersKeepTheirOrderAndAreCharged(t *testing.T) {
	t.Parallel()
	sizes := []int{10, 5000, chunkSize, chunkSize + 1, 2 * chunkSize, 2*chunkSize + 1, 1 << 20}
	taken := 0
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		got := &heldInbox{open: make(chan struct{})}
		var o Outbox
		o.Init(got, nil, &Limits{MaxPending: 1 << 30, Refuse: true}, &timing.Clock{Clock: clocktest.New()})
		var want []byte
		var slack int64
		for i := range 30 {
			size := sizes[random.IntN(len(sizes))]
			offer := Offer{Buffer: buffer.New(size)}
			offer.Buffer.B = append(offer.Buffer.B, bytes.Repeat([]byte{byte(i + 1)}, size)...)
			sent, unused := offer.Buffer.B[random.IntN(4)/3:], offer.Buffer.Available()
			want = append(want, sent...)
			o.SendFromPeer([][]byte{sent}, Traffic{Messages: 1}, &SenderLoad{}, &offer, nil)
			if offer.Taken {
				taken++
				slack += int64(unused)
			} else {
				clear(offer.Buffer.B)
			}
		}
		if charged := o.inbox.share.Bytes(); slack > maxSlack || charged != int64(len(want))+slack {
			t.Errorf("seed %d: %d bytes are charged for %d and a slack of %d", seed, charged, len(want), slack)
		}
		o.Close(seed%4 > 0)
		close(got.open)
		o.Wait()
		if seed%4 > 0 && !bytes.Equal(got.text, want) {
			t.Errorf("seed %d: %d bytes of %d were written, or others", seed, len(got.text), len(want))
		}
		if charged := o.inbox.share.Bytes(); charged != 0 {
			t.Errorf("seed %d: %d bytes stay charged", seed, charged)
		}
	}
	if taken == 0 && takesBuffers {
		t.Error("no buffer was taken")
	}
}
