package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// recoveryBytes of frames leave a reader between the high-water mark and max_pending.
	recoveryBytes        = 56 << 20
	recoveryReaders      = 3
	recoveryReaderRate   = 200e3 // bytes per second
	defaultWriteDeadline = 10 * time.Second
	// recoveredShare is the part of its free rate that a publisher must have again.
	recoveredShare = 0.8
	// A trial measures windowsPerDeadline rates in each write deadline, and gives up after watchedDeadlines.
	windowsPerDeadline = 20
	watchedDeadlines   = 3
	never              = time.Duration(math.MaxInt64)
)

// A recoveryCell asks how long readers that are far too slow delay a publisher that waits for each message.
type recoveryCell struct {
	path burstPath
	size int
}

func (c recoveryCell) name() string {
	return fmt.Sprintf("%s 1:%d %s", c.path.name, recoveryReaders, formatBurstSize(c.size))
}

// recoveryCells returns those that were asked for.
func (o options) recoveryCells() (cells []recoveryCell) {
	for _, path := range burstPaths() {
		if !slices.Contains([]string{"plain", "TLS", "WebSocket", "MQTT"}, path.name) {
			continue
		}
		for _, size := range []int{128, 1 << 10, 16 << 10} {
			cells = append(cells, recoveryCell{path, size})
		}
	}
	return slices.DeleteFunc(cells, func(c recoveryCell) bool {
		return !o.run.MatchString(c.name()) || o.skip.MatchString(c.name())
	})
}

// recoveryTimes returns the table of the medians. Its trials do not overlap, since a free publisher needs both cores.
func recoveryTimes(
	ctx context.Context, o options, programs []program, dir string, log io.Writer,
) (rows [][]string, failed error) {
	rows = [][]string{{"publisher slowed for, s", programs[0].title(), programs[1].title(), "missed"}}
	for _, cell := range o.recoveryCells() {
		trial := recoveryTrial{cell, o.size}
		medians, err := trial.medians(ctx, programs, o.rounds, dir, log)
		if err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		rows = append(rows, append([]string{cell.name()}, recoveryRow(medians[0], medians[1], trial.deadline())...))
	}
	return rows, failed
}

func recoveryRow(reference, measured, deadline time.Duration) []string {
	var missed string
	switch {
	case measured > 2*deadline && reference != never: // or else nats-server keeps those readers too
		missed = "floor"
	case measured-deadline/windowsPerDeadline > reference:
		missed = "aim"
	}
	return []string{formatRecovery(reference, deadline), formatRecovery(measured, deadline), missed}
}

func formatRecovery(took, deadline time.Duration) string {
	if took == never {
		return fmt.Sprintf("over %g", (watchedDeadlines * deadline).Seconds())
	}
	return fmt.Sprintf("%.1f", took.Seconds())
}

// A recoveryTrial is one burst to slow readers, on a new server.
type recoveryTrial struct {
	recoveryCell
	scale float64 // of the burst, max_pending and write_deadline
}

func (t recoveryTrial) deadline() time.Duration {
	return time.Duration(t.scale * float64(defaultWriteDeadline))
}

func (t recoveryTrial) medians(
	ctx context.Context, programs []program, rounds int, dir string, log io.Writer,
) (medians []time.Duration, err error) {
	times := make([][]time.Duration, len(programs))
	for range rounds {
		for i, p := range programs {
			took, err := t.run(ctx, p, dir)
			if err != nil {
				return nil, fmt.Errorf("%s, %s: %w", t.name(), p.title(), err)
			}
			fmt.Fprintf(log, "%s, %s: slowed for %s s\n", t.name(), p.title(), formatRecovery(took, t.deadline()))
			times[i] = append(times[i], took)
		}
	}
	for _, ofProgram := range times {
		slices.Sort(ofProgram)
		medians = append(medians, ofProgram[rounds/2])
	}
	return medians, nil
}

// run returns the time from the end of the burst until the publisher has recovered, or never.
func (t recoveryTrial) run(ctx context.Context, p program, dir string) (time.Duration, error) {
	p.more = fmt.Appendf(nil, "write_deadline: %q\n", t.deadline())
	d, err := burstTrial{burstCell: burstCell{path: t.path}, scale: t.scale}.deploy(ctx, p, dir)
	if err != nil {
		return 0, err
	}
	defer d.stop()
	server := d.addresses()[0]
	publisher, err := t.path.dial(server)
	if err != nil {
		return 0, err
	}
	defer publisher.close()
	for range recoveryReaders {
		stop, err := t.startReader(server)
		if err != nil {
			return 0, err
		}
		defer stop()
	}
	return t.burstAndWatch(publisher)
}

func (t recoveryTrial) burstAndWatch(publisher burstConn) (time.Duration, error) {
	payload, unheard := bytes.Repeat([]byte{burstFiller}, t.size), t.path
	unheard.subject += "-free"
	frame, free := t.path.encode(payload), unheard.encode(payload)
	if err := t.path.confirm(publisher, bytes.Repeat(frame, int(recoveryBytes*t.scale)/len(frame))); err != nil {
		return 0, err
	}
	end := time.Now()
	for since := time.Duration(0); since < watchedDeadlines*t.deadline(); since = time.Since(end) {
		share, err := t.shareOfFreeRate(publisher, frame, free)
		if err != nil || share >= recoveredShare {
			return since, err
		}
	}
	return never, nil
}

// shareOfFreeRate publishes and flushes for one window. It alternates with a frame that has no subscriber, so that a
// change in the machine's speed affects both rates.
func (t recoveryTrial) shareOfFreeRate(publisher burstConn, frame, free []byte) (float64, error) {
	var took [2]time.Duration
	for took[0]+took[1] < t.deadline()/windowsPerDeadline {
		for i, frame := range [][]byte{frame, free} {
			began := time.Now()
			if err := t.path.confirm(publisher, frame); err != nil {
				return 0, err
			}
			took[i] += time.Since(began)
		}
	}
	return float64(took[1]) / float64(took[0]), nil
}

// startReader subscribes, and discards what arrives at recoveryReaderRate.
func (t recoveryTrial) startReader(server address) (stop func(), err error) {
	c, err := t.path.dial(server)
	if err != nil {
		return nil, err
	}
	if err := t.path.subscribe(c); err != nil {
		c.close()
		return nil, err
	}
	var stopped atomic.Bool // the socket's buffer would last for many seconds after a shutdown
	var reading sync.WaitGroup
	reading.Go(func() {
		buf := make([]byte, 16<<10)
		for !stopped.Load() {
			n, err := c.read(buf)
			if err != nil {
				return // a server may close a slow reader
			}
			time.Sleep(time.Duration(float64(n) / recoveryReaderRate * float64(time.Second)))
		}
	})
	return func() {
		stopped.Store(true)
		c.shutdown()
		reading.Wait()
		c.close()
	}, nil
}
