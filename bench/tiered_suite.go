package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// The sizes of the tiered suite, at full size.
const (
	tieredKeep    = 64 * mebibyte
	tieredFactor  = 10 // times keep_local is written
	tieredMessage = 1 << 10
	slowStreams   = 1000
)

// tieredFigures are measured on one server.
type tieredFigures struct {
	publishRate, replayRate float64
	putsPerGiB              float64
	settled, peak           localUse // after the uploads; at the worst moment of the writing
}

// localUse is the disk use of a local store and its allowance, which is keep_local plus the journal. Both are bytes.
type localUse struct{ disk, allowance float64 }

func (r tieredRun) localUse(dir string) (localUse, error) {
	disk, err := diskUse(dir)
	journal, journalErr := diskUse(filepath.Join(dir, "journal"))
	return localUse{disk, float64(r.keep) + journal}, cmp.Or(err, journalErr)
}

// peakDuring runs write, and returns the local use that has exceeded its allowance by the largest factor meanwhile.
func (r tieredRun) peakDuring(dir string, write func() error) (peak localUse, err error) {
	const interval = 250 * time.Millisecond
	written := make(chan error, 1)
	go func() { written <- write() }()
	for writing := true; writing; {
		select {
		case err = <-written:
			writing = false
		case <-time.After(interval):
		}
		use, useErr := r.localUse(dir)
		if useErr == nil && use.disk*peak.allowance >= peak.disk*use.allowance {
			peak = use
		}
	}
	return peak, err
}

// A tieredLoad is what one server of the suite does.
type tieredLoad struct {
	tiered  bool
	streams int
	replays bool
}

// A tieredRow is a figure of a load on the tiered driver, and maybe the one that it is compared with.
type tieredRow struct {
	target
	load    tieredLoad
	against bool // the same load on the file driver
	figures func(file, tiered tieredFigures) []float64
}

func tieredRows() []tieredRow {
	one, many := tieredLoad{tiered: true, streams: 1}, tieredLoad{tiered: true, streams: slowStreams}
	disk := func(_, t tieredFigures) []float64 { return []float64{t.settled.allowance, t.settled.disk} }
	peak := func(_, t tieredFigures) []float64 { return []float64{t.peak.allowance, t.peak.disk} }
	puts := func(_, t tieredFigures) []float64 { return []float64{t.putsPerGiB} }
	return []tieredRow{{
		target{name: "publish while uploading, against file", unit: perSecond, higher: true, floor: 0.45, aim: 0.9},
		one, true, func(f, t tieredFigures) []float64 { return []float64{f.publishRate, t.publishRate} },
	}, {
		target{name: "replay from objects, against file", unit: perSecond, higher: true, floor: 0.3, aim: 0.7},
		tieredLoad{tiered: true, streams: 1, replays: true}, true,
		func(f, t tieredFigures) []float64 { return []float64{f.replayRate, t.replayRate} },
	},
		{target{name: "disk, against keep_local and journal", unit: bytesUsed, floor: 1.5, aim: 1.2}, one, false, disk},
		{target{name: "disk, many streams", unit: bytesUsed, floor: 1.5, aim: 1.2}, many, false, disk},
		{target{name: "disk while writing, many streams", unit: bytesUsed, aim: 1.5}, many, false, peak},
		{target{name: "PUT requests per GiB", floor: 300, aim: 64}, one, false, puts},
		{target{name: "PUT requests per GiB, many streams", floor: 300, aim: 64}, many, false, puts},
	}
}

func (o options) tieredRows() []tieredRow {
	return slices.DeleteFunc(tieredRows(), func(r tieredRow) bool { return !o.selects(r.target) })
}

// A tieredRun measures loads.
type tieredRun struct {
	trellis program
	dir     string
	size    float64
	keep    int
	idle    time.Duration // for which the uploads must have stopped
}

// measure starts a server and its object store, and runs a load.
func (r tieredRun) measure(ctx context.Context, load tieredLoad) (f tieredFigures, err error) {
	b, err := startObjectStore(!load.replays)
	if err != nil {
		return f, err
	}
	defer b.close()
	local, err := os.MkdirTemp(r.dir, "local-")
	if err != nil {
		return f, err
	}
	defer func() { err = cmp.Or(err, os.RemoveAll(local)) }()
	store := fmt.Sprintf("driver: file, dir: %q", local)
	if load.tiered {
		store = fmt.Sprintf(`driver: tiered, keep_local: %d, local { %s }, objects { driver: s3, endpoint: %q,
			bucket: bench, region: here, access_key: bench, secret_key: bench }`, r.keep, store, b.url)
	}
	p := r.trellis
	p.monitor = true
	p.more = fmt.Appendf(nil, "storage { main { scrub: 0, %s } }\n", store)
	s, err := openSite(ctx, p, "", r.dir)
	if err != nil {
		return f, err
	}
	defer s.close()
	streams, messages := max(int(float64(load.streams)*min(r.size, 1)), 1), tieredFactor*r.keep/tieredMessage
	err = s.inParallel(streams, func(i int) error { return s.createStream(fmt.Sprint("S", i), `"max_msgs":-1`) })
	if err != nil {
		return f, err
	}
	start := time.Now()
	publish := func() error { return s.publishRandom(messages, streams) }
	if load.streams > 1 { // sampling would lower the rate of the others
		f.peak, err = r.peakDuring(local, publish)
	} else {
		err = publish()
	}
	if err != nil {
		return f, err
	}
	f.publishRate = float64(messages) / time.Since(start).Seconds()
	if load.tiered {
		uploaded, err := s.awaitUploads(r.keep, r.idle)
		if err != nil {
			return f, err
		}
		f.putsPerGiB = float64(b.puts.Load()) / uploaded * (1 << 30)
	}
	if load.replays {
		f.replayRate, err = s.replay(messages - r.keep/tieredMessage)
		return f, err
	}
	f.settled, err = r.localUse(local)
	return f, err
}

// publishRandom stores messages that do not compress in the streams S0, S1 and so on, in turn.
func (s *site) publishRandom(messages, streams int) error {
	const window = 4096 // messages without an acknowledgement
	noise := make([]byte, 4*mebibyte)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // never fails
	subjects := make([]string, streams)
	for i := range subjects {
		subjects[i] = fmt.Sprint("S", i)
	}
	acks, err := s.conn.SubscribeSync("ack")
	if err != nil {
		return err
	}
	for i := 0; i < messages+window && err == nil; i++ {
		if i < messages {
			err = s.conn.PublishRequest(subjects[i%streams], "ack", noise[i*tieredMessage%len(noise):][:tieredMessage])
		}
		if i >= window && err == nil {
			err = expectAck(acks)
		}
	}
	return err
}

func expectAck(acks *nats.Subscription) error {
	m, err := acks.NextMsg(scaleTimeout)
	if err == nil && (len(m.Data) == 0 || bytes.Contains(m.Data, []byte(`"error"`))) {
		err = fmt.Errorf("a message was refused: %v %s", m.Header, m.Data)
	}
	return err
}

// awaitUploads waits until the server has no backlog and has uploaded nothing for a while. It returns the bytes of the
// messages in objects.
func (s *site) awaitUploads(keep int, idle time.Duration) (float64, error) {
	var storez struct {
		Stores []struct {
			Objects struct {
				Backlog float64 `json:"backlog_bytes"`
				Bytes   float64 `json:"record_bytes"`
			}
		}
	}
	deadline := time.Now().Add(trialLimit)
	for previous := 0.0; time.Now().Before(deadline); previous = storez.Stores[0].Objects.Bytes {
		if err := pause(s.ctx, idle); err != nil {
			return 0, err
		}
		answer, err := http.Get(fmt.Sprintf("http://%v/storez", s.server.addr.monitor))
		if err != nil {
			return 0, err
		}
		if err := cmp.Or(json.NewDecoder(answer.Body).Decode(&storez), answer.Body.Close()); err != nil {
			return 0, err
		}
		if now := storez.Stores[0].Objects; now.Backlog == 0 && now.Bytes == previous && now.Bytes > float64(keep) {
			return now.Bytes, nil
		}
	}
	return 0, fmt.Errorf("the uploads do not end: %+v", storez.Stores[0].Objects)
}

// replay returns the rate at which an ordered consumer gets the first messages of S0.
func (s *site) replay(messages int) (float64, error) {
	start := time.Now()
	consumer, err := s.js.OrderedConsumer(s.ctx, "S0", jetstream.OrderedConsumerConfig{})
	if err != nil {
		return 0, err
	}
	ctx, finish := context.WithTimeout(s.ctx, trialLimit)
	defer finish()
	var taken atomic.Int64
	consuming, err := consumer.Consume(func(jetstream.Msg) {
		if taken.Add(1) == int64(messages) {
			finish()
		}
	}, jetstream.PullMaxMessages(4096))
	if err != nil {
		return 0, err
	}
	defer consuming.Stop()
	<-ctx.Done()
	if taken.Load() < int64(messages) {
		return 0, fmt.Errorf("the consumer got %d of %d messages", taken.Load(), messages)
	}
	return float64(messages) / time.Since(start).Seconds(), nil
}

// round measures each row once. Rows with the same load share a server.
func (r tieredRun) round(ctx context.Context, rows []tieredRow) (figures [][]float64, err error) {
	measured := make(map[tieredLoad]tieredFigures)
	for _, row := range rows {
		loads, onFile := []tieredLoad{row.load}, row.load
		onFile.tiered = false
		if row.against {
			loads = append(loads, onFile)
		}
		for _, load := range loads {
			if _, done := measured[load]; done {
				continue
			}
			measured[load], err = r.measure(ctx, load)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", row.name, err)
			}
		}
		figures = append(figures, row.figures(measured[onFile], measured[row.load]))
	}
	return figures, nil
}

// benchTiered runs the tiered suite and prints its table.
func benchTiered(ctx context.Context, o options, trellis program, dir string, out, log io.Writer) error {
	r := tieredRun{trellis, dir, o.size, max(int(tieredKeep*o.size), 64<<10), 2 * o.timing.window}
	rows := o.tieredRows()
	byRow := make([][2][]float64, len(rows))
	for range o.rounds {
		figures, err := r.round(ctx, rows)
		if err != nil {
			return err
		}
		for i, values := range figures {
			for k, value := range values {
				byRow[i][k] = append(byRow[i][k], value)
			}
			fmt.Fprintf(log, "%s: %.0f\n", rows[i].name, values)
		}
	}
	report := report{out: out, markdown: o.markdown}
	report.facts([]program{trellis}, fmt.Sprintf("%d rounds, keep_local %s", o.rounds, formatBytes(float64(r.keep))))
	cells := [][]string{{"figure", "base → tiered (ratio)", "floor", "aim"}}
	for i, row := range rows {
		text := formatDigits(median(byRow[i][0]))
		if byRow[i][1] != nil {
			text = formatRounds(row.unit.format, byRow[i][:])
		}
		cells = append(cells, []string{row.name, text, row.formatBound(row.floor), row.formatBound(row.aim)})
	}
	report.printf("\n%s\n", formatCells(cells, o.markdown))
	return report.err
}
