//go:build simulation

package simulation

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

var _ = register(&features, feature{name: "refusals", share: 0.5, start: startRefusals})

const falseRefusal violation = "false refusal"

const refusalStream = "ONCE"

// refusals publishes each message once, so that a response is about the only attempt. It judges all responses to a
// message, since any of them could have been the first.
type refusals struct {
	*stream
	reasons sync.Map // by the ID of a refused message
}

func startRefusals(w *world, d dice) {
	r := &refusals{stream: w.addStream(d, jetstream.StreamConfig{
		Name: refusalStream, Replicas: min(len(w.servers), 3), AllowAtomicPublish: true,
	})}
	js := w.connect(d) // nats.go enables "no responders"
	inbox := nats.NewInbox() + "."
	_, err := js.Conn().Subscribe(inbox+"*", func(response *nats.Msg) {
		r.record(strings.TrimPrefix(response.Subject, inbox), response)
	})
	must(err)
	w.repeat("publisher "+r.name, 2*poll, 5*poll, func(d dice) {
		_ = js.Conn().PublishMsg(r.newRequest(d, inbox)) // it fails while the client reconnects
	})
	w.finally("the refusals of "+r.name, r.unlessForfeited(func() error {
		return errors.Join(r.replay(js), r.read(js, r.checkNotRefused))
	}))
}

// newRequest returns a plain publish, or an atomic batch of one message.
func (r *refusals) newRequest(d dice, inbox string) *nats.Msg {
	m := r.newMessage(d)
	payload, err := json.Marshal(m)
	must(err)
	header := nats.Header{jetstream.MsgIDHeader: {m.ID}}
	if d.chance(0.2) {
		header.Set("Nats-Batch-Id", m.ID)
		header.Set("Nats-Batch-Sequence", "1")
		header.Set("Nats-Batch-Commit", "1")
	}
	return &nats.Msg{Subject: r.name + "." + m.Key, Reply: inbox + m.ID, Header: header, Data: payload}
}

func (r *refusals) record(id string, response *nats.Msg) {
	const duplicateInBatch = 10201 // it has arrived twice, and this says that it is stored
	var ack struct {
		Seq   uint64
		Error jetstream.APIError
	}
	if len(response.Data) > 0 {
		must(json.Unmarshal(response.Data, &ack))
	}
	switch {
	case ack.Seq != 0:
		r.acknowledged(message{ID: id}, ack.Seq)
	case ack.Error.ErrorCode != duplicateInBatch:
		reason := fmt.Sprintf("%s%s", response.Header.Get("Status"), response.Data)
		r.w.tracef("%s is refused: %s", id, reason)
		r.reasons.Store(id, reason)
	}
}

func (r *refusals) checkNotRefused(sequence uint64, m jetstream.Msg) {
	id := r.received(sequence, m.Subject(), m.Data()).ID
	if reason, refused := r.reasons.Load(id); refused {
		r.w.violate(falseRefusal, "%s got %s, and is stored as %d", id, reason, sequence)
	}
}
