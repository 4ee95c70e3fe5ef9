package jetstream

import (
	"bytes"
	"errors"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// batches are the batches of messages that no stream has.
var batches = sync.Pool{New: func() any { return new(engine.Batch) }}

// take admits a published message and adds it to the intake. rejection, if not nil, is why it is refused whatever
// else holds. It runs on the service's goroutine.
func (s *stream) take(m *broker.Message, rejection error) {
	s.company.note(m.Connection)
	f := s.form.Load()
	fast := bytes.HasSuffix(m.Reply, fastSuffix)
	if fast && s.fast.restarts(m.Reply) || f.config.AllowSchedules && endsSchedule(m.Header()) {
		s.flush() // the answer depends on the outcome of earlier messages
	}
	if s.intake == nil {
		s.intake = batches.Get().(*engine.Batch)
	}
	stored := s.intake.Add(m.Subject, m.Header(), m.Body(), m.Reply)
	var d directions
	f.normalize(stored, &d)
	if len(d.batch) > 0 && f.config.AllowAtomic {
		if !fast {
			s.stage(f.config, stored, &d)
			return
		}
		d.batch = nil // the reply subject takes precedence
	}
	stored.Refusals[engine.OnArrival] = rejection
	s.admit(f.config, stored, &d, routePublish)
	if fast {
		s.fast.take(f.config, stored)
	}
	if f.config.NoAck {
		stored.Reply = nil
	}
}

// flush hands over the intake and waits until every message so far is answered.
func (s *stream) flush() {
	s.hand()
	s.flight.await()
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
	if complete != nil {
		m.Reply = nil // the batch has it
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
	if s.take(m, nil); s.intake == nil { // it completed a batch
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
