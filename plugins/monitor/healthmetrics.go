package monitor

import "github.com/prometheus/client_golang/prometheus"

// healthCheck is one variant of /healthz, with its two metrics.
type healthCheck struct {
	options       HealthzOptions
	failed, value count
}

func newHealthChecks() (checks []healthCheck) {
	for endpoint, options := range map[string]HealthzOptions{
		"healthz": {}, "healthz_js_enabled_only": {JSEnabledOnly: true}, "healthz_js_server_only": {JSServerOnly: true},
	} {
		checks = append(checks, healthCheck{
			options: options,
			failed: newCount(endpoint, "status", "0 if the server is healthy, 1 otherwise; the label gives the error.",
				gauge, "value"),
			value: newCount(endpoint, "status_value",
				"1 if the server is healthy, 0 otherwise; the label gives the status.", gauge, "value"),
		})
	}
	return checks
}

func (c *healthCheck) collect(to chan<- prometheus.Metric, m *Monitor, id string) {
	h := m.Healthz(c.options)
	if h.Status == "ok" {
		c.failed.collect(to, 0, id, h.Status)
		c.value.collect(to, 1, id, h.Status)
		return
	}
	c.failed.collect(to, 1, id, h.Error)
	c.value.collect(to, 0, id, h.Status)
}
