package config

import (
	"strings"

	"github.com/trellismq/trellis/sdk/option"
)

// Monitoring says where the server can be watched over HTTP.
type Monitoring struct {
	// Host is where monitoring listens, empty for the clients' host.
	Host string
	// Port and TLSPort of HTTP and HTTPS monitoring: 0 is off, -1 any free port.
	Port    int64
	TLSPort int64
	// BasePath is the path under which the pages are served, as written.
	BasePath string
	// MetricsLimit is how many JetStream accounts, streams, consumers and sources each have series in /metrics.
	MetricsLimit int64
	// MetricsConnections is how many client connections have series of their own in /metrics.
	MetricsConnections int64
	// MetricsPrefix replaces the first word of metric names, unless it is empty.
	MetricsPrefix string

	// ProfilePort of the profiler over HTTP: 0 is off, -1 any free port.
	ProfilePort      int64
	ProfileBlockRate int64
}

var monitoringRows = option.Within(func(o *Options) *Monitoring { return &o.Monitoring },
	option.Through(option.Listen("http").
		Refused("HTTPHost").
		Feature(FeatureMonitoring).
		Doc("Address of HTTP monitoring."),
		func(m *Monitoring, a option.Address) { m.Host, m.Port = a.Host, a.Port }),
	option.Through(option.Listen("https").
		Refused("HTTPHost").
		Feature(FeatureMonitoring).
		Doc("Address of HTTPS monitoring, with the certificate of the tls block."),
		func(m *Monitoring, a option.Address) { m.Host, m.TLSPort = a.Host, a.Port }),
	option.Refuse("HTTPHost", func(m *Monitoring) *string { return &m.Host }),
	option.Into(option.Number("http_port").Alias("monitor_port").
		Refused("HTTPPort").Feature(FeatureMonitoring).
		Flag(groupServer, "port", "m", "http_port").
		Doc("HTTP monitoring port on the client host; -1 picks a free port."),
		func(m *Monitoring) *int64 { return &m.Port }),
	option.Into(option.Number("https_port").
		Refused("HTTPSPort").Feature(FeatureMonitoring).
		Flag(groupServer, "port", "ms", "https_port").
		Doc("HTTPS monitoring port on the client host; -1 picks a free port."),
		func(m *Monitoring) *int64 { return &m.TLSPort }),
	option.Into(option.Text("http_base_path").Fallback("/").
		Refused("HTTPBasePath").
		Doc("Base path of the monitoring endpoints."),
		func(m *Monitoring) *string { return &m.BasePath }),
	option.Into(option.Number("metrics_limit").Default(1000).
		Reloaded("Reloaded: metrics_limit = %v").
		Check(checkSeriesLimit).
		Doc("How many JetStream accounts, streams, consumers and sources each have series in /metrics; "+
			"0 leaves only the totals."),
		func(m *Monitoring) *int64 { return &m.MetricsLimit }),
	option.Into(option.Number("metrics_connections").Default(0).
		Reloaded("Reloaded: metrics_connections = %v").
		Check(checkSeriesLimit).
		Doc("How many client connections, oldest first, have series of their own in /metrics."),
		func(m *Monitoring) *int64 { return &m.MetricsConnections }),
	option.Into(option.Text("metrics_prefix").
		Reloaded("Reloaded: metrics_prefix = %v").
		Check(checkMetricsPrefix).
		Doc("Replaces gnatsd, jetstream and nss at the start of metric names, like the exporter's -prefix."),
		func(m *Monitoring) *string { return &m.MetricsPrefix }),
	option.Into(option.Number("prof_port").
		Refused("ProfPort").
		Flag(groupProfiling, "port", "profile").
		Doc("HTTP port of the Go profiler; -1 picks a free port."),
		func(m *Monitoring) *int64 { return &m.ProfilePort }),
	option.Into(option.Number("prof_block_rate").
		Reloaded("Reloaded: prof_block_rate = %v").
		Doc("Block profiling rate; values above 0 cost performance."),
		func(m *Monitoring) *int64 { return &m.ProfileBlockRate }),
)

func checkSeriesLimit(n *option.Node, limit int64) {
	if limit < 0 {
		n.Errorf("%s is %d, but must be 0 or more", n.Key, limit)
	}
}

func checkMetricsPrefix(n *option.Node, prefix string) {
	const digits = "0123456789"
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_" + digits
	if strings.Trim(prefix, allowed) != "" || strings.TrimLeft(prefix, digits) != prefix {
		n.Errorf("metrics_prefix is %q, but may have only letters, digits and _, and no digit first", prefix)
	}
}
