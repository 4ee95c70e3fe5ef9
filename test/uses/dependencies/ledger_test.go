//go:build unix

package dependencies

import (
	"crypto/rand"
	"errors"

	"github.com/nats-io/nats.go"
)

// ledger has the payloads that the stream of each cluster has acknowledged, by sequence.
type ledger map[*cluster]map[uint64]string

func newLedger() ledger { return make(ledger) }

// work stores a message, and reads back all that were acknowledged.
func (l ledger) work(b *broker) error {
	if l[b.cluster] == nil {
		l[b.cluster] = make(map[uint64]string)
	}
	acknowledged := l[b.cluster]
	return b.withJetStream(func(js nats.JetStreamContext) error {
		payload := rand.Text()
		ack, err := js.Publish("ORDERS", []byte(payload))
		if err != nil {
			return err
		}
		if acknowledged[ack.Sequence] != "" {
			b.cluster.t.Fatalf("%s has acknowledged sequence %d twice", b.name, ack.Sequence)
		}
		acknowledged[ack.Sequence] = payload
		for sequence, want := range acknowledged {
			m, err := js.GetMsg("ORDERS", sequence)
			if errors.Is(err, nats.ErrMsgNotFound) || err == nil && string(m.Data) != want {
				b.cluster.t.Fatalf("%s has lost or changed message %d: %v", b.name, sequence, err)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}
