package node

import (
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/module/wiring"
)

// longWait is the wait for a decision from which doctor reports it.
const longWait = 10 * time.Second

var (
	questionsAsked = prometheus.NewDesc("gnatsd_authorize_questions_total",
		"Questions about subjects that an entry of auth was asked, including re-checks.",
		[]string{"server_id", "entry"}, nil)
	questionsFailed = prometheus.NewDesc("gnatsd_authorize_failures_total",
		"Questions about subjects that have failed or timed out at an entry of auth.",
		[]string{"server_id", "entry"}, nil)
	connectionsWaiting = prometheus.NewDesc("gnatsd_authorize_waiting_connections",
		"Connections that wait for a decision on a subject.", []string{"server_id"}, nil)
)

// collectQuestions sends the metrics of decisions on subjects, if an entry can make those.
func (p pluginControl) collectQuestions(to chan<- prometheus.Metric) {
	id, authorizes := p.broker.ID(), false
	p.auth.QuestionCounts(func(entry string, asked, failed uint64) {
		authorizes = true
		entry = strings.ToValidUTF8(entry, "\ufffd")
		to <- prometheus.MustNewConstMetric(questionsAsked, prometheus.CounterValue, float64(asked), id, entry)
		to <- prometheus.MustNewConstMetric(questionsFailed, prometheus.CounterValue, float64(failed), id, entry)
	})
	if authorizes {
		waiting := float64(len(p.broker.Sessions().DecisionWaits()))
		to <- prometheus.MustNewConstMetric(connectionsWaiting, prometheus.GaugeValue, waiting, id)
	}
}

// waitConditions reports connections that have waited long for a decision. The entry may answer all other questions.
func (p pluginControl) waitConditions() []wiring.PluginCondition {
	var longest session.DecisionWait
	count := 0
	for _, w := range p.broker.Sessions().DecisionWaits() {
		if w.Duration >= longWait {
			count++
		}
		if w.Duration > longest.Duration {
			longest = w
		}
	}
	if count == 0 {
		return nil
	}
	summary := fmt.Sprintf("connections that wait for a decision: %d; the longest has waited %v to %s %.256q "+
		"in account %q", count, longest.Duration.Round(time.Second), longest.Action, longest.Subject, longest.Account)
	c := diagnosis.Wait("an authorizer", summary, "Check the backend for that subject, with `trellis auth test`. "+
		"/connz shows authorize_wait for each connection that waits.")
	return []wiring.PluginCondition{{Name: "authorize", Condition: c}}
}
