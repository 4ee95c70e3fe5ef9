package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

const nodeServiceFolder = "nodeservice"

// An orderSite is the running processes of an orderRow, with a publisher and a subscriber.
type orderSite struct {
	row     orderRow
	servers *deployment
	orders  *rawConn
	results *frameReader
}

// programOf returns the row's server, with its transform.
func (b orderBench) programOf(ctx context.Context, row orderRow) (p program, err error) {
	p = b.measured
	switch row.host {
	case besideService:
		if b.nats != "" {
			return existing(natsName, b.nats)
		}
		return buildNats(ctx, b.dir)
	case onBaseline:
		p.path = b.baseline
	case onCompiled:
		p = b.reference
	case withProcess:
		row.transform = byReferenceProcess(b.reference, "go_mask")
	}
	p.startTimeout = scaleTimeout // a module in Go is compiled first
	p.more, err = row.transform.transforms(ctx, b.dir)
	return p, err
}

func (b orderBench) open(ctx context.Context, row orderRow) (*orderSite, error) {
	p, err := b.programOf(ctx, row)
	if err != nil {
		return nil, err
	}
	p.more = append(p.more, "ping_interval: \"24h\"\n"...) // the publisher does not read
	d, err := deploy(ctx, nil, 1, p, b.dir)
	if err != nil {
		return nil, err
	}
	d.withPlugins = row.host == withProcess
	s := &orderSite{row: row, servers: d}
	err = s.connect(ctx)
	if err == nil && row.host == besideService && b.timing.warmup > 0 {
		err = s.warmService()
	}
	if err != nil {
		defer s.close()
		return nil, fmt.Errorf("%w\n%s", err, d.logTail())
	}
	return s, nil
}

// connect connects the publisher, the subscriber, and the service if the row has one.
func (s *orderSite) connect(ctx context.Context) error {
	addr := s.servers.servers[0].addr.as(mapperUser)
	publisher, err := dialRaw(addr)
	if err != nil {
		return err
	}
	s.orders = &publisher
	subject := transformed
	if s.row.host == besideService {
		subject = renamed
	}
	subscriber, err := listen(addr, subscription{subjects: []string{subject}, sid: 1})
	if err != nil {
		return err
	}
	s.results = newFrameReader(subscriber.conn)
	if s.row.host != besideService {
		return nil
	}
	return s.startService(ctx, addr)
}

// startService makes the Node.js service one of the servers, so that its CPU time counts, and waits until it is ready.
func (s *orderSite) startService(ctx context.Context, addr address) error {
	if err := installNodeClient(ctx); err != nil {
		return err
	}
	script := filepath.Join(nodeServiceFolder, "service.js")
	service := &server{
		name: nodeServiceFolder,
		argv: []string{"node", script, s.row.job, addr.String(), addr.login(), benchPassword, transformed, renamed},
		log:  filepath.Join(s.servers.dir, "service-"+s.row.job+".log"),
	}
	if err := service.spawn(ctx); err != nil {
		return err
	}
	s.servers.servers = append(s.servers.servers, service)
	defer s.interruptAfter(time.Minute).Stop()
	_, err := s.results.next()
	return err
}

// warmService gives Node.js enough calls to optimize the service, which takes several times the CPU time until then.
func (s *orderSite) warmService() error {
	defer s.interruptAfter(5 * time.Minute).Stop()
	for _, step := range []struct{ burst, times int }{{1024, 50}, {1, 10_000}, {1024, 50}} {
		for range step.times {
			if _, _, err := s.send(orderLoad{items: 2, burst: step.burst}, 0); err != nil {
				return err
			}
		}
	}
	return nil
}

func installNodeClient(ctx context.Context) error {
	if _, err := os.Stat(filepath.Join(nodeServiceFolder, "node_modules", "@nats-io")); err == nil {
		return nil
	}
	install := exec.CommandContext(ctx, "npm", "install", "--no-audit", "--no-fund", "--no-package-lock")
	install.Dir = nodeServiceFolder
	if output, err := install.CombinedOutput(); err != nil {
		return fmt.Errorf("npm install (-skip Node.js leaves the service out): %w\n%s", err, output)
	}
	return nil
}

// interruptAfter ends the wait for a message that does not come.
func (s *orderSite) interruptAfter(limit time.Duration) *time.Timer {
	return time.AfterFunc(limit, func() {
		s.orders.shutdown()
		s.results.conn.shutdown()
	})
}

func (s *orderSite) close() {
	if s.orders != nil {
		s.orders.close()
	}
	if s.results != nil {
		s.results.conn.close()
	}
	s.servers.stop()
}

// measure returns the CPU microseconds of all servers for each order.
func (s *orderSite) measure(load orderLoad, t timing) (float64, error) {
	defer s.interruptAfter(t.warmup + t.window + time.Minute).Stop()
	if _, _, err := s.send(load, t.warmup); err != nil {
		return 0, err
	}
	before, err := s.servers.cpuTime()
	if err != nil {
		return 0, err
	}
	orders, last, err := s.send(load, t.window)
	if err != nil {
		return 0, err
	}
	after, err := s.servers.cpuTime()
	cost := float64(after-before) / float64(time.Microsecond) / float64(orders)
	return cost, errors.Join(err, load.check(s.row.job, last.payload))
}

// send sends at least one burst, and waits for the results of each. nats-server would drop a service that fell behind.
func (s *orderSite) send(load orderLoad, duration time.Duration) (orders int, last frame, err error) {
	burst := bytes.Repeat(appendPub(nil, transformed, "", load.order()), load.burst)
	for began := time.Now(); err == nil && (orders == 0 || time.Since(began) < duration); orders += load.burst {
		err = s.orders.write(burst)
		for i := 0; i < load.burst && err == nil; i++ {
			last, err = s.results.next()
		}
	}
	return orders, last, err
}
