package monitor

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

type transferSample struct {
	*transferRow
	now time.Time
}

var transferMetrics = []metric[transferSample]{
	{"stalled", "1 if the transfer needs attention.", gauge, transferSample.stalledValue},
	{"backlog_messages", "Messages that wait to be copied.", gauge,
		func(t transferSample) float64 { return float64(t.Backlog) }},
	{"waiting_seconds", "How long work has waited without progress.", gauge,
		func(t transferSample) float64 { return t.Waited(t.now).Seconds() }},
	{"missed_total", "Messages that limits have removed before they were copied.", counter,
		func(t transferSample) float64 { return float64(t.Missed) }},
}

// transferCollector collects the metrics of up to metrics_limit transfers. Those that an alert needs go first.
type transferCollector struct{ metrics []described[transferSample] }

func newTransferCollector() transferCollector {
	return transferCollector{describe("transferz", transferMetrics, "kind", "account", "stream_name", "name")}
}

func (c transferCollector) collect(to chan<- prometheus.Metric, m *Monitor, id string) {
	rows := m.transferRows()
	slices.SortStableFunc(rows, func(a, b transferRow) int { return worstFirst(&a, &b) })
	options, _ := m.source.Options()
	now := m.source.Now()
	for i := range min(int64(len(rows)), options.Monitoring.MetricsLimit) {
		t := &rows[i]
		collect(to, c.metrics, transferSample{t, now}, id, t.Kind, t.Account, t.Stream, t.Name)
	}
}
