package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
)

// A memoryRow is a figure of the memory suite, with the most that it may be.
type memoryRow struct {
	name, unit string
	floor      float64
	measure    func(s memorySuite, ctx context.Context) (float64, error)
}

// A memorySuite holds what all rows share.
type memorySuite struct {
	program program
	size    float64
	dir     string
}

// scaled returns a count at the suite's size.
func (s memorySuite) scaled(n int) int { return max(int(float64(n)*s.size), 1) }

// memoryRows returns those that were asked for.
func (o options) memoryRows() []memoryRow {
	const heap, ofLimit = "bytes of live heap", "private memory / 256 MB"
	clients := func(tls bool) func(memorySuite, context.Context) (float64, error) {
		return func(s memorySuite, ctx context.Context) (float64, error) { return s.perDepartedClient(ctx, tls) }
	}
	flood := func(servers int) func(memorySuite, context.Context) (float64, error) {
		return func(s memorySuite, ctx context.Context) (float64, error) { return s.peakInFlood(ctx, servers) }
	}
	bucket := func(deleted int) func(memorySuite, context.Context) (float64, error) {
		return func(s memorySuite, ctx context.Context) (float64, error) { return s.copyOfBucket(ctx, deleted) }
	}
	return slices.DeleteFunc([]memoryRow{
		{"stays per departed client", heap, 200, clients(false)},
		{"stays per departed TLS client", heap, 200, clients(true)},
		{"stays per replaced script", heap, 10_000, memorySuite.perReplacedScript},
		{"copy of a bucket without deleted keys", heap, kvMemory, bucket(0)},
		{"copy of a bucket after a million deleted keys", heap, kvMemory, bucket(1_000_000)},
		{"ten uses of a Go module", "private memory / that of one", 4, memorySuite.tenUsesOfAModule},
		{"peak in a flood of 16 streams", ofLimit, 1, flood(1)},
		{"peak in a flood of 16 replicated streams", ofLimit, 1, flood(replicas)},
		{"peak in a flood from a leaf node", ofLimit, 1, memorySuite.peakInLeafFlood},
		{"time of a flood from a leaf node", "seconds", 90, memorySuite.timeOfLeafFlood},
	}, func(r memoryRow) bool { return !o.run.MatchString(r.name) || o.skip.MatchString(r.name) })
}

// benchMemory runs the memory suite.
func benchMemory(ctx context.Context, o options, p program, dir string, out, log io.Writer) (failed error) {
	suite := memorySuite{program: p, size: o.size, dir: dir}
	cells := [][]string{{"row", "unit", "median", "highest", "floor", "missed"}}
	for _, row := range o.memoryRows() {
		figures, err := row.repeat(ctx, suite, o.rounds, log)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", row.name, err))
			continue
		}
		var missed string
		if slices.Max(figures) > row.floor {
			missed = "floor"
		}
		cells = append(cells, []string{row.name, row.unit, formatDigits(median(figures)),
			formatDigits(slices.Max(figures)), fmt.Sprint(row.floor), missed})
	}
	r := report{out: out, markdown: o.markdown}
	r.facts([]program{p}, fmt.Sprintf("%d rounds, new servers for each", o.rounds))
	r.printf("\n%s", formatCells(cells, o.markdown))
	return errors.Join(failed, r.err)
}

func (r memoryRow) repeat(ctx context.Context, s memorySuite, rounds int, log io.Writer) (all []float64, err error) {
	for range rounds {
		limited, cancel := context.WithTimeout(ctx, trialLimit)
		figure, err := r.measure(s, limited)
		cancel()
		if err != nil {
			return nil, err
		}
		all = append(all, figure)
		fmt.Fprintf(log, "%s: %s %s\n", r.name, formatDigits(figure), r.unit)
	}
	return all, nil
}
