package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// A topology describes the servers of a scenario, with one member per server. Nil is a single server.
type topology []member

// A member returns the configuration that connects server i to the others, given the addresses of all.
type member func(i int, all []linkAddresses) string

// linkAddresses are the addresses on which one server may listen for other servers.
type linkAddresses struct {
	route, gateway, leaf netip.AddrPort
	advertised           netip.AddrPort // where other servers reach route: that address, or a proxy's
}

// cluster is a full mesh of n servers, each of which has a configured route to all others.
func cluster(n int) topology {
	return slices.Repeat(topology{func(i int, all []linkAddresses) string {
		var urls []string
		for j, other := range all[:n] {
			if j != i {
				urls = append(urls, fmt.Sprintf(`"nats://%v"`, other.advertised))
			}
		}
		return fmt.Sprintf("cluster { name: bench, listen: %q, advertise: %q, routes: [%s] }\n",
			all[i].route, all[i].advertised, strings.Join(urls, ", "))
	}}, n)
}

// A deployment is the running servers of a topology.
type deployment struct {
	topology topology
	program  program
	dir      string
	links    []linkAddresses
	servers  []*server // in the order of the topology

	withPlugins bool // the CPU time includes that of plugin processes
}

// deploy starts the first n servers of a topology, and waits until messages pass between all of them.
func deploy(ctx context.Context, t topology, n int, p program, dir string) (*deployment, error) {
	d, err := newDeployment(t, p, dir)
	if err != nil {
		return nil, err
	}
	return d, d.start(ctx, n)
}

// newDeployment chooses the addresses of a topology's links, and starts no server.
func newDeployment(t topology, p program, dir string) (*deployment, error) {
	d := &deployment{topology: t, program: p, dir: dir}
	free, err := freeAddresses(3 * len(t))
	if err != nil {
		return nil, err
	}
	for three := range slices.Chunk(free, 3) {
		d.links = append(d.links, linkAddresses{route: three[0], gateway: three[1], leaf: three[2], advertised: three[0]})
	}
	return d, nil
}

// start starts the first n servers, and waits until messages pass between all of them. After an error none runs.
func (d *deployment) start(ctx context.Context, n int) (err error) {
	for i := 0; i < n && err == nil; i++ {
		err = d.startNext(ctx)
	}
	for i := 0; i < n && err == nil && d.program.needsCluster; i++ {
		err = d.servers[i].awaitReady(ctx)
	}
	if err == nil {
		err = awaitInterest(d.addresses())
	}
	if err != nil {
		defer d.stop()
		return fmt.Errorf("%w\n%s", err, d.logTail())
	}
	return nil
}

// startNext starts the next server of the topology. It does not wait for its connections to the others.
func (d *deployment) startNext(ctx context.Context) error {
	p, i := d.program, len(d.servers)
	if d.topology != nil {
		p.more = fmt.Appendf(slices.Clone(p.more), "\nserver_name: s%d\n%s", i, d.topology[i](i, d.links))
	}
	s, err := startServer(ctx, p, d.dir, slices.Clip(p.wrap)...)
	if err == nil {
		d.servers = append(d.servers, s)
	}
	return err
}

func (d *deployment) stop() {
	for _, s := range d.servers {
		s.stop()
	}
}

// shutDown stops all servers cleanly and at once, so that none takes over from another. Their stores stay.
func (d *deployment) shutDown() {
	var ending sync.WaitGroup
	for _, s := range d.servers {
		ending.Go(func() { s.end(syscall.SIGTERM) })
	}
	ending.Wait()
}

// addresses returns the client addresses of the running servers.
func (d *deployment) addresses() (all []address) {
	for _, s := range d.servers {
		all = append(all, s.addr)
	}
	return all
}

// cpuTime returns the CPU time of all servers.
func (d *deployment) cpuTime() (sum time.Duration, err error) {
	for _, s := range d.servers {
		used, failure := cpuTime(s.pid)
		sum, err = sum+used, errors.Join(err, failure)
		if d.withPlugins {
			used, failure = childrenCPUTime(s.pid)
			sum, err = sum+used, errors.Join(err, failure)
		}
	}
	return sum, err
}

// residentMemory returns the resident memory of all servers, and its anonymous part, in bytes.
func (d *deployment) residentMemory() (all, anonymous float64, err error) {
	for _, s := range d.servers {
		a, b, failure := residentMemory(s.pid)
		all, anonymous, err = all+a, anonymous+b, errors.Join(err, failure)
	}
	return all, anonymous, err
}

// logTail returns the end of each server's log.
func (d *deployment) logTail() string {
	var tails []string
	for _, s := range d.servers {
		tails = append(tails, s.logTail())
	}
	return strings.Join(tails, "\n")
}
