package node

import (
	"fmt"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/monitor"
)

// page is a path that a module serves on the monitoring port.
type page struct {
	module, path string
	handler      http.Handler
}

// pagePath matches the paths that modules may serve. It excludes the wildcards of http.ServeMux.
var pagePath = regexp.MustCompile(`^(/[\w-][\w.-]*)+/?$`)

// handler returns the monitor's pages together with those of the modules.
func (m monitoring) handler(basePath string) (http.Handler, error) {
	base := strings.TrimSuffix(path.Clean("/"+basePath), "/")
	standard := m.monitor.Handler(basePath)
	mux := http.NewServeMux()
	mux.Handle("/", standard)
	pages := m.pages
	for _, name := range []string{"console", "streaming"} {
		if m.config.Modules.Lacks(name) {
			missing := page{module: name, path: "/" + name + "/", handler: missingHandler(name, http.StatusNotFound)}
			pages = append(slices.Clip(pages), missing)
		}
	}
	taken := make(map[string]bool)
	for _, p := range pages {
		switch {
		case !pagePath.MatchString(p.path):
			return nil, fmt.Errorf("module %q serves the invalid path %q", p.module, p.path)
		case taken[p.path] || hides(standard, base+p.path):
			return nil, fmt.Errorf("module %q serves the path %q, which is taken", p.module, p.path)
		}
		taken[p.path] = true
		mux.Handle(base+p.path, http.StripPrefix(base, p.handler))
	}
	return mux, nil
}

// hides reports whether a module's page would take the place of one of the monitor's.
func hides(standard http.Handler, pagePath string) bool {
	mux, isMux := standard.(*http.ServeMux)
	if !isMux {
		return false
	}
	_, pattern := mux.Handler(&http.Request{Method: http.MethodGet, URL: &url.URL{Path: pagePath}})
	return pattern != ""
}

// moduleHealth returns the failures that modules report, and those of their components that a reload could not start.
func (n *Node) moduleHealth() (failures []monitor.HealthError) {
	for _, c := range n.components {
		var err error
		running, failure := c.running.Load(), c.startFailure.Load()
		switch {
		case running && c.Health != nil:
			err = c.Health()
		case !running && failure != nil && c.module != "" && c.enabled(n.Options()):
			err = *failure
		}
		if err != nil {
			text := fmt.Sprintf("module %s: %v", c.module, err)
			failures = append(failures, monitor.HealthError{Type: monitor.HealthModule, Error: text})
		}
	}
	return failures
}

// moduleMetrics is the prometheus.Collector of the modules' metrics.
type moduleMetrics struct {
	*Node
	warned sync.Map // the names of invalid metrics
}

// Describe implements prometheus.Collector. It describes nothing, which makes the collector unchecked.
func (*moduleMetrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m *moduleMetrics) Collect(to chan<- prometheus.Metric) {
	for _, c := range m.components {
		if c.Metrics == nil || !c.running.Load() {
			continue
		}
		for _, metric := range c.Metrics() {
			name := prometheus.BuildFQName("gnatsd", c.module, metric.Name)
			series, err := m.series(name, metric)
			if err == nil {
				to <- series
				continue
			}
			_, warned := m.warned.LoadOrStore(name, true)
			if !warned {
				m.log.Warnf("Module %s has an invalid metric: %v", c.module, err)
			}
		}
	}
}

func (m *moduleMetrics) series(name string, metric module.Metric) (prometheus.Metric, error) {
	labels := make(prometheus.Labels)
	for key, value := range metric.Labels {
		labels[key] = strings.ToValidUTF8(value, "\ufffd")
	}
	labels["server_id"] = m.broker.ID()
	kind := prometheus.GaugeValue
	if metric.Counter {
		kind = prometheus.CounterValue
	}
	return prometheus.NewConstMetric(prometheus.NewDesc(name, metric.Help, nil, labels), kind, metric.Value)
}
