package schedule

import (
	"cmp"
	"strings"
	"time"
	_ "time/tzdata" // for machines without a time zone database

	"github.com/robfig/cron/v3"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// minInterval is the shortest interval of an @every pattern.
const minInterval = time.Second

var cronAliases = map[string]string{
	"@yearly": "0 0 0 1 1 *", "@annually": "0 0 0 1 1 *", "@monthly": "0 0 0 1 * *", "@weekly": "0 0 0 * * 0",
	"@daily": "0 0 0 * * *", "@midnight": "0 0 0 * * *", "@hourly": "0 0 * * * *",
}

var cronParser = cron.NewParser(cron.Second | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow)

// pattern says when a schedule fires. Exactly one field is set.
type pattern struct {
	at    time.Time
	every time.Duration
	cron  cron.Schedule
}

// parsePattern parses the value of Nats-Schedule. zone is nil unless the schedule names one, which only a cron pattern
// may do.
func parsePattern(text string, zone *time.Location) (*pattern, error) {
	kind, argument, _ := strings.Cut(text, " ")
	switch kind {
	case "@at":
		at, err := time.Parse(time.RFC3339, argument)
		if err != nil || zone != nil {
			return nil, api.ErrMessageSchedulesPatternInvalid
		}
		return &pattern{at: at}, nil
	case "@every":
		every, err := time.ParseDuration(argument)
		if err != nil || every < minInterval || zone != nil {
			return nil, api.ErrMessageSchedulesPatternInvalid
		}
		return &pattern{every: every}, nil
	}
	if strings.Contains(text, "TZ=") { // the cron library's own syntax for zones, on some of which it panics
		return nil, api.ErrMessageSchedulesPatternInvalid
	}
	parsed, err := cronParser.Parse(cmp.Or(cronAliases[text], text))
	spec, ok := parsed.(*cron.SpecSchedule)
	if err != nil || !ok {
		return nil, api.ErrMessageSchedulesPatternInvalid
	}
	spec.Location = cmp.Or(zone, time.UTC)
	if spec.Next(time.Now()).IsZero() { // such as February 30
		return nil, api.ErrMessageSchedulesPatternInvalid
	}
	return &pattern{cron: spec}, nil
}

func (p *pattern) repeats() bool { return p.every > 0 || p.cron != nil }

// after returns the next firing time counted from t. For @at that is always its time.
func (p *pattern) after(t time.Time) time.Time {
	switch {
	case !p.repeats():
		return p.at
	case p.cron != nil:
		return p.cron.Next(t).UTC()
	}
	return t.UTC().Round(time.Second).Add(p.every)
}

// skipUntil advances the firing time due by whole repetitions until it is after t.
func (p *pattern) skipUntil(due, t time.Time) time.Time {
	switch {
	case !p.repeats() || due.After(t):
		return due
	case p.cron != nil:
		return p.after(t)
	}
	step := p.every.Round(time.Second)
	return due.Add(t.Sub(due).Truncate(step)).Add(step)
}

// next returns the firing time that follows the one at previous. Missed repetitions are skipped.
func (p *pattern) next(previous, now time.Time) time.Time {
	next := p.after(previous)
	if next.Before(now) {
		next = p.after(now.Round(time.Second))
	}
	return next
}
