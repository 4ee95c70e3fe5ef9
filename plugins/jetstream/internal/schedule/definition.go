package schedule

import (
	"slices"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// nextPurge is the value of Nats-Schedule-Next on a message that ends its schedule.
const nextPurge = "purge"

// definition holds the headers of a schedule.
type definition struct {
	pattern     *pattern
	target      string // the subject to publish to
	source      string // if set, the last message on this subject is published instead of the schedule's own
	ttl, rollup string // header values for the published message; empty for none
}

func parseDefinition(block []byte) (*definition, error) {
	zone, err := parseZone(block)
	if err != nil {
		return nil, err
	}
	get := func(name string) string { return string(header.Get(block, name)) }
	d := &definition{
		target: get(wire.HeaderScheduleTarget), source: get(wire.HeaderScheduleSource),
		ttl: get(wire.HeaderScheduleTTL), rollup: get(wire.HeaderScheduleRollup),
	}
	if d.pattern, err = parsePattern(get(wire.HeaderSchedule), zone); err != nil {
		return nil, err
	}
	return d, nil
}

// parseZone returns the schedule's time zone, or nil if it names none.
func parseZone(block []byte) (*time.Location, error) {
	name, found := header.Lookup(block, wire.HeaderScheduleZone)
	if !found {
		return nil, nil
	}
	zone, err := time.LoadLocation(string(name))
	if err != nil || len(name) == 0 || string(name) == "Local" {
		return nil, api.ErrMessageSchedulesTimeZoneInvalid
	}
	return zone, nil
}

// check validates a schedule that is published on the subject name with this value of Nats-Rollup.
func (d *definition) check(c *api.StreamConfig, name, rollup string) error {
	if d.ttl != "" {
		if _, err := wire.ParseTTL([]byte(d.ttl)); err != nil {
			return api.ErrMessageSchedulesTTLInvalid
		}
		if !c.AllowMsgTTL {
			return api.ErrMessageTTLDisabled
		}
	}
	switch {
	case d.rollup != "" && d.rollup != wire.RollupSubject, rollup != "" && rollup != wire.RollupSubject:
		return api.ErrMessageSchedulesRollupInvalid
	case d.target == name || !captures(c, d.target):
		return api.ErrMessageSchedulesTargetInvalid
	case d.source != "" && (d.source == name || d.source == d.target || !captures(c, d.source)):
		return api.ErrMessageSchedulesSourceInvalid
	}
	return nil
}

// captures reports whether name is a literal subject that the stream stores.
func captures(c *api.StreamConfig, name string) bool {
	matches := func(captured string) bool { return subject.Matches(captured, name) }
	return subject.ValidPublish(name) && slices.ContainsFunc(c.Subjects, matches)
}

// producedHeader returns the header block of a message that the schedule on the subject name publishes. It extends
// inherited, the block of the schedule or of its source's last message.
func (d *definition) producedHeader(name string, inherited []byte, next time.Time) []byte {
	w := header.New(nil)
	w.Copy(inherited, func(name []byte) bool {
		switch string(name) {
		case wire.HeaderMsgID, wire.HeaderTTL, wire.HeaderRollup:
			return true
		}
		return header.HasPrefix(name, wire.HeaderSchedule, wire.ExpectedPrefix)
	})
	w.Add(wire.HeaderScheduler, name)
	if d.pattern.repeats() {
		w.AddTime(wire.HeaderScheduleNext, next)
	} else {
		w.Add(wire.HeaderScheduleNext, nextPurge)
	}
	if d.ttl != "" {
		w.Add(wire.HeaderTTL, d.ttl)
	}
	if d.rollup != "" {
		w.Add(wire.HeaderRollup, d.rollup)
	}
	return w.End()
}
