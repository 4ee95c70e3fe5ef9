package main

import "time"

// An operation is one or more requests. i counts its repetitions, so that each can use another key.
type operation func(s *site, i int) error

// A repeated operation runs in this many batches of at most this many calls. The median batch counts, so that a garbage
// collection or a periodic task in one of them does not.
const (
	probeBatches = 5
	probeCalls   = 40
)

// repeated measures the server's CPU time for an operation whose result has a fixed size.
func repeated(name string, op operation) probe {
	return probe{name: name, unit: milliseconds, bounded: true, measure: func(s *site) (figure, error) {
		if err := s.awaitIdle(); err != nil {
			return figure{}, err
		}
		var costs []float64
		for i := 0; len(costs) < probeBatches; {
			first, deadline := i, time.Now().Add(s.window/probeBatches)
			cost, err := s.cpuOf(func() (err error) {
				for ; err == nil && i-first < probeCalls && (i == first || time.Now().Before(deadline)); i++ {
					err = op(s, i)
				}
				return err
			})
			if err != nil {
				return figure{}, err
			}
			costs = append(costs, cost/float64(i-first))
		}
		return figure{value: median(costs)}, nil
	}}
}

// publishing measures the CPU time per message of pipelined publishes. A single publish would measure the sync that
// Trellis does before its ack and nats-server does not.
func publishing(name string, subject func(s *site, i int) string) probe {
	const burst = 100
	p := repeated(name, func(s *site, i int) error {
		return s.publish(burst, 16, func(j int) string { return subject(s, i*burst+j) })
	})
	perBurst := p.measure
	p.measure = func(s *site) (figure, error) {
		got, err := perBurst(s)
		return figure{value: got.value / burst}, err
	}
	return p
}

// once is repeated for an operation that can run only once on a state.
func once(name string, op operation) probe {
	return probe{name: name, unit: milliseconds, bounded: true, measure: func(s *site) (figure, error) {
		if err := s.awaitIdle(); err != nil {
			return figure{}, err
		}
		cost, err := s.cpuOf(func() error { return op(s, 0) })
		return figure{value: cost}, err
	}}
}

// restarting measures all CPU time of a restarted server until it is idle.
var restarting = probe{name: "restart", unit: milliseconds, measure: func(s *site) (figure, error) {
	if err := s.restart(); err != nil {
		return figure{}, err
	}
	if err := s.awaitIdle(); err != nil {
		return figure{}, err
	}
	used, err := cpuTime(s.server.pid)
	return figure{value: used.Seconds() * 1000}, err
}}

// cpuOf returns the milliseconds of CPU time that the server uses while work runs.
func (s *site) cpuOf(work func() error) (float64, error) {
	before, err := cpuTime(s.server.pid)
	if err != nil {
		return 0, err
	}
	if err := work(); err != nil {
		return 0, err
	}
	after, err := cpuTime(s.server.pid)
	return (after - before).Seconds() * 1000, err
}

// awaitIdle waits, for up to ten seconds, until the server uses less than 2 % of a core.
func (s *site) awaitIdle() error {
	const period, idle = 50 * time.Millisecond, 1.0 // ms per period
	for range 10 * time.Second / period {
		if used, err := s.cpuOf(func() error { return pause(s.ctx, period) }); err != nil || used < idle {
			return err
		}
	}
	return nil
}
