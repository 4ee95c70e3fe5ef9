package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
)

// A state is data that the scale suite builds once per server and size, and the figures that it measures on it.
type state struct {
	name    string
	size    int    // 10 N at full size, in the state's own unit; 0 if the state has no size
	maxFile string // the server's max_file; empty for the default
	fill    func(*site) error
	probes  []probe // measured in order; those that change the state much come last
}

// A probe is one row of the scale table.
type probe struct {
	name string
	unit unit
	// bounded says that the operation's result has a fixed size, so its cost must not grow with the state.
	bounded bool
	measure func(*site) (figure, error)
}

// A figure is one measured value. limit, if not 0, is the most that it may be.
type figure struct{ value, limit float64 }

// minSize is the smallest N. It leaves every probe something to find.
const minSize = 100

// scaleSteps are the two sizes, as multiples of N.
var scaleSteps = [2]int{1, 10}

// sizeAt returns the size of the state at one of the scaleSteps, when the whole suite is scaled by factor.
func (s state) sizeAt(step int, factor float64) int {
	n := max(int(float64(s.size)*factor)/scaleSteps[1], minSize)
	return n * scaleSteps[step]
}

func (s state) rowName(p probe) string { return s.name + ": " + p.name }

// states returns the states with the probes that were asked for.
func (o options) states() (chosen []state) {
	for _, s := range slices.Concat(cpuStates(), getStates(), spaceStates()) {
		s.probes = slices.DeleteFunc(s.probes, func(p probe) bool {
			return !o.run.MatchString(s.rowName(p)) || o.skip.MatchString(s.rowName(p))
		})
		if len(s.probes) > 0 {
			chosen = append(chosen, s)
		}
	}
	return chosen
}

// A scaleRun measures states on each of the programs.
type scaleRun struct {
	programs []program
	factor   float64       // scales all sizes
	window   time.Duration // for repeating one operation
	dir      string        // for files of the servers
	log      io.Writer     // gets a line per figure
}

// run measures the states. A failure leaves a hole in the table and is part of the error.
func (r scaleRun) run(ctx context.Context, states []state) (t scaleTable, failed error) {
	t.programs = r.programs
	for _, s := range states {
		rows := make([]scaleRow, len(s.probes))
		for i, p := range s.probes {
			rows[i] = newScaleRow(s.rowName(p), p, len(r.programs))
		}
		for step := range scaleSteps {
			if s.size == 0 && step == 0 {
				continue
			}
			for server := range r.programs {
				if ctx.Err() == nil {
					failed = errors.Join(failed, r.measureState(ctx, s, step, server, rows))
				}
			}
		}
		t.rows = append(t.rows, rows...)
	}
	return t, errors.Join(failed, context.Cause(ctx))
}

// measureState starts a server, fills the state and runs its probes.
func (r scaleRun) measureState(ctx context.Context, s state, step, server int, rows []scaleRow) (failed error) {
	p, size := r.programs[server], s.sizeAt(step, r.factor)
	where := fmt.Sprintf("%s, size %d", p.title(), size)
	if s.size == 0 {
		size, where = 0, p.title()
	}
	site, err := openSite(ctx, p, s.maxFile, r.dir)
	if err != nil {
		return fmt.Errorf("%s, %s: %w", s.name, where, err)
	}
	defer site.close()
	site.size, site.window = size, r.window
	start := time.Now()
	if err := s.fill(site); err != nil {
		return fmt.Errorf("%s, %s: filling: %w\n%s", s.name, where, err, site.server.logTail())
	}
	fmt.Fprintf(r.log, "%s, %s: filled in %.1f s\n", s.name, where, time.Since(start).Seconds())
	for i, probe := range s.probes {
		got, err := probe.measure(site)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s, %s: %w", rows[i].name, where, err))
			continue
		}
		rows[i].figures[step][server], rows[i].size = got, size
		fmt.Fprintf(r.log, "%s, %s: %s\n", rows[i].name, where, probe.unit.format(got.value))
	}
	return failed
}

// benchScale runs the scale suite and prints its table.
func benchScale(ctx context.Context, o options, programs []program, dir string, out, log io.Writer) error {
	report := report{out: out, markdown: o.markdown}
	report.facts(programs, fmt.Sprintf("one server per state and size, at %g of the full size; no accounts", o.size))
	t, err := scaleRun{programs, o.size, o.timing.window, dir, log}.run(ctx, o.states())
	report.printf("\n%s\n%s\n", formatCells(t.cells(), o.markdown), t.legend())
	return errors.Join(err, report.err)
}
