package schedule

import (
	"bytes"
	"context"
	"errors"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// MayCancel reports, without parsing, whether a header block may cancel a schedule. [Scheduler.Validate] reads the
// stream for such a message, so earlier messages must be committed first.
func MayCancel(block []byte) bool { return bytes.Contains(block, []byte(wire.HeaderScheduleNext)) }

// Validate checks the schedule headers of a published message. It makes a schedule replace the previous one on its
// subject, and makes a cancellation remove the schedule that it names.
func (s *Scheduler) Validate(
	ctx context.Context, c *api.StreamConfig, m *engine.Message, h *wire.PublishHeaders,
) error {
	switch {
	case len(h.Schedule) > 0:
		if !c.AllowSchedules {
			return api.ErrMessageSchedulesDisabled
		}
		d, err := parseDefinition(m.Header)
		if err != nil {
			return err
		}
		if err := d.check(c, string(m.Subject), string(h.Rollup)); err != nil {
			return err
		}
		if s.env.Delegate().IsClosed([]byte(d.target)) {
			return api.ErrMessageSchedulesTargetInvalid
		}
		if len(h.Rollup) == 0 {
			w := header.Extend(nil, m.Header)
			w.Add(wire.HeaderRollup, wire.RollupSubject)
			m.Header, m.Rollup = w.End(), engine.RollupOfSubject
		}
	case len(h.ScheduleNext) > 0:
		name := string(h.Scheduler)
		switch {
		case string(h.ScheduleNext) != nextPurge || name == string(m.Subject) || !subject.ValidPublish(name):
			return api.ErrMessageSchedulesSchedulerInvalid
		case !c.AllowSchedules:
			return api.ErrMessageSchedulesDisabled
		}
		if err := s.checkCancelable(ctx, name); err != nil {
			return err
		}
		m.Replaces = h.Scheduler
	case len(h.Scheduler) > 0:
		return api.ErrMessageSchedulesSchedulerInvalid
	}
	return nil
}

// checkCancelable fails unless a subject is empty or ends with a schedule: other messages must not be purged.
func (s *Scheduler) checkCancelable(ctx context.Context, name string) error {
	var page storage.Frame
	_, err := s.stream.Engine().Get(ctx, &engine.Lookup{Select: engine.Latest, Filters: []string{name}}, &page)
	switch {
	case errors.Is(err, engine.ErrNotFound):
		return nil
	case err == nil && !header.Has(page.Records[0].Header, wire.HeaderSchedule):
		return api.ErrMessageSchedulesSchedulerInvalid
	}
	return err
}
