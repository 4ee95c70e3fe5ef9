package consumer

import (
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// With AckAll, an acknowledgement covers the earlier messages. This file excepts those that the client has not seen.

// spare keeps the acknowledgements of later messages from covering one that the client has not seen.
func (c *Consumer) spare(seq uint64) {
	if c.Config().AckPolicy == api.AckAll {
		c.failed.add(seq)
		engine.NoteUnseen(c.engine, seq)
	}
}

// spareUndelivered is for an AckAll consumer that has been loaded. No client has seen the messages whose deliveries
// were all taken back. The others that wait for a redelivery may have failed, but a nak or a timeout leaves the same
// state.
func (c *Consumer) spareUndelivered() {
	mayBeUnseen := func(d engine.DeliveryStatus) bool {
		return d.Deliveries == 0 || d.State == "delayed" || d.State == "queued"
	}
	for _, d := range c.engine.Unacked(0, math.MaxInt, mayBeUnseen) {
		c.failed.set(d.Seq, retry{position: notRetried, isInDoubt: d.Deliveries > 0})
	}
}

// hasTransforms reports whether a delivery can fail on its way. Deployed transforms may be loaded after the consumer.
func (c *Consumer) hasTransforms() bool {
	config := c.Config()
	countsFilterFailures := config.Metadata[metakey.Filter] != "" && c.deadLetters.Load() != nil
	return config.Metadata[metakey.Transform] != "" || countsFilterFailures ||
		c.env.Broker.MayWithhold() && c.set.stream.MayTransform(config.Filters())
}

// acknowledge applies a client's acknowledgement. With AckAll it does not cover the messages that failed on their way.
func (c *Consumer) acknowledge(ack engine.Acknowledgement, onDurable func(error)) engine.AckResult {
	if ack.Uncounted && c.Config().AckPolicy == api.AckAll {
		c.failed.add(ack.Seq) // before the nak, which may cause a redelivery at once
		result := c.engine.Acknowledge(ack, onDurable)
		if !result.Effective {
			c.failed.remove([]uint64{ack.Seq})
		}
		return result
	}
	if ack.Kind != engine.Ack && ack.Kind != engine.Term || c.Config().AckPolicy != api.AckAll {
		return c.engine.Acknowledge(ack, onDurable)
	}
	if c.failed.hasDoubts.Load() {
		c.failed.settleDoubts(c.hasTransforms())
	}
	spared := c.failed.unseenAt(ack)
	if len(spared) == 0 {
		return c.engine.Acknowledge(ack, onDurable)
	}
	result := c.probe(ack, nil)
	if result.Effective {
		c.engine.AcknowledgeOnly(ack)
		c.failed.remove(c.engine.AcknowledgeBelow(ack.Seq, spared))
	}
	c.probe(ack, onDurable)
	return result
}

// failedDeliveries holds the pending messages of an AckAll consumer whose delivery failed in a transform or was given
// back, or of which the client has acknowledged only some parts.
type failedDeliveries struct {
	used      atomic.Bool // a message has been added at some time
	hasDoubts atomic.Bool // settleDoubts is due
	mu        sync.Mutex
	retries   map[uint64]retry // by stream sequence
}

type retry struct {
	position  uint64 // the consumer sequence of the redelivery, or notRetried
	isInDoubt bool   // it has failed only if the consumer has transforms
}

const notRetried = math.MaxUint64

func (f *failedDeliveries) add(seq uint64) { f.set(seq, retry{position: notRetried}) }

func (f *failedDeliveries) set(seq uint64, r retry) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.retries == nil {
		f.retries = make(map[uint64]retry)
		f.used.Store(true)
	}
	f.retries[seq] = r
	if r.isInDoubt {
		f.hasDoubts.Store(true)
	}
}

// settleDoubts forgets the messages in doubt, unless they may have failed.
func (f *failedDeliveries) settleDoubts(mayHaveFailed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hasDoubts.Store(false)
	if !mayHaveFailed {
		maps.DeleteFunc(f.retries, func(_ uint64, r retry) bool { return r.isInDoubt })
	}
}

func (f *failedDeliveries) redelivered(seq, position uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if r, found := f.retries[seq]; found {
		r.position = position
		f.retries[seq] = r
	}
}

func (f *failedDeliveries) remove(seqs []uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, seq := range seqs {
		delete(f.retries, seq)
	}
}

// unseenAt returns, sorted, the messages below that of ack which the client cannot have seen before it. It forgets
// those that it has seen.
func (f *failedDeliveries) unseenAt(ack engine.Acknowledgement) (seqs []uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for seq, r := range f.retries {
		switch {
		case seq > ack.Seq:
		case seq == ack.Seq, r.position < ack.Position:
			delete(f.retries, seq)
		default:
			seqs = append(seqs, seq)
		}
	}
	slices.Sort(seqs)
	return seqs
}
