package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"
)

// A sample is what one measurement gave. A figure that the scenario does not
// have is not-a-number.
type sample struct {
	rate     float64 // messages per second
	cpu      float64 // of the server per message, in microseconds (or seconds per million)
	p50, p99 float64 // latency in microseconds
	p999     float64 // likewise
	gap      float64 // longest time without a message, in milliseconds
	restart  float64 // time from a start to the answer about all messages, in milliseconds
	resident float64 // memory of the server in bytes: per connection in an idle scenario, else all of it
	private  float64 // the anonymous part of resident
	others   float64 // share of the machine that neither server nor generator used, in percent
}

// noSample stands for a measurement that failed.
func noSample() sample {
	nan := math.NaN()
	return sample{nan, nan, nan, nan, nan, nan, nan, nan, nan, nan}
}

// A timing says how long a load runs.
type timing struct {
	warmup time.Duration // before anything is read
	window time.Duration // between the two readings; scenarios may ask for more
}

// A reading is the state of a load, its server and the machine at one moment.
type reading struct {
	at       time.Time
	messages int64
	cpu      time.Duration // of all servers
	own      time.Duration // CPU time of the generator
	busy     time.Duration // CPU time of the whole machine
	cores    time.Duration // CPU time that the machine had to give
}

func read(l *load, d *deployment) (reading, error) {
	r := reading{at: time.Now(), messages: l.count()}
	var server, own, machine error
	r.cpu, server = d.cpuTime()
	r.own, own = ownCPUTime()
	r.busy, r.cores, machine = machineTime()
	return r, errors.Join(server, own, machine)
}

// measure runs the scenario once against new servers: no heap or cache is left
// over from an earlier load.
func measure(ctx context.Context, sc scenario, g generator, p program, dir string, t timing) (_ sample, err error) {
	p.tls, p.monitor, p.streams = sc.tls, sc.monitor, sc.streams.of(p.name)
	p.mqtt, p.ws = sc.mqtt, sc.ws
	if sc.changed != nil && p.name == trellisName {
		if p.more, err = sc.changed.transforms(ctx, dir); err != nil {
			return noSample(), err
		}
	}
	if sc.users != 0 {
		backend := &loginBackend{source: sc.users}
		defer backend.close()
		if err := backend.prepare(&p, dir); err != nil {
			return noSample(), err
		}
		sc.start = func(l *load, _ generator) error { return backend.start(ctx, l) }
	}
	var front httpFront
	if sc.http {
		front, err = prepareHTTPFront(ctx, &p, dir)
		if err != nil {
			return noSample(), err
		}
	}
	if sc.postgres != "" {
		db := &database{programs: sc.postgres}
		defer func() { err = errors.Join(err, db.stop()) }()
		p.more, err = db.start(ctx, databaseRoundTrip)
		if err != nil {
			return noSample(), err
		}
	}
	running := max(len(sc.topology), 1)
	if sc.joins > 0 {
		running--
	}
	d, err := deploy(ctx, sc.topology, running, p, dir)
	if err != nil {
		return noSample(), err
	}
	defer d.stop()
	d.withPlugins = sc.plugins
	if sc.http {
		sc.start = func(l *load, g generator) error { return front.start(ctx, d, l, g) }
	}
	if sc.joins > 0 {
		return measureJoin(ctx, d, sc.joins)
	}
	if sc.instead != nil {
		return sc.instead.run(ctx, d)
	}
	residentBefore, privateBefore, err := d.residentMemory()
	if err != nil {
		return noSample(), err
	}

	l := &load{addr: d.servers[0].addr, servers: d.addresses(), links: d.links}
	defer func() { err = errors.Join(err, l.stop()) }()
	if err := sc.start(l, g); err != nil {
		return noSample(), err
	}
	if sc.restarts {
		return measureRestart(ctx, d.servers[0])
	}
	if err := pause(ctx, t.warmup); err != nil {
		return noSample(), err
	}
	l.latency.begin()
	l.gaps.begin()
	from, err := read(l, d)
	if err != nil {
		return noSample(), err
	}
	if sc.intrude != nil {
		if err := sc.intrude(l); err != nil {
			return noSample(), err
		}
	}
	if err := pause(ctx, sc.window(t)); err != nil {
		return noSample(), err
	}
	// A window without any message says nothing, so it lasts until there is one.
	for waited := time.Now(); sc.idle == 0 && l.count() == from.messages && time.Since(waited) < patience; {
		if err := pause(ctx, time.Millisecond); err != nil {
			return noSample(), err
		}
	}
	to, err := read(l, d)
	if err != nil {
		return noSample(), err
	}
	l.latency.end()
	l.gaps.end()
	resident, private, err := d.residentMemory()
	if err != nil {
		return noSample(), err
	}
	if err := l.stop(); err != nil {
		return noSample(), fmt.Errorf("%w\n%s", err, d.logTail())
	}
	if sc.idle == 0 && to.messages == from.messages {
		return noSample(), errSilent
	}
	got := between(from, to)
	got.p50, got.p99, got.p999 = l.latency.quantiles()
	got.gap = l.gaps.milliseconds()
	got.resident = resident
	got.private = private
	if sc.idle > 0 {
		got.resident = (resident - residentBefore) / float64(sc.idle)
		got.private = (private - privateBefore) / float64(sc.idle)
	}
	return got, nil
}

// between returns what the time between two readings says.
func between(from, to reading) sample {
	got := noSample()
	if n := float64(to.messages - from.messages); n > 0 {
		got.rate = n / to.at.Sub(from.at).Seconds()
		got.cpu = float64(to.cpu-from.cpu) / float64(time.Microsecond) / n
	}
	if all := float64(to.cores - from.cores); all > 0 {
		others := (to.busy - from.busy) - (to.cpu - from.cpu) - (to.own - from.own)
		got.others = 100 * max(0, float64(others)) / all
	}
	return got
}

// patience is how long a measurement waits for its first message.
const patience = 5 * time.Second

// errSilent is a load that should have moved messages and moved none.
var errSilent = errors.New("no message arrived during the measurement")

// pause waits, or until the context ends.
func pause(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-timer.C:
		return nil
	}
}
