package monitor

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// prometheus-nats-exporter turns every number of /varz into a gauge named after its path, and so does this file for
// the fields that no table of metrics has.

// varzTexts are the keys of the texts that become metrics: a time as its Unix milliseconds, others in a label.
var varzTexts = []string{
	"server_id", "server_name", "version", "domain", "leader", "name", "start", "config_load_time",
}

// skippedVarzFields are those that the exporter leaves out, and those that nats-server does not have.
var skippedVarzFields = []string{
	"leaf", "cluster_tls_timeout", "cluster_cluster_port", "cluster_auth_timeout",
	"gateway_port", "gateway_auth_timeout", "gateway_tls_timeout", "gateway_connect_retries", "ssl_timeout",
}

type varzFieldCollector struct{ skipped map[string]bool }

func newVarzFieldCollector() varzFieldCollector {
	skipped := make(map[string]bool)
	for _, name := range skippedVarzFields {
		skipped[name] = true
	}
	for _, m := range varzMetrics {
		skipped[m.name] = true
	}
	for _, m := range jetStreamVarzMetrics {
		skipped["jetstream_"+m.name] = true
	}
	return varzFieldCollector{skipped}
}

func (c varzFieldCollector) collect(to chan<- prometheus.Metric, v Varz) {
	v.HTTPRequests = withUnrequestedPaths(v.HTTPRequests)
	var fields map[string]any
	encoded, err := json.Marshal(v)
	if err == nil {
		err = json.Unmarshal(encoded, &fields)
	}
	if err != nil {
		to <- prometheus.NewInvalidMetric(prometheus.NewInvalidDesc(err), err)
		return
	}
	c.collectObject(to, fields, nil, v.ServerID)
}

// withUnrequestedPaths adds the missing endpoints with a count of 0. They always have a series under the exporter,
// which requests them itself.
func withUnrequestedPaths(counts map[string]uint64) map[string]uint64 {
	all := map[string]uint64{"/": 0}
	for _, e := range endpoints {
		if e.counted != "" {
			all[e.counted] = 0
		}
	}
	maps.Copy(all, counts)
	return all
}

func (c varzFieldCollector) collectObject(to chan<- prometheus.Metric, fields map[string]any, at []string, id string) {
	isSeparator := func(r rune) bool { return r == '_' || r == '/' }
	for key, value := range fields {
		path := append(slices.Clip(at), key)
		name := strings.Join(strings.FieldsFunc(strings.Join(path, "_"), isSeparator), "_")
		if c.skipped[name] {
			continue
		}
		help := "The field " + strings.Join(path, ".") + " of /varz"
		switch value := value.(type) {
		case map[string]any:
			c.collectObject(to, value, path, id)
		case float64:
			collectNumber(to, "varz", name, help+".", value, id)
		case string:
			if !slices.Contains(varzTexts, key) {
				continue
			}
			if t, err := time.Parse(time.RFC3339Nano, value); err == nil {
				collectNumber(to, "varz", name, help+", in Unix milliseconds.", float64(t.UnixMilli()), id)
			} else {
				collectText(to, "varz", name, value, id)
			}
		}
	}
}

func collectNumber(to chan<- prometheus.Metric, endpoint, name, help string, value float64, id string) {
	m := gaugeOf(name, help, func(n float64) float64 { return n })
	collect(to, describe(endpoint, []metric[float64]{m}), value, id)
}

// collectText sends a series that has a text in its label.
func collectText(to chan<- prometheus.Metric, endpoint, name, text, id string) {
	newCount(endpoint, name, "Always 1; the value is in the label.", gauge, "value").collect(to, 1, id, text)
}
