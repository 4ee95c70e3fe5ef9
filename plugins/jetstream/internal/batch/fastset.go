package batch

import (
	"bytes"
	"cmp"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Default limits of fast batches.
const (
	defaultFastPerStream = 1000
	defaultFastPerServer = 50_000
)

// FastSet holds the fast batches of one stream. It is safe for concurrent use.
type FastSet struct {
	Options

	mu     sync.Mutex
	open   map[string]*Fast // batches that accept messages, by id
	active int              // batches whose first message is committed and whose last is not
}

// NewFastSet returns an empty set.
func NewFastSet(o Options) *FastSet { return &FastSet{Options: o, open: make(map[string]*Fast)} }

// Add attaches a validated message, for whose reply subject IsFast is true, to its batch. It rejects the message if
// that is not to be stored. noAck is the stream's setting.
func (s *FastSet) Add(m *engine.Message, noAck bool) {
	switch m.Refusals[engine.OnArrival] {
	case api.ErrStreamSealed, api.ErrStreamMessageExceedsMaximum, api.ErrBatchPublishDisabled:
		return // reported as for any message, and the batch does not notice
	}
	r, err := parseFastReply(m.Reply)
	switch {
	case err != nil:
	case !noAck:
		err = s.join(&r, m)
	case !r.stores(): // without acks there is no batch to track, only messages
		err = ErrHandled
	}
	if err != nil {
		m.Refusals[engine.OnArrival] = err
	}
}

// Restarts reports whether a message has sequence 1 in an open batch with messages in flight. Such a message begins a
// new batch if one of those fails and is a repetition otherwise, so the stream must wait for them first.
func (s *FastSet) Restarts(reply []byte) bool {
	if !bytes.HasSuffix(reply, []byte("1.0"+fastSuffix)) && !bytes.HasSuffix(reply, []byte("1.2"+fastSuffix)) {
		return false // most messages need no parsing
	}
	r, err := parseFastReply(reply)
	if err != nil || r.seq != 1 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.open[string(r.id)]
	return b != nil && b.inFlight > 0
}

// join adds a message to its batch, which it may begin or end. It returns why the message is not to be stored.
func (s *FastSet) join(r *fastReply, m *engine.Message) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b, unsupported := s.open[string(r.id)], wire.NeedsNewerAPI(m.Header)
	switch {
	case b != nil:
	case r.seq != 1 || r.op == opPing:
		return api.ErrBatchPublishUnknownBatchID
	case unsupported:
		return api.ErrRequiredAPILevel
	default:
		if b, err = s.beginLocked(r); err != nil {
			return err
		}
	}
	t := b.next(b.arrivedSeq, r)
	b.arrivedSeq, b.activeAt = t.seq, s.Env.Clock.Now()
	b.inFlight++
	m.Tag = b
	if t.ends || unsupported {
		s.releaseLocked(b)
	}
	switch {
	case unsupported:
		return api.ErrRequiredAPILevel
	case !t.stores:
		return ErrHandled
	case !b.allowGaps:
		m.Chain = &b.chain
	}
	return nil
}

// Committed appends the responses to a committed message of batch b to out.
func (s *FastSet) Committed(b *Fast, m *engine.Message, out *[]broker.Outgoing) {
	r, err := parseFastReply(m.Reply)
	if err != nil {
		return // unreachable: Add parsed it
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	b.inFlight--
	switch {
	case b.ended && m.Outcome.Err == nil: // batches were disabled while it was being stored
		return
	case b.ended:
		*out = append(*out, s.errorResponse(m.Reply, api.ErrBatchPublishUnknownBatchID))
		return
	case m.Refusals[engine.OnArrival] == api.ErrRequiredAPILevel:
		*out = append(*out, s.errorResponse(m.Reply, api.ErrRequiredAPILevel))
		s.endLocked(b)
		return
	case b.ackEvery == 0:
		b.ackEvery = min(b.maxAckEvery, ackBudget)
		if s.active++; s.active > 1 {
			b.ackEvery = 1
		}
	}
	if s.respondLocked(b, &r, m, out) {
		s.endLocked(b)
	}
}

// DropAll silently ends the open batches.
func (s *FastSet) DropAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.open {
		s.endLocked(b)
	}
}

func (s *FastSet) beginLocked(r *fastReply) (*Fast, error) {
	limits := s.Limits()
	if len(s.open) >= cmp.Or(limits.PerStream, defaultFastPerStream) ||
		!reserve(&s.Usage.fast, cmp.Or(limits.PerServer, defaultFastPerServer)) {
		return nil, api.ErrBatchPublishTooManyInflight
	}
	b := &Fast{id: string(r.id), allowGaps: r.allowGaps, maxAckEvery: r.ackEvery}
	s.open[b.id] = b
	s.armTimeout(b, cmp.Or(limits.Timeout, defaultTimeout))
	return b, nil
}

// armTimeout ends the batch once it has received no message for the timeout and has none in flight.
func (s *FastSet) armTimeout(b *Fast, timeout time.Duration) {
	s.Env.Wheel.Arm(&b.timer, timeout, func(now time.Time) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.open[b.id] != b {
			return
		}
		if idle := now.Sub(b.activeAt); idle < timeout || b.inFlight > 0 {
			s.armTimeout(b, max(timeout-idle, timeout/10))
			return
		}
		s.endLocked(b)
	})
}

// releaseLocked frees the id of a batch that accepts no more messages.
func (s *FastSet) releaseLocked(b *Fast) {
	if s.open[b.id] == b {
		delete(s.open, b.id)
		s.Env.Wheel.Stop(&b.timer)
		s.Usage.fast.Add(-1)
	}
}

func (s *FastSet) endLocked(b *Fast) {
	s.releaseLocked(b)
	if b.ended = true; b.ackEvery != 0 {
		s.active--
	}
}
