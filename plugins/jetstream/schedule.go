package jetstream

import (
	"bytes"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/storage"
)

// Headers of schedules, and of the messages that they make.
const (
	headerSchedule       = "Nats-Schedule"
	headerScheduleZone   = "Nats-Schedule-Time-Zone"
	headerScheduleTTL    = "Nats-Schedule-TTL"
	headerScheduleRollup = "Nats-Schedule-Rollup"
	headerScheduleTarget = "Nats-Schedule-Target"
	headerScheduleSource = "Nats-Schedule-Source"
	headerScheduler      = "Nats-Scheduler"
	headerScheduleNext   = "Nats-Schedule-Next"

	scheduleEnds = "purge" // the headerScheduleNext of the last message, with which the schedule goes
)

// schedule is what a message asks for that is to be published later, perhaps again and again.
type schedule struct {
	plan           *plan
	target, source string // source: whose last message is published instead; empty: none
	ttl, rollup    string // headers of what is published; empty: none
}

// readSchedule reads the headers of a message with a pattern.
func readSchedule(header []byte, pattern string) (*schedule, error) {
	zone, err := scheduleZone(header)
	if err != nil {
		return nil, err
	}
	s := new(schedule)
	if s.plan, err = parsePlan(pattern, zone); err != nil {
		return nil, err
	}
	for name, into := range map[string]*string{
		headerScheduleTarget: &s.target, headerScheduleSource: &s.source, headerScheduleTTL: &s.ttl, headerScheduleRollup: &s.rollup,
	} {
		value, _ := headerValue(header, name)
		*into = string(value)
	}
	return s, nil
}

func scheduleZone(header []byte) (*time.Location, error) {
	name, found := headerValue(header, headerScheduleZone)
	if !found {
		return nil, nil
	}
	zone, err := time.LoadLocation(string(name))
	if err != nil || len(name) == 0 || string(name) == "Local" {
		return nil, api.ErrMessageSchedulesTimeZoneInvalid
	}
	return zone, nil
}

// check tells what is wrong with a schedule that is published on a subject.
func (s *schedule) check(c *api.StreamConfig, name, rollup string) error {
	if s.ttl != "" {
		if _, err := parseTTL([]byte(s.ttl)); err != nil {
			return api.ErrMessageSchedulesTTLInvalid
		}
		if !c.AllowMsgTTL {
			return api.ErrMessageTTLDisabled
		}
	}
	switch {
	case s.rollup != "" && s.rollup != "sub", rollup != "" && rollup != "sub":
		return api.ErrMessageSchedulesRollupInvalid
	case s.target == name || !captures(c, s.target):
		return api.ErrMessageSchedulesTargetInvalid
	case s.source != "" && (s.source == name || s.source == s.target || !captures(c, s.source)):
		return api.ErrMessageSchedulesSourceInvalid
	}
	return nil
}

// captures reports whether a stream captures what is published on a subject.
func captures(c *api.StreamConfig, name string) bool {
	return subject.ValidPublish(name) && slices.ContainsFunc(c.Subjects, func(captured string) bool { return subject.Matches(captured, name) })
}

// endsSchedule reports whether a header block may ask for the end of a schedule.
func endsSchedule(header []byte) bool { return bytes.Contains(header, []byte(headerScheduleNext)) }

// schedule has a message published later, or end a schedule, if its publisher wants that.
func (s *stream) schedule(c *api.StreamConfig, m *engine.Message, d *directions) {
	if err := s.scheduled(c, m, d); err != nil {
		m.Refusals[engine.AfterSequences] = err
	}
}

func (s *stream) scheduled(c *api.StreamConfig, m *engine.Message, d *directions) error {
	switch {
	case len(d.schedule) > 0:
		if !c.AllowSchedules {
			return api.ErrMessageSchedulesDisabled
		}
		asked, err := readSchedule(m.Header, string(d.schedule))
		if err == nil {
			err = asked.check(c, string(m.Subject), string(d.rollup))
		}
		if err != nil {
			return err
		}
		if len(d.rollup) == 0 { // a subject has one schedule
			w := headerWriter{appendOpen(nil, m.Header)}
			w.add("Nats-Rollup", "sub")
			m.Header, m.Rollup = w.end(), engine.RollupOfSubject
		}
	case len(d.scheduleNext) > 0:
		if string(d.scheduleNext) != scheduleEnds || bytes.Equal(d.scheduler, m.Subject) || !subject.ValidPublish(string(d.scheduler)) {
			return api.ErrMessageSchedulesSchedulerInvalid
		}
		if !c.AllowSchedules {
			return api.ErrMessageSchedulesDisabled
		}
		if !s.schedules.mayEnd(d.scheduler) {
			return api.ErrMessageSchedulesSchedulerInvalid
		}
		m.Replaces = d.scheduler
	case len(d.scheduler) > 0:
		return api.ErrMessageSchedulesSchedulerInvalid
	}
	return nil
}

// produce makes the message that a schedule publishes, of the schedule's own or of the last one of its source.
func (s *schedule) produce(name string, content *storage.Record, next time.Time) (header []byte) {
	kept := []byte(headerLine)
	_, rest, _ := bytes.Cut(content.Header, []byte(crlf))
	for line := range bytes.Lines(rest) {
		if len(line) > len(crlf) && !slices.ContainsFunc(unscheduled, func(prefix string) bool { return bytes.HasPrefix(line, []byte(prefix)) }) {
			kept = append(kept, line...)
		}
	}
	w := headerWriter{kept}
	w.add(headerScheduler, name)
	if s.plan.repeats() {
		w.addTime(headerScheduleNext, next)
	} else {
		w.add(headerScheduleNext, scheduleEnds)
	}
	if s.ttl != "" {
		w.add("Nats-TTL", s.ttl)
	}
	if s.rollup != "" {
		w.add("Nats-Rollup", s.rollup)
	}
	return w.end()
}

// unscheduled begin the headers that what a schedule publishes does not take over.
var unscheduled = []string{headerSchedule, "Nats-Expected-", "Nats-Msg-Id:", "Nats-TTL:", "Nats-Rollup:"}
