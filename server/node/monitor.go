package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/internal/base/descriptors"
	"github.com/trellismq/trellis/internal/base/httpserver"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/monitor"
)

// monitoring owns the monitor, which collects data from all components, and its HTTP listener.
type monitoring struct{ *Node }

func monitorComponent(n *Node) module.Component {
	m := monitoring{n}
	return module.Component{
		Name: "monitor",
		Start: func(_ context.Context, o *config.Options) error {
			source := m.source()
			n.raftGroups = source.RaftGroups
			n.monitor = monitor.New(source)
			n.monitor.AddCollector(&moduleMetrics{Node: n})
			n.monitor.AddCollector(dependencyMetric{pluginControl{n}})
			n.monitor.AddCollector(grantMetric{pluginControl{n}})
			n.monitor.AddCollector(reloadMetric{n})
			n.monitor.AddHealthCheck(n.moduleHealth)
			n.monitor.SetTransfers(n.monitoredTransfers)
			module.Provide[wiring.ServerWarnings](n.host, (&warnings{Node: n, source: &source}).list)
			operators, err := ReadOperators(o)
			if err != nil {
				return err
			}
			m.setOperators(operators)
			if err := m.serveHTTP(o); err != nil {
				return fmt.Errorf("Can't start monitoring: %w", err)
			}
			return nil
		},
		Prepare: func(_ context.Context, _, next *config.Options) (config.Change, error) {
			operators, err := ReadOperators(next)
			if err != nil {
				return nil, err
			}
			return module.OnCommit(func() { m.setOperators(operators) }), nil
		},
		Stop:      m.stop,
		Endpoints: n.serverEndpoints,
	}
}

func (m monitoring) source() monitor.Source {
	source := monitor.Source{
		Broker: m.broker,
		Options: func() (*config.Options, time.Time) {
			loaded := m.current.Load()
			return loaded.options, loaded.at
		},
		Commit:      buildinfo.Current().Commit,
		CommandLine: m.config.CommandLine,
		Down:        m.listenersDown,
		Now:         m.clock.Now,
	}
	for _, c := range m.components {
		if c.Monitor != nil {
			c.Monitor(&source)
		}
	}
	return source
}

func (m monitoring) listenersDown() []string {
	var down []string
	for _, c := range m.components {
		if c.ListenersDown != nil && c.enabled(m.Options()) && !m.postponed(c) {
			down = append(down, c.ListenersDown()...)
		}
	}
	return down
}

// checkMonitoringPorts refuses monitoring ports that cannot be served.
func checkMonitoringPorts(o *config.Options) error {
	switch c := &o.Monitoring; {
	case c.Port != 0 && c.TLSPort != 0:
		return fmt.Errorf("can't specify both HTTP (%d) and HTTPs (%d) ports", c.Port, c.TLSPort)
	case c.TLSPort != 0 && o.Client.TLS == nil:
		return errors.New("TLS cert and key required for HTTPS")
	}
	return nil
}

// serveHTTP opens the HTTP or HTTPS listener, if one is configured.
func (m monitoring) serveHTTP(o *config.Options) error {
	if err := checkMonitoringPorts(o); err != nil {
		return err
	}
	c := &o.Monitoring
	port, scheme := c.Port, "http"
	var secure *tls.Config
	switch {
	case c.Port == 0 && c.TLSPort == 0:
		return nil
	case c.TLSPort != 0:
		port, scheme, secure = c.TLSPort, "https", m.certificates.Monitoring()
	}
	handler, err := m.handler(c.BasePath)
	if err != nil {
		return err
	}
	host := cmp.Or(c.Host, o.Client.Host)
	listener, err := m.network.Listen(m.ctx, "tcp", net.JoinHostPort(host, strconv.FormatInt(max(port, 0), 10)))
	if err != nil {
		return fmt.Errorf("can't listen to the monitor port: %w", err)
	}
	options := httpserver.Options{Name: "Monitoring", Handler: handler, TLS: secure, Errorf: m.log.Errorf}
	m.http = httpserver.Serve(m.descriptors.Guard(listener, descriptors.Monitoring, "monitoring"), options)
	bound := listener.Addr().(*net.TCPAddr)
	m.log.Noticef("Starting %s monitor on %s", scheme, net.JoinHostPort(host, strconv.Itoa(bound.Port)))
	return nil
}

func (m monitoring) stop(context.Context) {
	if m.http == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), wiring.DrainTimeout)
	defer cancel()
	m.http.Close(ctx)
}
