package schedule

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// A schedule rolls up its subject, so it is the first message there. It is active until a message follows that ends it.
// That one may expire, or be acknowledged or deleted, so the schedule's message is removed. Recovery would otherwise
// take it for active.

// endsSchedule reports whether a message with this header block ends the schedule on its own subject. One that another
// schedule has produced, or that cancels another, does not.
func endsSchedule(block []byte) bool {
	return header.Has(block, wire.HeaderSchedule) || len(header.Get(block, wire.HeaderScheduler)) == 0
}

// EndedBy returns the sequence of the schedule that a plain message on its subject ends, or 0.
func (s *Scheduler) EndedBy(m *engine.Message) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.bySubject[string(m.Subject)]
	if e == nil || !endsSchedule(m.Header) || header.Has(m.Header, wire.HeaderSchedule) {
		return 0
	}
	return e.seq
}

// cancel ends the schedule on the subject of a stored plain message.
func (s *Scheduler) cancel(m *engine.Message) {
	switch seq := s.EndedBy(m); seq {
	case 0:
	case m.Supersedes:
		s.remove(m.Subject)
	default: // the schedule was not committed or recovered yet when m was validated
		s.removeSoon(string(m.Subject), seq)
	}
}

// removeSoon ends a schedule, and removes its message in the background.
func (s *Scheduler) removeSoon(name string, seq uint64) {
	s.add(&Entry{subject: name, seq: seq, due: s.env.Time.Wall(), ended: true})
}

// dueEntry is a due schedule, whose subject's last message is the lookup at an index of a group.
type dueEntry struct {
	*Entry
	messages *engine.GetGroup
	index    int
}

// inGroups yields due schedules so that they share the reads of their messages.
func (s *Scheduler) inGroups(due []*Entry) iter.Seq[dueEntry] {
	return func(yield func(dueEntry) bool) {
		for some := range slices.Chunk(due, recoverPage) {
			lookups := make([]*engine.Lookup, len(some))
			for i, e := range some {
				lookups[i] = &engine.Lookup{Select: engine.Latest, Filters: []string{e.subject}}
			}
			messages := engine.NewGetGroup(s.stream.Engine(), lookups)
			for i, e := range some {
				if !yield(dueEntry{e, messages, i}) {
					return
				}
			}
		}
	}
}

// load reads the message of a schedule into page, and returns the last sequence of its subject. It fails with
// [engine.ErrNotFound] if the schedule was removed or has ended.
func (s *Scheduler) load(ctx context.Context, e dueEntry, page *storage.Frame) (last uint64, err error) {
	stream, filters := s.stream.Engine(), []string{e.subject}
	_, err = e.messages.Get(ctx, e.index, page)
	if err == nil && page.Records[0].Seq != stream.LastOf([]byte(e.subject)) { // it has changed while others fired
		_, err = stream.Get(ctx, &engine.Lookup{Select: engine.Latest, Filters: filters}, page)
	}
	if err != nil {
		return 0, err
	}
	last = page.Records[0].Seq
	if last == e.seq {
		return last, nil
	}
	for e.checked < last {
		later := engine.Lookup{Select: engine.From, Seq: e.checked + 1, Filters: filters, Messages: recoverPage}
		_, err := stream.Get(ctx, &later, page)
		if errors.Is(err, engine.ErrNotFound) { // they have just been removed
			break
		}
		if err != nil {
			return 0, err
		}
		for i := range page.Records {
			if endsSchedule(page.Records[i].Header) {
				return 0, engine.ErrNotFound
			}
			e.checked = page.Records[i].Seq
		}
	}
	_, err = stream.Get(ctx, &engine.Lookup{Select: engine.Exactly, Seq: e.seq}, page)
	return last, err
}
