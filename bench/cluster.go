package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// joinSubscriptions is the interest that a joining server has to learn.
const joinSubscriptions = 100_000

// clusterScenarios are those with several servers. Their CPU and memory figures are sums over all servers.
func clusterScenarios() []scenario {
	return []scenario{
		{name: "cluster: 1:1 128 B", counts: delivered, topology: cluster(2), start: floodTo(128, "", 1)},
		{name: "cluster: 1:3 128 B", counts: delivered, topology: cluster(3), start: floodTo(128, "", 0, 1, 2)},
		{
			name: "cluster: queue group 1:3 128 B", counts: delivered, topology: cluster(3),
			start: floodTo(128, "workers", 0, 1, 2),
		},
		{name: "cluster: 1:1 16 KiB", counts: delivered, topology: cluster(2), start: floodTo(16<<10, "", 1)},
		{name: "cluster: request, 1 client", counts: replied, topology: cluster(2), start: requestAcross},
		{
			name: "cluster: join with 100,000 subscriptions", counts: "subscription", rawOnly: true, topology: cluster(2),
			joins: joinSubscriptions,
		},
	}
}

// floodTo floods the first server, with one receiver on each of the given servers.
func floodTo(size int, queue string, servers ...int) func(*load, generator) error {
	return func(l *load, g generator) error {
		subjects := flood{}.subjects(0)
		for _, i := range servers {
			if err := l.addCounted(g.receive(l.servers[i], subscription{subjects: subjects, queue: queue, sid: 1})); err != nil {
				return err
			}
		}
		if err := awaitInterest(l.servers); err != nil {
			return err
		}
		return l.add(g.publish(l.addr, publication{subjects: subjects, size: size}))
	}
}

// requestAcross sends one request at a time from the first server to a responder on the last.
func requestAcross(l *load, g generator) error {
	q := requests{subjects: []string{"bench.service"}, inbox: "_INBOX.00", size: 128, times: l.latency.recorder()}
	if err := l.add(g.respond(l.servers[len(l.servers)-1], q.subjects[0])); err != nil {
		return err
	}
	if err := awaitInterest(l.servers); err != nil {
		return err
	}
	return l.addCounted(g.request(l.addr, q))
}

// measureJoin makes n subscriptions on the first server, and starts the last server of the topology. It measures the
// CPU time of all servers, the new one's start included, until that server knows all subscriptions.
func measureJoin(ctx context.Context, d *deployment, n int) (_ sample, err error) {
	first, subjects := d.servers[0].addr, numbered("bench.join.%06d", n)
	receiver, err := rawSockets{}.receive(first, subscription{subjects: subjects, sid: 1})
	if err != nil {
		return noSample(), err
	}
	defer func() { err = errors.Join(err, receiver.stop()) }()
	const settle = 300 * time.Millisecond // for the garbage collection that the subscriptions caused
	if err := pause(ctx, settle); err != nil {
		return noSample(), err
	}
	before, err := d.cpuTime()
	if err != nil {
		return noSample(), err
	}
	if err := d.startNext(ctx); err != nil {
		return noSample(), err
	}
	// The first message shows that the initial interest is on its way, in any order. The probe follows all of it.
	joined := d.servers[len(d.servers)-1].addr
	if err = publishUntilReceived(joined, subjects[n-1], receiver); err == nil {
		err = probeInterest(joined, first)
	}
	if err != nil {
		return noSample(), fmt.Errorf("%w\n%s", err, d.logTail())
	}
	after, err := d.cpuTime()
	if err != nil {
		return noSample(), err
	}
	got := noSample()
	got.cpu = float64(after-before) / float64(time.Microsecond) / float64(n)
	got.resident, got.private, err = d.residentMemory()
	return got, err
}
