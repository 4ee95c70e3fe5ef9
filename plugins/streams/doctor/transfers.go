package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/transfer"
	"github.com/trellismq/trellis/internal/base/trend"
)

// maxTransfers is how many stalls, and how many notes of missed messages, a report has. It must fit into a message.
const maxTransfers = 100

var stallAdvice = map[transfer.Kind]string{
	transfer.Source:     "Check the upstream, the way to it, and the limits of this stream.",
	transfer.Mirror:     "Check the upstream, the way to it, and the limits of this stream.",
	transfer.Forward:    "Check the stream that stores the forwarded subjects, and the way to it.",
	transfer.DeadLetter: "Check the stream that stores the dead-letter subject, and the way to it.",
	transfer.Webhook:    "Check the receiver.",
}

// These are the thresholds of deploy/prometheus/alerts.yml.
const (
	maxMirrorLag = 10_000
	missedWindow = 15 * time.Minute
)

// TransferTrends is what a server remembers of its transfers, by their titles. The zero value is ready.
type TransferTrends struct {
	missed     trend.Counters[string]
	mirrorLags trend.Levels[string]
}

func (t *TransferTrends) observe(all []transfer.Status, now time.Time) {
	missed, lags := make(map[string]uint64), make(map[string]uint64)
	for _, s := range all {
		if s.Missed > 0 {
			missed[transfer.Title(s)] += s.Missed
		}
		if s.Kind == transfer.Mirror && s.Backlog > maxMirrorLag {
			lags[transfer.Title(s)] = s.Backlog
		}
	}
	t.missed.Observe(now, missed)
	t.mirrorLags.Observe(now, lags)
}

// AddTransfers adds the transfers that have stalled, unless their module has explained that already, and the mirrors
// that lag. Recently missed messages are a warning. Older ones are a note, because nothing brings them back.
func (r *Report) AddTransfers(all []transfer.Status, trends *TransferTrends, now time.Time) {
	trends.observe(all, now)
	var stalls, notes, lags []Finding
	for _, s := range all {
		name := transfer.Title(s)
		explains := func(f Finding) bool { return f.Name == name && f.State != diagnosis.Serving }
		if s.StalledAt(now) && !slices.ContainsFunc(r.Findings, explains) {
			stalls = append(stalls, Finding{Name: name, Server: r.Server, Condition: stalled(s, now)})
		}
		if !s.StalledAt(now) && trends.mirrorLags.Lasted(name) >= LagPatience {
			lags = append(lags, Finding{Name: name, Server: r.Server, Condition: diagnosis.Warn(
				fmt.Sprintf("lacks %d messages of its upstream", s.Backlog),
				"If the mirror is new, wait for it. Otherwise check the bandwidth to the upstream, and its store.")})
		}
		if s.Missed > 0 {
			notes = append(notes, Finding{Name: name, Server: r.Server,
				State:   diagnosis.Serving,
				Warning: trends.missed.Increase(name, missedWindow) > 0,
				Summary: fmt.Sprintf("has missed %d messages, which were removed before they were copied", s.Missed),
				Advice:  "Raise the limits of the stream that it reads, or give that stream `discard: new`."})
		}
	}
	r.Findings = slices.Concat(r.Findings, shorten(stalls, "are stalled"), shorten(notes, "have missed messages"))
	r.AddWarnings(lags)
}

func stalled(s transfer.Status, now time.Time) diagnosis.Condition {
	summary := fmt.Sprintf("is stalled for %v, with a backlog of %d", s.Waited(now).Round(time.Second), s.Backlog)
	if s.LastError != "" {
		summary += ": " + s.LastError
	}
	return diagnosis.Wait("", summary, stallAdvice[s.Kind])
}

// shorten replaces the findings beyond maxTransfers with their number.
func shorten(findings []Finding, predicate string) []Finding {
	if len(findings) <= maxTransfers {
		return findings
	}
	rest := findings[maxTransfers]
	rest.Name = "transfers"
	rest.Summary = fmt.Sprintf("has %d more that %s", len(findings)-maxTransfers, predicate)
	rest.Advice = "The monitoring page /transferz lists all of them."
	return append(findings[:maxTransfers], rest)
}
