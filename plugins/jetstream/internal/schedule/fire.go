package schedule

import (
	"context"
	"errors"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

// outcome is how the attempt to fire a schedule has ended.
type outcome uint8

const (
	failed         outcome = iota // the attempt must be repeated
	batched                       // the message is in the batch, and [Scheduler.Committed] gets its result
	nothingToStore                // transforms have dropped the message, or moved all of it out of the stream
	over                          // the schedule does not fire again
)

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
		result, err := s.produce(ctx, g, next, now, b)
		switch result {
		case batched:
		case nothingToStore:
			s.Committed(e, intake.ErrDropped)
		case over:
			s.end(e)
		case failed:
			s.env.Log.Warn("Failed to produce a scheduled message",
				"subject", e.subject, "error", redact.Rejection(err))
			s.requeue(e, now.Add(retryDelay))
		}
	}
	submit()
}

// produce adds the message of one schedule to a batch. It returns an error only with the outcome failed.
func (s *Scheduler) produce(
	ctx context.Context, g contract.Generation, due dueEntry, now time.Time, b *engine.Batch,
) (outcome, error) {
	e := due.Entry
	if e.ended {
		return s.removeDefinition(ctx, e)
	}
	var own storage.Frame
	last, err := s.load(ctx, due, &own)
	if errors.Is(err, engine.ErrNotFound) { // it was deleted or cancelled after it was queued
		return over, nil
	}
	if err != nil {
		return failed, err
	}
	d, err := parseDefinition(own.Records[0].Header)
	if err != nil {
		return failed, err
	}
	content, err := s.content(ctx, d.source, &own.Records[0])
	if err != nil {
		return failed, err
	}
	e.next = time.Time{}
	if d.pattern.repeats() {
		e.next = d.pattern.next(e.due, now)
	}
	if e.firing.due.IsZero() { // this is the first attempt
		e.firing.due = e.due
		e.firing.id = firings.Add(1)
	}
	parts, err := s.admit(ctx, g, e, content, []byte(d.target), d.producedHeader(e.subject, content.Header, e.next))
	if err != nil {
		return failed, err
	}
	parts, err = s.publishForeign(ctx, g, e, d.target, parts)
	if err != nil {
		return failed, err
	}
	if len(parts) == 0 {
		return nothingToStore, nil
	}
	addParts(b, e, last, parts)
	return batched, nil
}

// removeDefinition removes the message of a schedule that does not fire again.
func (s *Scheduler) removeDefinition(ctx context.Context, e *Entry) (outcome, error) {
	err := s.stream.Engine().Remove(ctx, e.seq, false)
	if err != nil && !errors.Is(err, engine.ErrNotFound) {
		return failed, err
	}
	return over, nil
}

// content returns the message that a schedule copies: the last one on its source subject, or else its own.
func (s *Scheduler) content(ctx context.Context, source string, own *storage.Record) (*storage.Record, error) {
	if source == "" {
		return own, nil
	}
	var page storage.Frame
	_, err := s.stream.Engine().Get(ctx, &engine.Lookup{Select: engine.Latest, Filters: []string{source}}, &page)
	if errors.Is(err, engine.ErrNotFound) {
		return own, nil
	}
	if err != nil {
		return nil, err
	}
	return &page.Records[0], nil
}

// admit returns what the publish transforms make of a copy of content with a new subject and header block.
func (s *Scheduler) admit(
	ctx context.Context, g contract.Generation, e *Entry, content *storage.Record, to, block []byte,
) ([]transform.Message, error) {
	delegate := g.Delegate(s.env.Account).Retrying(e)
	m := transform.Message{Subject: to, Header: delegate.MarkCopy(block, content.Subject, to), Payload: content.Payload}
	parts, err := delegate.Admit(ctx, m, delegate.PassedOn(content.Subject))
	if err != nil {
		e.NoteRejected()
	}
	return parts, err
}

// addParts adds the parts of a schedule's message to a batch. They are stored only if last is still the last sequence
// of the schedule's subject. After the last firing, they replace the schedule's own message.
func addParts(b *engine.Batch, e *Entry, last uint64, parts []transform.Message) {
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
}
