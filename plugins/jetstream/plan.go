package jetstream

import (
	"strings"
	"time"
	_ "time/tzdata" // machines without a database of time zones

	"github.com/robfig/cron/v3"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// plan says when a schedule is due: once, every so often, or as cron would have it.
type plan struct {
	once  time.Time
	every time.Duration
	cron  cron.Schedule
}

// leastInterval is the shortest time between two messages of a schedule.
const leastInterval = time.Second

// planAliases stand for patterns of cron.
var planAliases = map[string]string{
	"@yearly": "0 0 0 1 1 *", "@annually": "0 0 0 1 1 *", "@monthly": "0 0 0 1 * *", "@weekly": "0 0 0 * * 0",
	"@daily": "0 0 0 * * *", "@midnight": "0 0 0 * * *", "@hourly": "0 0 * * * *",
}

var planParser = cron.NewParser(cron.Second | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow)

// parsePlan reads a pattern. The zone is for cron alone, and nil if the schedule names none.
func parsePlan(pattern string, zone *time.Location) (*plan, error) {
	kind, rest, _ := strings.Cut(pattern, " ")
	switch kind {
	case "@at":
		once, err := time.Parse(time.RFC3339, rest)
		if err != nil || zone != nil {
			return nil, api.ErrMessageSchedulesPatternInvalid
		}
		return &plan{once: once}, nil
	case "@every":
		every, err := time.ParseDuration(rest)
		if err != nil || every < leastInterval || zone != nil {
			return nil, api.ErrMessageSchedulesPatternInvalid
		}
		return &plan{every: every}, nil
	}
	if full := planAliases[pattern]; full != "" {
		pattern = full
	}
	parsed, err := planParser.Parse(pattern)
	spec, ok := parsed.(*cron.SpecSchedule)
	if err != nil || !ok || strings.Contains(pattern, "TZ=") {
		return nil, api.ErrMessageSchedulesPatternInvalid
	}
	if spec.Location = time.UTC; zone != nil {
		spec.Location = zone
	}
	if spec.Next(time.Now()).IsZero() {
		return nil, api.ErrMessageSchedulesPatternInvalid // it never comes
	}
	return &plan{cron: spec}, nil
}

// repeats reports whether the schedule is due more than once.
func (p *plan) repeats() bool { return p.every > 0 || p.cron != nil }

// after is when the schedule is due after a time; one that is due once always is at its time.
func (p *plan) after(t time.Time) time.Time {
	switch {
	case !p.repeats():
		return p.once
	case p.cron != nil:
		return p.cron.Next(t).UTC()
	}
	return t.UTC().Round(time.Second).Add(p.every)
}

// beyond is the first repetition, from one on, that lies behind a time.
func (p *plan) beyond(due, t time.Time) time.Time {
	switch {
	case !p.repeats() || due.After(t):
		return due
	case p.cron != nil:
		return p.after(t)
	}
	step := p.every.Round(time.Second)
	return due.Add(t.Sub(due).Truncate(step)).Add(step)
}

// next is when the schedule is due again after it was. What was missed is not made up for.
func (p *plan) next(was, now time.Time) time.Time {
	next := p.after(was)
	if next.Before(now) {
		next = p.after(now.Round(time.Second))
	}
	return next
}
