package schedule

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidwall/btree"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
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
	id        uint64    // from firings
	due       time.Time // of the first attempt
	published int       // parts that have gone to subjects outside the stream
	rejected  bool      // by a transform
}

// firings numbers those of all streams.
var firings atomic.Uint64

// String implements [intake.Retried].
func (e *Entry) String() string { return "firing " + strconv.FormatUint(e.firing.id, 10) }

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
	switch dropped := errors.Is(err, intake.ErrDropped); {
	case errors.As(err, &changed): // the next attempt finds out whether that has ended the schedule
		s.requeue(e, e.due)
	case err == nil && e.next.IsZero(): // the stored message has replaced the schedule's own
		s.end(e)
	case dropped && e.next.IsZero(): // the schedule's own message would fire again after a restart
		s.removeSoon(e.subject, e.seq)
	case err == nil || dropped:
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

// queueOf returns the queue. Every importer would compile the methods of a generic field again.
func queueOf(s *Scheduler) *btree.BTreeG[*Entry] { return s.queue.(*btree.BTreeG[*Entry]) }
