package node

import (
	"context"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/trellismq/trellis/internal/base/diagnosis"
)

// probeTimeout is how long a scrape waits for a store.
const probeTimeout = 2 * time.Second

var dependencyUp = prometheus.NewDesc("gnatsd_dependency_up",
	"0 while trellis doctor fails for an authenticator, transform, store or webhook; absent while its state is "+
		"unknown; 1 otherwise.",
	[]string{"server_id", "dependency"}, nil)

// dependencyMetric is the prometheus.Collector of the conditions of dependencies, and of the questions to them.
type dependencyMetric struct{ plugins pluginControl }

// Describe implements prometheus.Collector.
func (dependencyMetric) Describe(to chan<- *prometheus.Desc) {
	to <- dependencyUp
	to <- questionsAsked
	to <- questionsFailed
	to <- connectionsWaiting
}

// Collect implements prometheus.Collector.
func (m dependencyMetric) Collect(to chan<- prometheus.Metric) {
	if !m.plugins.serving.Load() {
		return
	}
	m.plugins.collectQuestions(to)
	ctx, cancel := context.WithTimeout(m.plugins.ctx, probeTimeout)
	defer cancel()
	for name, d := range m.plugins.dependencies(ctx) {
		if d.isUnknown {
			continue
		}
		up := 1.0
		if d.State == diagnosis.Waiting {
			up = 0
		}
		label := strings.ToValidUTF8(name, "\ufffd")
		to <- prometheus.MustNewConstMetric(dependencyUp, prometheus.GaugeValue, up, m.plugins.broker.ID(), label)
	}
}
