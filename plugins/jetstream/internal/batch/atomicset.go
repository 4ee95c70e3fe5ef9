package batch

import (
	"cmp"
	"strconv"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Default limits of atomic batches.
const (
	defaultAtomicPerStream = 50
	defaultAtomicPerServer = 1000
	defaultAtomicMessages  = 1000
)

// Reasons in the advisory that an atomic batch was abandoned.
const (
	reasonTimeout     = "timeout"
	reasonLarge       = "large"
	reasonIncomplete  = "incomplete"  // a message is missing
	reasonUnsupported = "unsupported" // it requires a later API level
)

// AtomicSet holds the open atomic batches of one stream. It is safe for concurrent use.
type AtomicSet struct {
	Options
	validate func(*engine.Message, *wire.PublishHeaders)

	mu      sync.Mutex
	open    map[string]*Atomic // by id
	refused refusals
}

// NewAtomicSet returns an empty set. validate applies the stream's rules to each staged message.
func NewAtomicSet(o Options, validate func(*engine.Message, *wire.PublishHeaders)) *AtomicSet {
	return &AtomicSet{Options: o, validate: validate, open: make(map[string]*Atomic)}
}

// Add stages a copy of a message that has a batch id, given as its one or more parts. The first has the reply subject.
// If the message commits its batch, Add returns the write batch to append to the stream. The result is nil while the
// batch stays open.
func (s *AtomicSet) Add(parts []engine.Message, h *wire.PublishHeaders) (*engine.Batch, error) {
	if len(h.BatchID) > maxIDLength {
		return nil, api.ErrAtomicPublishInvalidBatchID
	}
	seq, err := strconv.ParseUint(subject.View(h.BatchSequence), 10, 64)
	if err != nil {
		return nil, api.ErrAtomicPublishMissingSeq
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	limits := s.Limits()
	maxMessages := uint64(cmp.Or(limits.Messages, defaultAtomicMessages))
	b := s.open[string(h.BatchID)]
	switch {
	case b != nil:
	case seq == 1:
		if b, err = s.beginLocked(string(h.BatchID), limits); err != nil {
			return nil, err
		}
	case seq > maxMessages:
		return nil, api.ErrAtomicPublishTooLargeBatch.With(maxMessages)
	default:
		return nil, s.refused.errorOf(string(h.BatchID))
	}
	commit := string(h.BatchCommit)
	if err := s.stageLocked(b, parts, seq, commit, maxMessages); err != nil {
		return nil, err
	}
	b.activeAt = s.Env.Clock.Now()
	if commit == "" {
		return nil, nil
	}
	b.commit(parts[0].Reply, commit == commitWithout)
	s.dropLocked(b)
	return b.messages, nil
}

// stageLocked checks a message against its batch and stages it. An error ends the batch.
func (s *AtomicSet) stageLocked(
	b *Atomic, parts []engine.Message, seq uint64, commit string, maxMessages uint64,
) error {
	switch stores := commit != commitWithout; {
	case commit != "" && commit != commitWith && stores:
		s.dropLocked(b)
		return api.ErrAtomicPublishInvalidBatchCommit
	case wire.NeedsNewerAPI(parts[0].Header):
		s.abandonLocked(b, reasonUnsupported)
		return api.ErrRequiredAPILevel
	case seq != b.count+1, !stores && b.count == 0:
		s.abandonLocked(b, reasonIncomplete)
		return api.ErrAtomicPublishIncompleteBatch
	case !stores:
		return nil
	case seq > maxMessages:
		s.abandonLocked(b, reasonLarge)
		return api.ErrAtomicPublishTooLargeBatch.With(maxMessages)
	}
	before := b.bytes
	start := len(b.messages.Messages)
	for i := range parts {
		if i < len(parts)-1 { // readers take that header for the end of the batch
			intake.RemoveHeader(&parts[i], wire.HeaderBatchCommit)
		}
		staged, h := b.stage(&parts[i])
		s.validate(staged, &h)
	}
	intake.JoinParts(b.messages.Messages[start:])
	b.count++
	return s.chargeLocked(b, b.bytes-before)
}

// Response returns the publish ack of a batch whose last message m is committed.
func (s *AtomicSet) Response(b *Atomic, m *engine.Message) broker.Outgoing {
	if m.Outcome.Err != nil {
		return s.errorResponse(m.Reply, m.Outcome.Err)
	}
	return broker.Outgoing{Subject: m.Reply, Body: s.Acks.AppendBatch(nil, m.Outcome.Seq, b.id, b.count)}
}

// DropAll silently discards the open batches.
func (s *AtomicSet) DropAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.open {
		s.dropLocked(b)
	}
}

func (s *AtomicSet) beginLocked(id string, limits Limits) (*Atomic, error) {
	if len(s.open) >= cmp.Or(limits.PerStream, defaultAtomicPerStream) ||
		!reserve(&s.Usage.atomic, cmp.Or(limits.PerServer, defaultAtomicPerServer)) {
		return nil, api.ErrAtomicPublishTooManyInflight
	}
	b := &Atomic{id: id, messages: new(engine.Batch)}
	s.open[id] = b
	s.refused.forget(id)
	s.armTimeout(b, cmp.Or(limits.Timeout, defaultTimeout))
	return b, nil
}

// armTimeout abandons the batch once it has received no message for the timeout.
func (s *AtomicSet) armTimeout(b *Atomic, timeout time.Duration) {
	s.Env.Wheel.Arm(&b.timer, timeout, func(now time.Time) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.open[b.id] != b {
			return
		}
		if idle := now.Sub(b.activeAt); idle < timeout {
			s.armTimeout(b, timeout-idle)
			return
		}
		s.abandonLocked(b, reasonTimeout)
	})
}

// abandonLocked drops a batch and publishes an advisory in the stream's account and in the system account.
func (s *AtomicSet) abandonLocked(b *Atomic, reason string) {
	s.dropLocked(b)
	const event = "BATCH_ABANDONED"
	advisory := api.BatchAbandonedAdvisory{
		Advisory: s.Env.NewAdvisory("stream_batch_abandoned"), Stream: s.Env.Name, Batch: b.id, Reason: reason,
	}
	s.Env.Advise(event, func() any { return &advisory })
	advisory.Account = s.Env.Account
	s.Env.PublishEvent(s.Env.Broker.SystemAccount(), s.Env.AdvisorySubject(event), func() any { return &advisory })
}

func (s *AtomicSet) dropLocked(b *Atomic) {
	delete(s.open, b.id)
	s.Env.Wheel.Stop(&b.timer)
	s.Usage.atomic.Add(-1)
	s.Env.Memory().ReleaseBatch(int64(b.bytes))
}
