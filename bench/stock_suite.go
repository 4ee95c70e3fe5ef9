package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// postgresStorage marks the program that the stock suite gives a database.
const postgresStorage = "postgres"

// stockRows returns those that were asked for. A comparison of stores has only the rows with streams on one server.
func (o options) stockRows() []stockRow {
	rows := stockRows()
	switch {
	case o.postgres != "" && o.hasBaseline():
		rows = storeRows()
	case o.postgres != "":
		rows = append(rows, storeRows()...)
	}
	return slices.DeleteFunc(rows, func(r stockRow) bool {
		lacksStore := o.comparesStores() && (r.regime == nil || r.servers > 1)
		return lacksStore || !o.selects(target{name: r.name})
	})
}

func (o options) comparesStores() bool { return o.storage != "" || o.postgres != "" }

func (o options) measuresUpload() bool {
	return !o.comparesStores() && o.selects(target{name: uploadRow})
}

func (o options) stockRowNames() (names []string) {
	for _, r := range o.stockRows() {
		names = append(names, r.name)
	}
	if o.measuresUpload() {
		names = append(names, uploadRow)
	}
	return names
}

// benchStock runs the stock suite. A failure leaves a hole in the table, and is part of the error.
func benchStock(ctx context.Context, o options, programs []program, dir string, out, log io.Writer) (failed error) {
	builds := programs
	takesProgramsStore := func(r stockRow) bool { return r.store == nil }
	if o.postgres != "" && slices.ContainsFunc(o.stockRows(), takesProgramsStore) {
		programs = programs[0].beside(postgresStorage)
	}
	cells := [][]string{{"nats bench", "messages/s"}}
	for _, row := range o.stockRows() {
		programs := programs
		if row.store != nil {
			programs = builds
		}
		rates := make([][]float64, len(programs))
		for range o.rounds {
			for i, p := range programs {
				rate, err := row.run(ctx, o, p, dir)
				if err != nil {
					failed = errors.Join(failed, fmt.Errorf("%s, %s: %w", row.name, p.title(), err))
					rate = math.NaN()
				}
				rates[i] = append(rates[i], rate)
				fmt.Fprintf(log, "%s, %s: %.0f\n", row.name, p.title(), rate)
			}
		}
		cells = append(cells, []string{row.name, formatRounds(formatCount, rates)})
	}
	r, titles := report{out: out, markdown: o.markdown}, table{}
	for _, p := range programs {
		titles.servers = append(titles.servers, p.title())
	}
	r.facts(programs, fmt.Sprintf("medians of %d rounds in turn, new servers for each", o.rounds))
	if len(cells) > 1 {
		r.printf("\n%s%s\n", formatCells(cells, o.markdown), titles.legend())
	}
	if o.measuresUpload() {
		failed = errors.Join(failed, reportUploads(ctx, &r, o, programs[len(programs)-1], dir, log))
	}
	return errors.Join(failed, r.err)
}

// run starts the row's servers, and returns the rate that the command reports.
func (r stockRow) run(ctx context.Context, o options, p program, dir string) (rate float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, trialLimit)
	defer cancel()
	messages := max(int(float64(r.messages)*o.size), 1)
	if r.servers > 1 {
		c, err := openClusterSite(ctx, trial{regime: r.regime}, p, dir)
		if err != nil {
			return 0, err
		}
		defer c.close()
		return r.runInCluster(c, messages)
	}
	p.open, p.monitor = true, true
	p.streams = r.regime.of(p.name)
	if o.comparesStores() {
		p.streams = durable.of(p.name) // as the other stores are
	}
	var roundTrip time.Duration
	if r.store != nil {
		p.storage, roundTrip = r.store.storage, r.store.roundTrip
	}
	if p.baseline {
		p.disabled = strings.Trim(p.disabled+","+r.baselineWithout, ",")
	}
	if p.storage == postgresStorage {
		db := &database{programs: o.postgres}
		defer func() { err = errors.Join(err, db.stop()) }()
		p.storage = ""
		p.more, err = db.start(ctx, roundTrip)
		if err != nil {
			return 0, err
		}
	}
	s, err := startServer(ctx, p, dir)
	if err != nil {
		return 0, err
	}
	defer s.stop()
	var args string
	if r.fill != nil {
		args, err = r.fill.at(ctx, s, messages)
	} else {
		err = r.prepareAt(ctx, s, messages)
	}
	if err != nil {
		return 0, err
	}
	r.measure += " " + args
	return r.measureAt(ctx, s, messages)
}

func (r stockRow) runInCluster(c *clusterSite, messages int) (float64, error) {
	if err := c.connectTo(0); err != nil {
		return 0, err
	}
	if r.stream == stockStream { // the command does not wait for a starting cluster
		config := jetstream.StreamConfig{Name: stockStream, Subjects: []string{"bench"}}
		if _, err := createReplicated(c.ctx, c.js, config); err != nil {
			return 0, err
		}
	}
	if err := r.prepareAt(c.ctx, c.server, messages); err != nil {
		return 0, err
	}
	stream, err := c.js.Stream(c.ctx, r.stream)
	if err != nil {
		return 0, err
	}
	at, err := leaderOf(stream.CachedInfo())
	if err := cmp.Or(err, c.awaitHealth()); err != nil {
		return 0, err
	}
	if r.onFollower {
		at = (at + 1) % replicas
	}
	return r.measureAt(c.ctx, c.cluster.servers[at], messages)
}

// prepareAt creates the row's stream or bucket, and fills it for a row that reads.
func (r stockRow) prepareAt(ctx context.Context, s *server, messages int) (err error) {
	switch {
	case r.transfer != "":
		err = natsObject(ctx, s, "add", "--replicas", strconv.Itoa(r.servers), objectBucket)
	case r.prepare != "":
		_, err = rateOf(natsBench(ctx, s, r.prepare, messages).CombinedOutput())
	case r.regime != nil && r.servers == 1:
		_, err = rateOf(natsBench(ctx, s, createOne, 1).CombinedOutput())
	}
	return err
}

func (r stockRow) measureAt(ctx context.Context, s *server, messages int) (float64, error) {
	if r.transfer != "" {
		return r.transfer.rateAt(ctx, s, messages)
	}
	if r.beside == "" {
		return rateOf(natsBench(ctx, s, r.measure, messages).CombinedOutput())
	}
	var output bytes.Buffer
	besideCtx, stop := context.WithCancel(ctx)
	defer stop()
	beside := natsBench(besideCtx, s, r.beside, messages)
	beside.Stdout, beside.Stderr = &output, &output
	if err := beside.Start(); err != nil {
		return 0, err
	}
	rate, err := 0.0, awaitSubscriber(ctx, s)
	if err == nil {
		rate, err = rateOf(natsBench(ctx, s, r.measure, messages).CombinedOutput())
	}
	if err == nil && r.countsBeside {
		err = beside.Wait()
		return rateOf(output.Bytes(), err)
	}
	stop()
	_ = beside.Wait() // it was killed
	return rate, err
}

// awaitSubscriber waits until a client has subscribed to the subject of the rows.
func awaitSubscriber(ctx context.Context, s *server) error {
	for {
		var report struct {
			Connections []struct {
				Plain []string `json:"subscriptions_list"`
			}
		}
		if err := readMonitor(s, "/connz?subs=1", &report); err != nil {
			return err
		}
		for _, c := range report.Connections {
			if slices.Contains(c.Plain, "bench") {
				return nil
			}
		}
		if err := pause(ctx, probeInterval); err != nil {
			return fmt.Errorf("waiting for the subscriber: %w", err)
		}
	}
}

func natsCommand(ctx context.Context, s *server, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "nats", append([]string{"--no-context", "-s", s.addr.String()}, args...)...)
}

func natsBench(ctx context.Context, s *server, args string, messages int) *exec.Cmd {
	return natsCommand(ctx, s, strings.Fields(fmt.Sprintf("bench %s --no-progress --msgs %d", args, messages))...)
}

var reportedRate = regexp.MustCompile(`stats: ([0-9,]+) msgs/sec`)

// rateOf takes the result of nats bench.
func rateOf(output []byte, err error) (float64, error) {
	found := reportedRate.FindSubmatch(output)
	if err != nil || found == nil {
		return 0, fmt.Errorf("nats bench: %w: %s", cmp.Or(err, errors.New("no rate")), bytes.TrimSpace(output))
	}
	return strconv.ParseFloat(strings.ReplaceAll(string(found[1]), ",", ""), 64)
}
