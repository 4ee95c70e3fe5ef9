//go:build simulation

package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// read passes all messages of a stream to visit, in order. It fails if a delivery does not arrive, so a gap between
// two messages is the server's doing.
func (st *stream) read(js jetstream.JetStream, visit func(sequence uint64, m jetstream.Msg)) error {
	defer st.w.activity("replay")()
	reader, err := js.CreateConsumer(context.Background(), st.name, jetstream.ConsumerConfig{
		AckPolicy: jetstream.AckNonePolicy, InactiveThreshold: 5 * time.Second,
	})
	if err != nil {
		return err
	}
	var delivered uint64
	initial := reader.CachedInfo().NumPending // a fetch may add a client event, so the reader would never catch up
	for pending := initial; pending > 0 && delivered < initial; {
		batch, err := reader.Fetch(int(pending), jetstream.FetchMaxWait(requestTimeout))
		if err != nil {
			return err
		}
		before := delivered
		for m := range batch.Messages() {
			meta, err := m.Metadata()
			must(err)
			delivered++
			if meta.Sequence.Consumer != delivered {
				return errors.New("a delivery was lost or repeated")
			}
			pending = meta.NumPending
			visit(meta.Sequence.Stream, m)
		}
		if delivered == before {
			return fmt.Errorf("%d messages do not arrive after %d: %v", pending, delivered, batch.Error())
		}
	}
	return nil
}

// replay checks that a new consumer gets every message that was acknowledged before it.
func (st *stream) replay(js jetstream.JetStream) error {
	forfeited := st.isForfeited()
	owed := st.owed()
	if len(owed) == 0 {
		return nil
	}
	var last uint64
	err := st.read(js, func(sequence uint64, m jetstream.Msg) {
		if st.received(sequence, m.Subject(), m.Data()).ID == owed[sequence].ID && sequence > last {
			delete(owed, sequence)
		}
		last = max(last, sequence)
	})
	missing := slices.Sorted(maps.Keys(owed))
	if len(missing) > 0 && (err == nil || missing[0] < last) && forfeited == st.isForfeited() {
		st.w.violate(lost, "a replay of %s up to %d lacks %d messages, from %d",
			st.name, last, len(missing), missing[0])
	}
	return err
}

// startReplays is for streams that no message ever leaves.
func (st *stream) startReplays(d dice) {
	st.keepsAll = true
	js := st.w.connect(d)
	// Reads repair damage, so some seeds leave it where it is.
	if d.chance(0.6) {
		st.w.repeat("replays "+st.name, time.Second, 6*time.Second, func(dice) {
			_ = st.replay(js) // it may fail during faults
		})
	}
	st.w.finally("a replay of "+st.name, func() error { return st.replay(js) })
}
