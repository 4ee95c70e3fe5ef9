package jetstream

import (
	"bytes"
	"cmp"
	"errors"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Limits of fast batches that hold if the settings say nothing.
const (
	defaultStreamBatches = 1000
	defaultBatches       = 50_000
	defaultBatchPatience = 10 * time.Second
)

// fastBatches are the fast batches of a stream that are under way.
type fastBatches struct {
	stream *stream

	mu     sync.Mutex
	open   map[string]*fastBatch // those that take messages, by id
	active int                   // batches whose first message is settled and whose last is not
}

// errDealt is the refusal of a message that was only meant to say something about its batch.
var errDealt = errors.New("it is not to be stored")

// take deals with a message whose reply subject ends with fastSuffix. It runs on the service's goroutine.
func (f *fastBatches) take(c *api.StreamConfig, m *engine.Message) {
	switch m.Refusals[engine.OnArrival] {
	case api.ErrStreamSealed, api.ErrStreamMessageExceedsMaximum, api.ErrBatchPublishDisabled:
		return // these are told as for any other message, and the batch does not notice
	}
	r, err := parseFastReply(m.Reply)
	if err == nil && c.NoAck { // nobody can be told how the batch is: its messages are like any others
		if !r.stores() {
			m.Refusals[engine.OnArrival] = errDealt
		}
		return
	}
	if err != nil {
		m.Refusals[engine.OnArrival] = err
		return
	}
	if err := f.enter(&r, m); err != nil {
		m.Refusals[engine.OnArrival] = err
	}
}

// restarts reports whether a message has sequence 1 in a batch that is open and has messages in flight. It begins a
// new batch if one of those fails, and is a repetition otherwise.
func (f *fastBatches) restarts(reply []byte) bool {
	if !bytes.Contains(reply, []byte("1.0.$FI")) && !bytes.Contains(reply, []byte("1.2.$FI")) {
		return false // most messages need not be parsed
	}
	r, err := parseFastReply(reply)
	if err != nil || r.seq != 1 {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	b := f.open[string(r.batch)]
	return b != nil && b.onWay > 0
}

// enter makes a message part of its batch, which it may begin or end. It returns why the message is not to be stored.
func (f *fastBatches) enter(r *fastReply, m *engine.Message) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	b, unsupported := f.open[string(r.batch)], tooNew(m.Header)
	switch {
	case b != nil:
	case r.seq != 1 || r.operation == fastPing:
		return api.ErrBatchPublishUnknownBatchID
	case unsupported:
		return api.ErrRequiredAPILevel
	default:
		if b, err = f.begin(r); err != nil {
			return err
		}
	}
	step := b.step(b.arrived, r)
	b.arrived, b.touched = step.reached, f.stream.js.Clock.Now()
	b.onWay++
	m.Tag = b
	if step.ends || unsupported {
		f.release(b)
	}
	switch {
	case unsupported:
		return api.ErrRequiredAPILevel
	case !step.stores:
		return errDealt
	case !b.tolerant:
		m.Chain = &b.chain
	}
	return nil
}

// begin is called with mu held.
func (f *fastBatches) begin(r *fastReply) (*fastBatch, error) {
	js := f.stream.js
	settings := js.settings.Load()
	if len(f.open) >= cmp.Or(settings.MaxStreamBatches, defaultStreamBatches) {
		return nil, api.ErrBatchPublishTooManyInflight
	}
	if js.fastBatches.Add(1) > int64(cmp.Or(settings.MaxBatches, defaultBatches)) {
		js.fastBatches.Add(-1)
		return nil, api.ErrBatchPublishTooManyInflight
	}
	b := &fastBatch{id: string(r.batch), tolerant: r.tolerant, most: r.flow}
	if f.open == nil {
		f.open = make(map[string]*fastBatch)
	}
	f.open[b.id] = b
	f.await(b, cmp.Or(settings.BatchPatience, defaultBatchPatience))
	return b, nil
}

// await drops a batch when nothing has come for some time.
func (f *fastBatches) await(b *fastBatch, patience time.Duration) {
	f.stream.wheel.Arm(&b.timer, patience, func(now time.Time) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.open[b.id] != b {
			return
		}
		if idle := now.Sub(b.touched); idle < patience || b.onWay > 0 {
			f.await(b, max(patience-idle, patience/10))
			return
		}
		f.drop(b)
	})
}

// settle appends the answers to a message that was settled.
func (f *fastBatches) settle(b *fastBatch, m *engine.Message, out *[]broker.Outgoing) {
	r, err := parseFastReply(m.Reply)
	if err != nil {
		return // it was read when the message came
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	b.onWay--
	switch {
	case b.ended && m.Outcome.Err == nil: // batches were disabled while it was being stored
		return
	case b.ended:
		*out = append(*out, f.stream.failure(m.Reply, api.ErrBatchPublishUnknownBatchID))
		return
	case m.Refusals[engine.OnArrival] == api.ErrRequiredAPILevel:
		*out = append(*out, f.stream.failure(m.Reply, api.ErrRequiredAPILevel))
		f.drop(b)
		return
	case b.interval == 0:
		b.interval = min(b.most, share)
		if f.active++; f.active > 1 {
			b.interval = 1
		}
	}
	if b.answer(f.stream, &r, m, f.active, out) {
		f.drop(b)
	}
}

// release frees the id of a batch that takes no more messages. It is called with mu held.
func (f *fastBatches) release(b *fastBatch) {
	if f.open[b.id] == b {
		delete(f.open, b.id)
		f.stream.wheel.Stop(&b.timer)
		f.stream.js.fastBatches.Add(-1)
	}
}

// drop ends a batch. It is called with mu held.
func (f *fastBatches) drop(b *fastBatch) {
	f.release(b)
	if b.ended = true; b.interval != 0 {
		f.active--
	}
}

// close forgets all batches.
func (f *fastBatches) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, b := range f.open {
		f.drop(b)
	}
}
