package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// streamingName is the program that the streaming suite compares Trellis with, and the name that Trellis runs under.
const streamingName = "nats-streaming-server"

// A streamingScenario is a load of stan.go on file stores that sync before they acknowledge.
type streamingScenario struct {
	name  string
	nodes int
	run   func(*streamingLoad) error
}

// streamingScenarios returns those that were asked for.
func (o options) streamingScenarios() []streamingScenario {
	return slices.DeleteFunc([]streamingScenario{
		{"asynchronous publish", 1, (*streamingLoad).publishAsync},
		{"synchronous publish", 1, (*streamingLoad).publishSync},
		{"delivery with acknowledgements", 1, (*streamingLoad).deliver},
		{"cluster of three, asynchronous publish", 3, (*streamingLoad).publishAsync},
	}, func(s streamingScenario) bool { return !o.run.MatchString(s.name) || o.skip.MatchString(s.name) })
}

// streamingPrograms returns nats-streaming-server, and a link of that name to Trellis.
func (o options) streamingPrograms(ctx context.Context, dir string) (all [2]program, err error) {
	if o.nats != "" {
		all[0], err = existing(streamingName, o.nats)
	} else {
		all[0] = program{name: streamingName, path: filepath.Join(dir, "original")}
		_, err = goTool(ctx, "../test/process/streamingdaemon/original",
			"build", "-o", all[0].path, "github.com/nats-io/nats-streaming-server")
	}
	if err != nil {
		return all, err
	}
	if o.trellis != "" {
		all[1], err = existing(trellisName, o.trellis)
	} else {
		all[1], err = buildTrellis(ctx, dir)
	}
	if err != nil {
		return all, err
	}
	target := all[1].path
	all[1].path = filepath.Join(dir, streamingName)
	return all, os.Symlink(target, all[1].path)
}

// benchStreaming runs the streaming suite. The two servers alternate in every round.
func benchStreaming(ctx context.Context, o options, dir string, out, log io.Writer) (failed error) {
	programs, err := o.streamingPrograms(ctx, dir)
	if err != nil {
		return err
	}
	cells := [][]string{{
		"scenario, 128 B", streamingName + " messages/s", "trellis messages/s", "ratio",
		streamingName + " CPU µs", "trellis CPU µs", "ratio",
	}}
	for _, scenario := range o.streamingScenarios() {
		rates, costs, err := scenario.compare(ctx, programs, o, dir, log)
		if err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		cells = append(cells, []string{
			scenario.name,
			formatCount(median(rates[0])), formatCount(median(rates[1])), formatDigits(median(ratios(rates[0], rates[1]))),
			formatDigits(median(costs[0])), formatDigits(median(costs[1])), formatDigits(median(ratios(costs[0], costs[1]))),
		})
	}
	_, err = fmt.Fprintf(out, "%s\n%s\n\n%s",
		programs[0].describe(), programs[1].describe(), formatCells(cells, o.markdown))
	return errors.Join(failed, err)
}

// compare returns, by program and round, the messages per second and the CPU microseconds per message.
func (s streamingScenario) compare(
	ctx context.Context, programs [2]program, o options, dir string, log io.Writer,
) (rates, costs [2][]float64, err error) {
	for range o.rounds {
		for i, p := range programs {
			l, err := s.measure(ctx, p, o.timing, dir)
			if err != nil {
				return rates, costs, fmt.Errorf("%s, %s: %w", s.name, p.name, err)
			}
			rate := float64(l.counted) / l.elapsed.Seconds()
			cost := float64(l.cpu) / float64(time.Microsecond) / float64(l.counted)
			rates[i], costs[i] = append(rates[i], rate), append(costs[i], cost)
			fmt.Fprintf(log, "%s, %s: %s messages/s, %s µs\n", s.name, p.name, formatCount(rate), formatDigits(cost))
		}
	}
	return rates, costs, nil
}

// measure runs the load on new servers.
func (s streamingScenario) measure(ctx context.Context, p program, t timing, dir string) (_ *streamingLoad, err error) {
	if dir, err = os.MkdirTemp(dir, "streaming-"); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	l := &streamingLoad{timing: t}
	defer l.stop()
	if err := l.start(ctx, p, s.nodes, dir); err != nil {
		return nil, err
	}
	return l, s.run(l)
}
