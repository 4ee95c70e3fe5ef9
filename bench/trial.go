package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"
)

// A trial of the cluster suite runs on three new servers, and gives the figures of one or more rows.
type trial struct {
	size      int           // at full size, in the trial's own unit; 0 if it has no size
	synced    bool          // Trellis syncs before it acknowledges
	regime    *regime       // takes the place of synced, unless it is nil
	roundTrip time.Duration // between the servers; 0 for direct routes
	config    string        // is added to that of each server
	rows      []target
	run       func(*clusterSite) ([]float64, error) // returns a figure per row
}

// A target is a row of the cluster suite, with the bounds for the ratio of Trellis to nats-server. A bound of 0 is none.
type target struct {
	name       string
	unit       unit
	floor, aim float64
	higher     bool    // a higher figure is better, so floor and aim are lower bounds
	limit      float64 // the most that Trellis's own figure may be
}

// trialLimit is how long one trial may take.
const trialLimit = 2 * time.Minute

// trialSizes are the sizes at which trials run, as fractions of the chosen size.
var trialSizes = [2]struct {
	name     string
	fraction float64
}{{"a tenth", 0.1}, {"full size", 1}}

// trials lists the cluster suite in the order of its table.
func trials() []trial {
	return slices.Concat(
		waitingTrials(), creationTrials(), updateTrials(), workerTrials(), probeTrials(), slowLinkTrials(),
		writingTrials(), costTrials(),
	)
}

func (o options) selects(t target) bool {
	return o.run.MatchString(t.name) && !o.skip.MatchString(t.name)
}

// clusterRowNames returns the names of the cluster suite's rows that were asked for.
func (o options) clusterRowNames() (names []string) {
	for _, t := range trials() {
		for _, row := range t.rows {
			if o.selects(row) {
				names = append(names, row.name)
			}
		}
	}
	return names
}

// A clusterRun measures trials on each of the programs.
type clusterRun struct {
	options
	programs []program
	dir      string    // for files of the servers
	log      io.Writer // gets a line per figure
}

// compare runs a trial at each size, with the programs in turn. A failure leaves a hole and is part of the error.
func (r clusterRun) compare(ctx context.Context, t trial) (rows []clusterRow, failed error) {
	for _, target := range t.rows {
		rows = append(rows, newClusterRow(target, r.sizeOf(t, 1), len(r.programs)))
	}
	for step, size := range trialSizes {
		if size.fraction < 1 && (t.size == 0 || !r.tenth) {
			continue
		}
		for range r.rounds {
			for server, p := range r.programs {
				if ctx.Err() != nil {
					return rows, failed
				}
				figures, err := r.measure(ctx, t, p, r.sizeOf(t, size.fraction))
				if err != nil {
					failed = errors.Join(failed, fmt.Errorf("%s, %s, %s: %w", rows[0].name, p.title(), size.name, err))
					figures = slices.Repeat([]float64{math.NaN()}, len(rows))
				}
				for i, row := range rows {
					row.figures[step][server] = append(row.figures[step][server], figures[i])
					fmt.Fprintf(r.log, "%s, %s, %s: %s\n", row.name, p.title(), size.name, row.unit.format(figures[i]))
				}
			}
		}
	}
	return rows, failed
}

// sizeOf returns a fraction of the trial's size, which is at least 1 if it has one.
func (r clusterRun) sizeOf(t trial, fraction float64) int {
	return max(int(math.Round(float64(t.size)*r.size*fraction)), min(t.size, 1))
}

// measure runs a trial once.
func (r clusterRun) measure(ctx context.Context, t trial, p program, size int) ([]float64, error) {
	ctx, cancel := context.WithTimeout(ctx, trialLimit)
	defer cancel()
	c, err := openClusterSite(ctx, t, p, r.dir)
	if err != nil {
		return nil, err
	}
	defer c.close()
	c.size = size
	c.window = r.timing.window
	figures, err := t.run(c)
	if err != nil {
		return nil, fmt.Errorf("%w\n%s", err, c.cluster.logTail())
	}
	return figures, nil
}

// benchCluster runs the cluster suite and prints its table.
func benchCluster(ctx context.Context, o options, programs []program, dir string, out, log io.Writer) (failed error) {
	report := report{out: out, markdown: o.markdown}
	report.facts(programs, fmt.Sprintf(
		"three new servers per trial, rounds in turn, %d of them, at %g of the full size", o.rounds, o.size))
	run, table := clusterRun{o, programs, dir, log}, clusterTable{programs: programs}
	for _, t := range trials() {
		if !slices.ContainsFunc(t.rows, o.selects) {
			continue
		}
		rows, err := run.compare(ctx, t)
		failed = errors.Join(failed, err)
		rows = slices.DeleteFunc(rows, func(r clusterRow) bool { return !o.selects(r.target) })
		table.rows = append(table.rows, rows...)
	}
	report.printf("\n%s\n%s\n", formatCells(table.cells(), o.markdown), table.legend())
	return errors.Join(failed, context.Cause(ctx), report.err)
}
