package monitor

import (
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/panics"
)

// namespace is the prefix of metric names. Dashboards expect this one, which prometheus-nats-exporter took from
// nats-server's original name.
const namespace = "gnatsd"

// metric is one value of a document D.
type metric[D any] struct {
	name  string // follows the namespace and the endpoint's name
	help  string
	kind  prometheus.ValueType
	value func(D) float64
}

// described is a metric with its Prometheus descriptor.
type described[D any] struct {
	metric[D]
	desc *prometheus.Desc
}

func describe[D any](endpoint string, metrics []metric[D], labels ...string) []described[D] {
	return describeIn(namespace, endpoint, metrics, labels)
}

// describeIn names metrics namespace_subsystem_name. Their first label is server_id.
func describeIn[D any](namespace, subsystem string, metrics []metric[D], labels []string) []described[D] {
	all := make([]described[D], len(metrics))
	for i, m := range metrics {
		name := prometheus.BuildFQName(namespace, subsystem, m.name)
		all[i] = described[D]{m, prometheus.NewDesc(name, m.help, append([]string{"server_id"}, labels...), nil)}
	}
	return all
}

// collect sends the metrics of a document. Label values come from users and must be made valid UTF-8.
func collect[D any](to chan<- prometheus.Metric, metrics []described[D], document D, labels ...string) {
	labels = slices.Clone(labels)
	for i, label := range labels {
		labels[i] = strings.ToValidUTF8(label, "\ufffd")
	}
	for _, m := range metrics {
		to <- prometheus.MustNewConstMetric(m.desc, m.kind, m.value(document), labels...)
	}
}

// collector turns a monitor's documents into metrics at each scrape.
type collector struct {
	monitor   *Monitor
	server    []described[*Varz]
	fields    varzFieldCollector
	conns     []described[*connSums]
	interest  []described[*Subsz]
	routes    []described[*Routez]
	peers     []described[[]RouteInfo]
	versions  []described[PluginMismatch]
	gateways  []described[*gatewayTraffic]
	leafs     []described[*Leafz]
	accounts  []described[*AccountStat]
	stores    []described[*Store]
	objects   []described[*StoreObjects]
	index     []described[*IndexCache]
	changes   []described[*Transform]
	verdicts  *prometheus.Desc
	plugins   []described[*Plugin]
	figure    *prometheus.Desc // a plugin's custom counter
	logins    []described[*Authenticator]
	health    []healthCheck
	accountz  []described[*accountSample]
	budgets   []described[*AccountBudget]
	memory    []described[*budget.Server]
	pools     []described[poolUsage]
	drops     []described[int64]
	panics    []described[int64]
	clients   []described[*ConnInfo]
	outbound  []described[RemoteGateway]
	inbound   []described[RemoteGateway]
	streams   *streamCollector
	transfers transferCollector
	leafConns leafCollector
	protocols protocolCollector
	denials   denialCollector
}

func newCollector(m *Monitor) *collector {
	return &collector{
		monitor:   m,
		streams:   newStreamCollector(m),
		transfers: newTransferCollector(),
		server:    describe("varz", varzMetrics),
		fields:    newVarzFieldCollector(),
		conns:     describe("connz", connzMetrics),
		interest:  describe("subsz", subszMetrics),
		routes:    describe("routez", routezMetrics),
		peers:     describe("routez_peer", peerMetrics, "remote_name"),
		versions:  describe("pluginz", mismatchMetrics, "plugin"),
		gateways:  describe("gatewayz_peer", gatewayMetrics, "remote_gateway_name"),
		leafs:     describe("leafz", leafzMetrics),
		accounts:  describe("accstatz", accstatzMetrics, "account", "account_id", "account_name"),
		stores:    describe("storez", storeMetrics, "store", "driver", "class"),
		objects:   describe("storez_objects", objectMetrics, "store"),
		index:     describe("storez_index_cache", indexCacheMetrics),
		changes:   describe("transformz", transformMetrics, "transform", "driver"),
		plugins:   describe("pluginz", pluginMetrics, "plugin", "driver", "runtime"),
		logins:    describe("authenticatorz", authenticatorMetrics, "authenticator", "driver"),
		health:    newHealthChecks(),
		accountz:  describe("accountz", accountzMetrics, "account_id", "account_name"),
		budgets:   describe("budget", budgetMetrics, "account"),
		memory:    describe("memory", memoryMetrics),
		pools:     describe("memory_pool", poolMetrics, "pool"),
		drops:     describe("dropped", dropMetrics, "cause"),
		panics:    describe("recovered", panicMetrics),
		clients:   describe("connz", clientMetrics(), clientLabels...),
		outbound:  describe("gatewayz_outbound_gateway", gatewayConnMetrics, gatewayConnLabels...),
		inbound:   describe("gatewayz_inbound_gateway", gatewayConnMetrics, gatewayConnLabels...),
		leafConns: newLeafCollector(),
		protocols: newProtocolCollector(),
		denials:   newDenialCollector(),
		verdicts: prometheus.NewDesc(prometheus.BuildFQName(namespace, "transformz", "verdicts"),
			"Messages by the transform's verdict.", []string{"server_id", "transform", "driver", "verdict"}, nil),
		figure: prometheus.NewDesc(prometheus.BuildFQName(namespace, "pluginz", "figure"),
			"Counters defined by the plugin, named by the label figure.",
			[]string{"server_id", "plugin", "driver", "runtime", "figure"}, nil),
	}
}

// Describe implements prometheus.Collector. It describes nothing, because the series depend on the accounts.
func (c *collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *collector) Collect(to chan<- prometheus.Metric) {
	v := c.monitor.Varz()
	id := v.ServerID
	collect(to, c.server, v, id)
	c.fields.collect(to, *v)
	collectText(to, "subsz", "server_id", id, id)
	collectText(to, "routez", "server_id", id, id)
	collectText(to, "routez", "server_name", v.ServerName, id)
	options, _ := c.monitor.source.Options()
	c.collectAccountz(to, options.Monitoring.MetricsLimit, id)
	c.collectBudgets(to, options.Monitoring.MetricsLimit, id)
	c.collectMemory(to, id)
	c.collectDrops(to, id)
	c.denials.total.collect(to, uint64(c.monitor.source.Broker.Sessions().Denied()), id)
	collect(to, c.panics, panics.Total(), id)
	c.collectClients(to, options.Monitoring.MetricsConnections, id)
	c.collectGatewayConns(to)
	collect(to, c.conns, c.monitor.connSums(), id)
	subs, _ := c.monitor.Subsz(SubszOptions{}) // valid options
	collect(to, c.interest, subs, id)
	c.collectGateways(to, id)
	routez := c.monitor.Routez()
	collect(to, c.routes, routez, id)
	for _, routes := range routesByServer(routez.Routes) {
		collect(to, c.peers, routes, id, routes[0].RemoteName)
	}
	leafz := c.monitor.Leafz()
	collect(to, c.leafs, leafz, id)
	c.leafConns.collect(to, leafz)
	c.protocols.collect(to, &c.monitor.source, leafz)
	for _, a := range c.monitor.Accstatz(AccstatzOptions{Unused: true}).Accounts {
		collect(to, c.accounts, &a, id, a.Account, a.Account, a.Name)
	}
	for _, s := range c.monitor.source.stores() {
		collect(to, c.stores, &s, id, s.Name, s.Driver, s.Class)
		if s.Objects != nil {
			collect(to, c.objects, s.Objects, id, s.Name)
		}
	}
	if cache := c.monitor.source.indexCache(); cache != nil {
		collect(to, c.index, cache, id)
	}
	for _, t := range c.monitor.source.transforms() {
		collect(to, c.changes, &t, id, t.Name, t.Driver)
		for verdict, count := range t.Verdicts.byName() {
			to <- prometheus.MustNewConstMetric(c.verdicts, prometheus.CounterValue, float64(count),
				id, t.Name, t.Driver, verdict)
		}
	}
	plugins := c.monitor.source.plugins()
	for _, m := range c.monitor.source.pluginMismatches(plugins) {
		collect(to, c.versions, m, id, m.Name)
	}
	for _, p := range plugins {
		collect(to, c.plugins, &p, id, p.Name, p.Driver, p.Runtime)
		for name, count := range p.Figures {
			to <- prometheus.MustNewConstMetric(c.figure, prometheus.CounterValue, float64(count), id, p.Name, p.Driver,
				p.Runtime, name)
		}
	}
	for _, a := range c.monitor.source.authenticators() {
		collect(to, c.logins, &a, id, a.Name, a.Driver)
	}
	c.streams.collect(to, id, v.ServerName)
	c.transfers.collect(to, c.monitor, id)
	for _, check := range c.health {
		check.collect(to, c.monitor, id)
	}
}

// AddCollector adds series to /metrics. It must be called before the monitor serves.
func (m *Monitor) AddCollector(c prometheus.Collector) { m.extra = append(m.extra, c) }

// metrics serves /metrics, including the metrics of the Go runtime and the process.
func (m *Monitor) metrics() http.Handler {
	handler := sync.OnceValue(m.newMetricsHandler) // the registry is built at the first scrape
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handler().ServeHTTP(w, r) })
}

func (m *Monitor) newMetricsHandler() http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(
		newCollector(m), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	registry.MustRegister(newStreamingCollector(m))
	registry.MustRegister(m.extra...)
	// One bad series, such as a duplicate, must not cost the whole page.
	options := promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError}
	return promhttp.HandlerFor(prefixed{registry, m}, options)
}

// prefixed applies the option metrics_prefix, which a reload may change.
type prefixed struct {
	registry *prometheus.Registry
	monitor  *Monitor
}

// Gather implements prometheus.Gatherer.
func (p prefixed) Gather() ([]*dto.MetricFamily, error) {
	families, err := p.registry.Gather()
	options, _ := p.monitor.source.Options()
	prefix := options.Monitoring.MetricsPrefix
	if prefix == "" {
		return families, err
	}
	for _, family := range families {
		first, rest, _ := strings.Cut(family.GetName(), "_")
		if first == namespace || first == streamNamespace || first == streamingNamespace {
			family.Name = new(prefix + "_" + rest)
		}
	}
	return families, err
}

var panicMetrics = []metric[int64]{
	{"panics_total", "Panics in this process that have failed one request or one call of a driver.", counter,
		func(n int64) float64 { return float64(n) }},
}
