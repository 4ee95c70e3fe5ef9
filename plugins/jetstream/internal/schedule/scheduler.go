package schedule

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidwall/btree"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/internal/core/contract"
	"github.com/trellismq/trellis/internal/core/pipeline"
	"github.com/trellismq/trellis/internal/core/runner"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

// retryDelay is how long a schedule waits after its message could not be read or stored.
const retryDelay = time.Second

// Stream is what a scheduler needs from its stream.
type Stream interface {
	Config() *api.StreamConfig
	Engine() *engine.Stream
	// AppendAs validates a batch and submits it to the engine. needsIngest selects the messages that pass the ingest
	// transforms first. When a message is committed, the stream calls [Scheduler.Committed] with its tag.
	AppendAs(g runner.Delegate, b *engine.Batch, route intake.Route, needsIngest func(*engine.Message) bool)
	// Capturing returns the configuration of the account's stream that captures a subject, or nil.
	Capturing(subject string) *api.StreamConfig
	// Go runs a task in the background. Its context ends when JetStream closes.
	Go(task func(context.Context))
}

// Scheduler fires the schedules of one stream. It is safe for concurrent use.
type Scheduler struct {
	env    *env.Stream
	stream Stream

	mu        sync.Mutex
	bySubject map[string]*Entry // nil until the first schedule
	queue     any               // entries that are not firing, by due time; see queueOf
	timer     clock.Timer       // fires at the head of the queue

	recoverTimer clock.Timer
	closed       atomic.Bool
}

// Entry is one active schedule, and the [engine.Message.Tag] of the messages that it produces.
type Entry struct {
	subject string
	seq     uint64 // of the message that defines it
	checked uint64 // no message on its subject up to here ends it; used only while it is firing
	due     time.Time
	next    time.Time // while it is firing: the following due time, or zero if this is the last
	firing  firing
	ended   bool // it does not fire, and only its message has yet to be removed
}

// firing is what the attempts to store one message of a schedule share.
type firing struct {
	due       time.Time // of the first attempt
	published int       // parts that have gone to subjects outside the stream
	rejected  bool      // by a transform
}

// WasRejected implements [intake.Retried].
func (e *Entry) WasRejected() bool { return e.firing.rejected }

// NoteRejected implements [intake.Retried].
func (e *Entry) NoteRejected() { e.firing.rejected = true }

// New returns a scheduler without schedules.
func New(e *env.Stream, stream Stream) *Scheduler { return &Scheduler{env: e, stream: stream} }

// Close stops the timers and the recovery for good. Outcomes that are reported later arm no timer.
func (s *Scheduler) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed.Store(true)
	s.env.Wheel.Stop(&s.recoverTimer)
	s.env.Wheel.Stop(&s.timer)
}

// Stored updates the schedules for a newly stored message, which may define, cancel or overwrite one.
func (s *Scheduler) Stored(m *engine.Message) {
	if len(m.Replaces) > 0 {
		s.remove(m.Replaces)
	}
	if !endsSchedule(m.Header) {
		return
	}
	if !header.Has(m.Header, wire.HeaderSchedule) {
		s.cancel(m)
	} else if d, err := parseDefinition(m.Header); err == nil {
		due := d.pattern.after(time.Unix(0, m.Outcome.Time))
		s.add(&Entry{subject: string(m.Subject), seq: m.Outcome.Seq, due: due})
	}
}

// Committed requeues or ends a schedule after the outcome of a message that it produced.
func (s *Scheduler) Committed(e *Entry, err error) {
	var changed *engine.LastSequenceError
	switch stored := err == nil || errors.Is(err, intake.ErrDropped); {
	case errors.As(err, &changed): // the next attempt finds out whether that has ended the schedule
		s.requeue(e, e.due)
	case stored && e.next.IsZero():
		s.end(e)
	case stored:
		e.firing = firing{}
		s.requeue(e, e.next)
	default:
		if !wire.LeadershipEnded(err) {
			s.env.Log.Warn("A scheduled message was not stored", "subject", e.subject, "error", redact.Rejection(err))
		}
		s.requeue(e, s.env.Time.Wall().Add(retryDelay))
	}
}

// add activates a schedule, unless its subject already has a later one.
func (s *Scheduler) add(e *Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bySubject == nil {
		s.bySubject = make(map[string]*Entry)
		s.queue = btree.NewBTreeGOptions(func(a, b *Entry) bool {
			return cmp.Or(a.due.Compare(b.due), cmp.Compare(a.subject, b.subject)) < 0
		}, btree.Options{NoLocks: true})
	}
	if old := s.bySubject[e.subject]; old != nil {
		if old.seq > e.seq || old.seq == e.seq && old.ended {
			return
		}
		queueOf(s).Delete(old)
	}
	e.checked = e.seq
	s.bySubject[e.subject] = e
	queueOf(s).Set(e)
	s.armLocked()
}

// remove ends the schedule of a subject, if it has one.
func (s *Scheduler) remove(name []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.bySubject[string(name)]; e != nil {
		queueOf(s).Delete(e)
		delete(s.bySubject, e.subject)
	}
}

// requeue queues an entry that has fired, unless it was replaced meanwhile.
func (s *Scheduler) requeue(e *Entry, due time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bySubject[e.subject] == e {
		e.due = due
		queueOf(s).Set(e)
		s.armLocked()
	}
}

// end forgets an entry that has fired, unless it was replaced meanwhile.
func (s *Scheduler) end(e *Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bySubject[e.subject] == e {
		delete(s.bySubject, e.subject)
	}
}

func (s *Scheduler) armLocked() {
	if first, ok := queueOf(s).Min(); ok {
		s.startLocked(&s.timer, first.due.Sub(s.env.Time.Wall()), s.fire)
	}
}

// startLocked has a timer start a task after a delay, unless the scheduler is closed.
func (s *Scheduler) startLocked(timer *clock.Timer, delay time.Duration, task func(context.Context)) {
	if !s.closed.Load() {
		s.env.Wheel.Arm(timer, delay, func(time.Time) { s.stream.Go(task) })
	}
}

// popDue takes the due entries out of the queue.
func (s *Scheduler) popDue(now time.Time) (due []*Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for first, ok := queueOf(s).Min(); ok && !first.due.After(now); first, ok = queueOf(s).Min() {
		queueOf(s).Delete(first)
		due = append(due, first)
	}
	s.armLocked()
	return due
}

// fire appends the messages of all due schedules to the stream.
func (s *Scheduler) fire(ctx context.Context) {
	now := s.env.Time.Wall()
	due := s.popDue(now)
	if len(due) == 0 || s.stream.Config().Sealed {
		return
	}
	b := intake.NewBatch()
	g := s.env.AcquireGeneration()
	defer g.Release()
	delegate := g.Delegate(s.env.Account)
	submit := func() { s.stream.AppendAs(delegate, b, intake.Scheduled, func(*engine.Message) bool { return true }) }
	for next := range s.inGroups(due) {
		e := next.Entry
		if ctx.Err() != nil || s.closed.Load() { // the others stay in the stream, and are due when it is served again
			break
		}
		if len(b.Messages) >= pipeline.MaxBatch || intake.Size(b) >= pipeline.StepBytes { // sources may be large
			submit()
			b = intake.NewBatch()
		}
		if err := s.produce(ctx, g, next, now, b); errors.Is(err, engine.ErrNotFound) {
			s.end(e)
		} else if errors.Is(err, intake.ErrDropped) {
			s.Committed(e, err)
		} else if err != nil {
			s.env.Log.Warn("Failed to produce a scheduled message",
				"subject", e.subject, "error", redact.Rejection(err))
			s.requeue(e, now.Add(retryDelay))
		}
	}
	submit()
}

// produce adds the message of one schedule to a batch. It is stored only if the schedule's subject has not changed
// meanwhile.
func (s *Scheduler) produce(
	ctx context.Context, g contract.Generation, due dueEntry, now time.Time, b *engine.Batch,
) error {
	var own, source storage.Frame
	stream := s.stream.Engine()
	e := due.Entry
	if e.ended {
		return cmp.Or(stream.Remove(ctx, e.seq, false), engine.ErrNotFound)
	}
	last, err := s.load(ctx, due, &own)
	if err != nil {
		return err
	}
	content := &own.Records[0]
	d, err := parseDefinition(content.Header)
	if err != nil {
		return err
	}
	if d.source != "" {
		_, err := stream.Get(ctx, &engine.Lookup{Select: engine.Latest, Filters: []string{d.source}}, &source)
		if err == nil {
			content = &source.Records[0]
		} else if !errors.Is(err, engine.ErrNotFound) {
			return err
		}
	}
	if e.next = (time.Time{}); d.pattern.repeats() {
		e.next = d.pattern.next(e.due, now)
	}
	if e.firing.due.IsZero() {
		e.firing.due = e.due
	}
	parts, err := s.admit(ctx, g, e, content, []byte(d.target), d.producedHeader(e.subject, content.Header, e.next))
	if err != nil {
		return err
	}
	parts, err = s.publishForeign(ctx, g, e, d.target, parts)
	if err != nil {
		return err
	}
	if len(parts) == 0 && e.next.IsZero() { // no stored part ends the schedule
		return cmp.Or(stream.Remove(ctx, e.seq, false), intake.ErrDropped)
	}
	if len(parts) == 0 {
		return intake.ErrDropped
	}
	var m *engine.Message
	for i, part := range parts {
		m = b.Add(part.Subject, part.Header, part.Payload, nil)
		m.Continued = i < len(parts)-1
		m.Expect = engine.Expect{
			Which: engine.ExpectLastOfSubject, LastOfSubject: last, Filter: b.Keep([]byte(e.subject)),
		}
	}
	m.Tag = e
	if e.next.IsZero() {
		m.Replaces = m.Expect.Filter
	}
	return nil
}

// admit returns the messages to store, at least one, for the copy of content with a new subject and header block.
func (s *Scheduler) admit(
	ctx context.Context, g contract.Generation, e *Entry, content *storage.Record, to, block []byte,
) ([]transform.Message, error) {
	delegate := g.Delegate(s.env.Account)
	if e.WasRejected() {
		delegate = delegate.Repeating()
	}
	m := transform.Message{Subject: to, Header: delegate.MarkCopy(block, content.Subject, to), Payload: content.Payload}
	parts, err := delegate.Admit(ctx, m, delegate.PassedOn(content.Subject))
	if err != nil {
		e.NoteRejected()
	}
	if err == nil && len(parts) == 0 {
		return nil, intake.ErrDropped
	}
	return parts, err
}

// queueOf returns the queue. Every importer would compile the methods of a generic field again.
func queueOf(s *Scheduler) *btree.BTreeG[*Entry] { return s.queue.(*btree.BTreeG[*Entry]) }
