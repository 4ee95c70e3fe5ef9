package main

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"time"
)

const (
	httpClients     = 16
	httpSubject     = "bench.http"
	httpPayloadSize = 128
	httpProxyName   = "httpproxy"
)

func httpScenarios() []scenario {
	return []scenario{{name: "http publish, 16 clients", counts: delivered, rawOnly: true, http: true}}
}

// An httpFront takes the HTTP requests of one measurement: the module httpapi in Trellis, or a proxy for nats-server.
type httpFront struct {
	addr  netip.AddrPort
	proxy string // the binary; empty for Trellis
}

// prepareHTTPFront adds the module to the configuration of Trellis, or builds the proxy.
func prepareHTTPFront(ctx context.Context, p *program, dir string) (httpFront, error) {
	addr, err := freeAddress()
	if err != nil {
		return httpFront{}, err
	}
	if p.name == trellisName {
		p.more = fmt.Appendf(nil, "modules { httpapi { listen: %q } }\n", addr)
		return httpFront{addr: addr}, nil
	}
	f := httpFront{addr: addr, proxy: filepath.Join(dir, httpProxyName)}
	if _, err := os.Stat(f.proxy); err == nil {
		return f, nil
	}
	_, err = goTool(ctx, ".", "build", "-o", f.proxy, "./"+httpProxyName)
	return f, err
}

// start starts the proxy if one is needed, a subscriber and the clients.
func (f httpFront) start(ctx context.Context, d *deployment, l *load, g generator) error {
	if f.proxy != "" {
		if err := f.startProxy(ctx, d, l.addr); err != nil {
			return err
		}
	}
	if err := l.addCounted(g.receive(l.addr, subscription{subjects: []string{httpSubject}, sid: 1})); err != nil {
		return err
	}
	for range httpClients {
		conn, err := f.dial(ctx)
		if err != nil {
			return fmt.Errorf("%w\n%s", err, d.logTail())
		}
		request := publishRequest(f.addr, l.addr, httpSubject)
		if err := l.add(startPoster(conn, request, l.latency.recorder()), nil); err != nil {
			return err
		}
	}
	return nil
}

// startProxy makes the proxy one of the deployment's servers, so that its CPU time and memory count.
func (f httpFront) startProxy(ctx context.Context, d *deployment, target address) error {
	url := fmt.Sprintf("nats://%s:%s@%v", target.login(), benchPassword, target.AddrPort)
	proxy := &server{
		name: httpProxyName,
		argv: []string{f.proxy, f.addr.String(), url},
		log:  fmt.Sprintf("%s-%d.log", f.proxy, f.addr.Port()),
	}
	if err := proxy.spawn(ctx); err != nil {
		return err
	}
	d.servers = append(d.servers, proxy)
	return nil
}

// dial connects to the front, and waits for it to listen.
func (f httpFront) dial(ctx context.Context) (net.Conn, error) {
	for began := time.Now(); ; {
		conn, err := net.Dial("tcp", f.addr.String())
		if err == nil || time.Since(began) > readyWithin {
			return conn, err
		}
		if err := pause(ctx, 5*time.Millisecond); err != nil {
			return nil, err
		}
	}
}
