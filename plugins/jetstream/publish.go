package jetstream

import (
	"bytes"
	"errors"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	maxHeader = 65535    // bytes of the header block of a message
	maxRecord = 32 << 20 // accounted bytes of a message in a stream of type file
)

// batches are the batches of messages that no stream has.
var batches = sync.Pool{New: func() any { return new(engine.Batch) }}

// take puts a message that was published to those that came together with it, and returns it as the engine gets it. It runs on
// the service's goroutine.
func (s *stream) take(m *broker.Message) *engine.Message {
	s.company.note(m.Connection)
	if s.intake == nil {
		s.intake = batches.Get().(*engine.Batch)
	}
	f := s.form.Load()
	stored := s.intake.Add(m.Subject, m.Header(), m.Body(), m.Reply)
	if renamed, ok := f.transform.append(nil, stored.Subject); ok {
		stored.Subject = renamed
	}
	var d directions
	if len(stored.Header) > 0 {
		d.read(stored.Header)
		if d.status || d.requester {
			stored.Header = kept(nil, stored.Header)
		}
	}
	stored.Refusals[engine.OnArrival] = objection(f.config, stored, &d)
	if s.js.full(f.config.Storage, 0) {
		stored.Refusals[engine.AfterDuplicates] = api.ErrInsufficientResources
		s.js.tellFull(f.config.Storage)
	}
	if len(stored.Header) > 0 && len(d.batch) == 0 {
		direct(f.config, stored, &d)
		s.schedule(f.config, stored, &d)
	}
	if f.config.AllowCounter && len(d.batch) == 0 {
		s.totals.count(stored, d.increment)
		s.totals.prepare(s.js.running, stored.Subject)
	}
	switch {
	case bytes.HasSuffix(stored.Reply, fastSuffix):
		s.fast.take(f.config, stored)
	case len(d.batch) > 0 && f.config.AllowAtomic:
		s.stage(f.config, stored, &d) // the message may be with the engine now
		return stored
	}
	if f.config.NoAck {
		stored.Reply = nil
	}
	return stored
}

// stage deals with a message of an atomic batch. When it is the last one, the batch is handed over behind what came before it.
func (s *stream) stage(c *api.StreamConfig, m *engine.Message, d *directions) {
	if c.NoAck {
		m.Reply = nil
	}
	complete, err := s.atomic.take(c, m, d)
	if err != nil {
		m.Refusals[engine.OnArrival] = err
		return
	}
	m.Refusals[engine.OnArrival] = errDealt
	if complete == nil {
		s.confirm(m.Reply)
	}
	m.Reply = nil
	if complete != nil {
		s.hand()
		if c.AllowCounter {
			for i := range complete.messages.Messages {
				s.totals.prepare(s.js.running, complete.messages.Messages[i].Subject)
			}
		}
		s.flight.enter(complete.messages)
		s.engine.Append(complete.messages)
	}
}

// drained hands over what came together.
func (s *stream) drained() {
	s.ingest()
	if s.intake != nil && s.suitsHere() {
		s.handHere(func() {})
		return
	}
	s.hand()
}

// hereMost is the most that a batch weighs which the service's goroutine stores itself. Those who send more do not wait for each
// acknowledgement, and what they send next is better decided while the disk is at work.
const hereMost = 48 << 10

// suitsHere tells whether the service's goroutine sees what came together through to its acknowledgements, which saves waking two others. It does
// where it has nothing else to do: what is published meanwhile has to wait for the next sync anyway, but consumers need not.
func (s *stream) suitsHere() bool {
	return !s.service.Behind() && s.company.undisturbed() && weight(s.intake) <= hereMost && s.tolerance.lasts(s.now())
}

// suitsNow tells whether a message that is all its client has sent is dealt with on the client's goroutine, which waits for the
// acknowledgement anyway. That is neither done where others have to be asked first, nor while the store is slow, as the client may send
// something else meanwhile. Where several publish, what comes from them at a time is better stored at a time.
func (s *stream) suitsNow(m *broker.Message) bool {
	return m.Tag == tagPublish && s.company.alone(m.Connection) && len(m.Reply) > 0 && !s.broker.Ingests() && !s.configuration().AllowCounter &&
		s.flight.free(len(m.Payload)+len(m.Subject)+len(m.Reply)+messageOverhead) && s.tolerance.lasts(s.now())
}

// takeNow deals with such a message.
func (s *stream) takeNow(m *broker.Message, release func()) {
	if s.take(m); s.intake == nil { // it completed a batch
		release()
		return
	}
	s.handHere(release)
}

// handHere is hand for a goroutine that waits for the store. It calls release as soon as others may take messages.
func (s *stream) handHere(release func()) {
	b, began := s.intake, s.now()
	s.intake = nil
	s.flight.enter(b)
	s.engine.AppendHere(b, release)
	s.tolerance.note(began, time.Duration(s.now()-began))
}

// hand gives the engine what came and is not appended yet.
func (s *stream) hand() {
	if b := s.intake; b != nil {
		s.intake = nil
		s.flight.enter(b)
		s.engine.Append(b)
	}
}

// objection tells what speaks against a message whatever the stream holds.
func objection(c *api.StreamConfig, m *engine.Message, d *directions) error {
	size := len(m.Header) + len(m.Body)
	switch {
	case c.Storage == api.FileStorage && fileOverhead+fileHeaderOverhead+len(m.Subject)+size > maxRecord:
		return api.ErrStreamStoreFailed.With("message too large")
	case c.Sealed:
		return api.ErrStreamSealed
	case c.MaxMsgSize >= 0 && size > int(c.MaxMsgSize):
		return api.ErrStreamMessageExceedsMaximum
	case !c.AllowBatched && bytes.HasSuffix(m.Reply, fastSuffix):
		return api.ErrBatchPublishDisabled
	case len(m.Header) == 0:
		return nil
	case len(m.Header) > maxHeader:
		return api.ErrStreamHeaderExceedsMaximum
	case len(d.batch) > 0 && !c.AllowAtomic:
		return api.ErrAtomicPublishDisabled
	case len(d.increment) > 0 && !isInteger(d.increment):
		return api.ErrMessageIncrInvalid
	case len(d.increment) > 0 && !c.AllowCounter:
		return api.ErrMessageIncrDisabled
	case len(d.increment) > 0 && len(m.Body) > 0:
		return api.ErrMessageIncrPayload
	case len(d.increment) > 0 && d.conditional():
		return api.ErrMessageIncrInvalid
	case len(d.stream) > 0 && string(d.stream) != c.Name:
		return api.ErrStreamNotMatch
	case len(d.ttl) > 0 && !c.AllowMsgTTL:
		if _, err := parseTTL(d.ttl); err == nil {
			return api.ErrMessageTTLDisabled
		}
	case len(d.subject) > 0 && len(d.lastOfSubject) == 0:
		return api.ErrStreamExpectedLastSeqPerSubjectInvalid
	}
	return nil
}

// isInteger reports whether text is a decimal number, of any size, with or without a sign.
func isInteger(text []byte) bool {
	if text[0] == '+' || text[0] == '-' {
		text = text[1:]
	}
	return len(text) > 0 && len(bytes.Trim(text, "0123456789")) == 0
}

// direct has the engine do what the header of a message asks for.
func direct(c *api.StreamConfig, m *engine.Message, d *directions) {
	m.ID = d.id
	expect(&m.Expect, d)
	if len(d.source) > 0 {
		m.Refusals[engine.AfterSequences] = api.ErrMessageSourceHeaderNotAllowed
	}
	if len(d.rollup) > 0 {
		var err error
		if m.Rollup, err = parseRollup(c, d.rollup); err != nil {
			m.Refusals[engine.AfterDuplicates] = err
		}
	}
	if len(d.ttl) > 0 {
		ttl, err := parseTTL(d.ttl)
		if err != nil {
			m.Refusals[engine.AfterInterest] = err
			return
		}
		if ttl < c.MarkerTTL && c.MaxPerSubject != 1 {
			ttl = c.MarkerTTL.Truncate(time.Second)
			m.Header = withHeader(m.Header, "Nats-TTL", strconv.Itoa(int(ttl/time.Second)))
		}
		m.TTL = ttl
	}
}

// expect tells the engine what the publisher thinks that the stream holds.
func expect(e *engine.Expect, d *directions) {
	if len(d.last) > 0 {
		e.Which |= engine.ExpectLast
		e.Last = parseSequence(d.last)
	}
	if len(d.lastOfSubject) > 0 {
		e.Which |= engine.ExpectLastOfSubject
		e.LastOfSubject = parseSequence(d.lastOfSubject)
		e.Filter = d.subject
	}
	if len(d.lastID) > 0 {
		e.Which |= engine.ExpectLastID
		e.LastID = d.lastID
	}
}

// parseSequence reads a sequence. What is none becomes one that no message has.
func parseSequence(digits []byte) uint64 {
	n, err := strconv.ParseUint(subject.View(digits), 10, 64)
	if err != nil {
		return math.MaxUint64
	}
	return n
}

func parseRollup(c *api.StreamConfig, value []byte) (engine.Rollup, error) {
	if !c.AllowRollup || c.DenyPurge {
		return engine.RollupNone, api.ErrStreamRollupFailed.With("rollup not permitted")
	}
	switch strings.ToLower(string(value)) {
	case "sub":
		return engine.RollupOfSubject, nil
	case "all":
		return engine.RollupOfAll, nil
	}
	return engine.RollupNone, api.ErrStreamRollupFailed.With("rollup value invalid: " + strconv.Quote(string(value)))
}

// refusalOf is the error that publishers are told.
func refusalOf(err error) *api.Error {
	var sequence *engine.LastSequenceError
	var id *engine.LastIDError
	switch {
	case errors.As(err, &sequence):
		return api.ErrStreamWrongLastSequence.With(sequence.Last)
	case errors.As(err, &id):
		return api.ErrStreamWrongLastMsgID.With(id.Last)
	case errors.Is(err, engine.ErrDuplicate):
		return api.ErrAtomicPublishContainsDuplicateMessage
	}
	return clientError(err, api.ErrStreamStoreFailed)
}
