package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// The stream of the consumer suite.
const (
	selectionStream   = "SELECTION"
	selectionMessages = 200_000 // at full size
	selectionKeys     = 10_000
	selectionWorkers  = 16
	rareRegion        = "eu" // in the header Region of every hundredth message
)

// A selectionRow compares two ways to consume one stream of Trellis.
type selectionRow struct {
	target
	before, after workerPool
	figure        func(poolCost) float64
}

// A workerPool is the clients of one consumer.
type workerPool struct {
	config   jetstream.ConsumerConfig
	workers  int
	batch    int           // messages that each worker buffers
	work     time.Duration // per message
	fraction float64       // of the stream's messages that the workers must get
	discards bool          // the workers look at the header Region themselves
}

// A poolCost holds the CPU milliseconds per message of the stream, and the deliveries per second.
type poolCost struct{ serverCPU, clientCPU, rate float64 }

func selectionRows() []selectionRow {
	with := func(key, value string) jetstream.ConsumerConfig {
		return jetstream.ConsumerConfig{Metadata: map[string]string{key: value}}
	}
	byKey, filter := with("trellis.order_by", "subject"), with("trellis.filter", `header.Region == "`+rareRegion+`"`)
	return []selectionRow{{
		target: target{name: "order_by against a plain consumer: server CPU", floor: 2, aim: 1.3},
		before: workerPool{workers: selectionWorkers, batch: 50, fraction: 1},
		after:  workerPool{config: byKey, workers: selectionWorkers, batch: 50, fraction: 1},
		figure: func(c poolCost) float64 { return c.serverCPU },
	}, {
		target: target{
			name: "order_by against max_ack_pending 1, 1 ms of work: rate",
			unit: perSecond, higher: true, floor: 8, aim: 14,
		},
		before: workerPool{
			config: jetstream.ConsumerConfig{MaxAckPending: 1}, workers: selectionWorkers, batch: 10,
			work: time.Millisecond, fraction: 0.0025,
		},
		after:  workerPool{config: byKey, workers: selectionWorkers, batch: 10, work: time.Millisecond, fraction: 0.04},
		figure: func(c poolCost) float64 { return c.rate },
	}, {
		target: target{name: "filter that matches 1 % against the client's: CPU of both", floor: 0.3, aim: 0.1},
		before: workerPool{workers: 1, batch: 500, fraction: 1, discards: true},
		after:  workerPool{config: filter, workers: 1, batch: 500, fraction: 0.01},
		figure: func(c poolCost) float64 { return c.serverCPU + c.clientCPU },
	}}
}

func (o options) selectionRows() []selectionRow {
	return slices.DeleteFunc(selectionRows(), func(r selectionRow) bool { return !o.selects(r.target) })
}

// fillSelectionStream stores messages of 200 B on random keys.
func (s *site) fillSelectionStream() error {
	if err := s.createStream(selectionStream, `"subjects":["key.*"]`); err != nil {
		return err
	}
	random, payload := rand.New(rand.NewPCG(1, 2)), filler(200)
	for i := 1; i <= s.size; i++ {
		m := &nats.Msg{Subject: fmt.Sprint("key.", random.IntN(selectionKeys)), Data: payload}
		m.Header = nats.Header{"Region": {"us"}}
		if i%100 == 0 {
			m.Header.Set("Region", rareRegion)
		}
		var err error
		if i%2000 == 0 || i == s.size {
			_, err = s.js.PublishMsg(s.ctx, m)
		} else {
			err = s.conn.PublishMsg(m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// runPool creates a consumer, and measures its workers until they have acknowledged their share of the stream.
func (s *site) runPool(p workerPool) (cost poolCost, err error) {
	p.config.Name, p.config.InactiveThreshold = unusedConsumerName(), time.Hour
	consumer, err := s.js.CreateConsumer(s.ctx, selectionStream, p.config)
	if err != nil {
		return cost, err
	}
	defer func() { err = cmp.Or(err, s.js.DeleteConsumer(s.ctx, selectionStream, p.config.Name)) }()
	wanted := max(1, int64(p.fraction*float64(s.size)))
	ctx, finish := context.WithTimeout(s.ctx, trialLimit)
	defer finish()
	var taken atomic.Int64
	handle := func(m jetstream.Msg) {
		if !p.discards || m.Headers().Get("Region") == rareRegion {
			time.Sleep(p.work)
		}
		if m.Ack() != nil || taken.Add(1) == wanted {
			finish()
		}
	}
	serverBefore, serverErr := cpuTime(s.server.pid)
	clientBefore, clientErr := ownCPUTime()
	start := time.Now()
	if err := cmp.Or(serverErr, clientErr); err != nil {
		return cost, err
	}
	for range p.workers {
		consuming, err := consumer.Consume(handle, jetstream.PullMaxMessages(p.batch))
		if err != nil {
			return cost, err
		}
		defer consuming.Stop()
	}
	<-ctx.Done()
	elapsed := time.Since(start)
	if taken.Load() < wanted {
		return cost, fmt.Errorf("the workers got %d of %d messages", taken.Load(), wanted)
	}
	_, err = consumer.Info(s.ctx)
	serverAfter, serverErr := cpuTime(s.server.pid)
	clientAfter, clientErr := ownCPUTime()
	return poolCost{
		serverCPU: (serverAfter - serverBefore).Seconds() * 1000 / float64(s.size),
		clientCPU: (clientAfter - clientBefore).Seconds() * 1000 / float64(s.size),
		rate:      float64(wanted) / elapsed.Seconds(),
	}, cmp.Or(err, serverErr, clientErr)
}

// measureSelection returns the figures of a row's two pools, by round.
func (s *site) measureSelection(r selectionRow, rounds int, log io.Writer) (figures [][]float64, err error) {
	figures = make([][]float64, 2)
	for range rounds {
		for i, pool := range []workerPool{r.before, r.after} {
			cost, err := s.runPool(pool)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", r.name, err)
			}
			figures[i] = append(figures[i], r.figure(cost))
			fmt.Fprintf(log, "%s, %s: %s\n", r.name, [...]string{"without", "with"}[i], r.unit.format(r.figure(cost)))
		}
	}
	return figures, nil
}

// benchSelection runs the consumer suite and prints its table.
func benchSelection(ctx context.Context, o options, trellis program, dir string, out, log io.Writer) error {
	s, err := openSite(ctx, trellis, "", dir)
	if err != nil {
		return err
	}
	defer s.close()
	s.size = max(100, int(selectionMessages*o.size))
	if err := s.fillSelectionStream(); err != nil {
		return err
	}
	report := report{out: out, markdown: o.markdown}
	report.facts([]program{trellis}, fmt.Sprintf("%d rounds in turn on a stream of %d messages", o.rounds, s.size))
	cells := [][]string{{"comparison", "without / with (ratio)", "floor", "aim"}}
	for _, r := range o.selectionRows() {
		figures, err := s.measureSelection(r, o.rounds, log)
		if err != nil {
			return err
		}
		cells = append(cells,
			[]string{r.name, formatRounds(r.unit.format, figures), r.formatBound(r.floor), r.formatBound(r.aim)})
	}
	report.printf("\n%s\n", formatCells(cells, o.markdown))
	return report.err
}
