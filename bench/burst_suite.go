package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
)

// The rates of the reader form a ladder, in MB/s. One step is the distance from the suite's aim to its floor.
const (
	lowestReaderRate = 4
	readerRateFactor = 1.25
	readerRateSteps  = 31
)

// Slow readers leave the machine idle, so their trials overlap. A trial takes a slot for each slotRate MB/s begun.
// Small messages cost more CPU time, and a server that lacks it would seem to keep slower readers.
const (
	burstSlots      = 16
	slotRate        = 10
	slotRateOfSmall = 2
)

func readerRate(step int) float64 {
	return lowestReaderRate * math.Pow(readerRateFactor, float64(step))
}

// A burstCell is a row of the burst suite.
type burstCell struct {
	path             burstPath
	size, publishers int
}

func (c burstCell) name() string {
	return fmt.Sprintf("%s %d:1 %s", c.path.name, c.publishers, formatBurstSize(c.size))
}

func formatBurstSize(size int) string {
	if size >= 1<<10 {
		return fmt.Sprintf("%d KiB", size>>10)
	}
	return fmt.Sprintf("%d B", size)
}

func (c burstCell) slots(rate float64) int {
	perSlot := float64(slotRate)
	if c.size < 1<<10 {
		perSlot = slotRateOfSmall
	}
	return min(int(math.Ceil(rate/perSlot)), burstSlots)
}

// burstCells returns those that were asked for.
func (o options) burstCells() (cells []burstCell) {
	for _, path := range burstPaths() {
		for _, publishers := range []int{1, 4} {
			for _, size := range []int{128, 16 << 10, 512 << 10} {
				cells = append(cells, burstCell{path, size, publishers})
			}
		}
	}
	return slices.DeleteFunc(cells, func(c burstCell) bool {
		return !o.run.MatchString(c.name()) || o.skip.MatchString(c.name())
	})
}

// excludesBurst reports whether the command line has something that the burst suite would ignore.
func (o options) excludesBurst() bool {
	otherSuite := o.tenants || o.streaming || o.footprint || o.migrate || o.stock
	return otherSuite || o.excludesTenants() || o.server != "both" || o.generator != "raw"
}

// A rateSearch bisects the ladder for the slowest reader that a program keeps.
type rateSearch struct {
	cell    burstCell
	program program
	// The result is between these steps. high stays at readerRateSteps, above the ladder, while no reader was kept.
	low, high int
	err       error
}

func (s *rateSearch) done() bool { return s.low == s.high || s.err != nil }

func (s *rateSearch) next() int { return (s.low + s.high) / 2 }

func (s *rateSearch) record(kept bool, err error) {
	switch {
	case err != nil:
		s.err = fmt.Errorf("%s, %s: %w", s.cell.name(), s.program.title(), err)
	case kept:
		s.high = s.next()
	default:
		s.low = s.next() + 1
	}
}

// bisectAll advances the searches in step, so that trials at similar rates run at the same time.
func bisectAll(searches []*rateSearch, keeps func(s *rateSearch, rate float64) (bool, error)) {
	open := slices.Clone(searches)
	slots := make(chan struct{}, burstSlots)
	for len(open) > 0 {
		slices.SortStableFunc(open, func(a, b *rateSearch) int { return cmp.Compare(a.next(), b.next()) })
		var trials sync.WaitGroup
		for _, s := range open {
			rate := readerRate(s.next())
			needed := s.cell.slots(rate)
			for range needed {
				slots <- struct{}{}
			}
			trials.Go(func() {
				s.record(keeps(s, rate))
				for range needed {
					<-slots
				}
			})
		}
		trials.Wait()
		open = slices.DeleteFunc(open, (*rateSearch).done)
	}
}

// benchBurst runs the burst suite. The first program is the reference.
func benchBurst(ctx context.Context, o options, programs []program, dir string, out, log io.Writer) error {
	kept, keptErr := slowestKept(ctx, o, programs, dir, log)
	recovered, recoveredErr := recoveryTimes(ctx, o, programs, dir, log)
	r := report{out: out, markdown: o.markdown}
	r.facts(programs, fmt.Sprintf("bursts of %g and %g MiB, %d rounds, new servers for each trial",
		o.size*(burstBytes>>20), o.size*(recoveryBytes>>20), o.rounds))
	for _, rows := range [][][]string{kept, recovered} {
		if len(rows) > 1 {
			r.printf("\n%s", formatCells(rows, o.markdown))
		}
	}
	return errors.Join(keptErr, recoveredErr, r.err)
}

// slowestKept returns the table of the slowest readers that survive a burst.
func slowestKept(
	ctx context.Context, o options, programs []program, dir string, log io.Writer,
) (rows [][]string, failed error) {
	var searches []*rateSearch
	for _, cell := range o.burstCells() {
		for _, p := range slices.Repeat(programs, o.rounds) {
			searches = append(searches, &rateSearch{cell: cell, program: p, high: readerRateSteps})
		}
	}
	var logging sync.Mutex
	bisectAll(searches, func(s *rateSearch, rate float64) (bool, error) {
		kept, err := burstTrial{s.cell, o.size, rate}.run(ctx, s.program, dir)
		if err == nil {
			logging.Lock()
			defer logging.Unlock()
			fmt.Fprintf(log, "%s, %s, %s MB/s: kept %t\n", s.cell.name(), s.program.title(), formatDigits(rate), kept)
		}
		return kept, err
	})
	rows = [][]string{{"slowest reader kept, MB/s", programs[0].title(), programs[1].title(), "ratio", "missed"}}
	for ofCell := range slices.Chunk(searches, len(programs)*o.rounds) {
		row, err := burstRow(ofCell)
		if err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		rows = append(rows, row)
	}
	return rows, failed
}

// burstRow shows the medians of a cell's searches, which alternate between the reference and the measured program.
func burstRow(searches []*rateSearch) ([]string, error) {
	var steps [2][]int
	for i, s := range searches {
		if s.err != nil {
			return nil, s.err
		}
		steps[i%2] = append(steps[i%2], s.high)
	}
	slices.Sort(steps[0])
	slices.Sort(steps[1])
	reference, measured := steps[0][len(steps[0])/2], steps[1][len(steps[1])/2]
	var ratio, missed string
	if max(reference, measured) < readerRateSteps {
		ratio = fmt.Sprintf("%.2f", readerRate(measured)/readerRate(reference))
	}
	switch {
	case measured > reference+1, measured == readerRateSteps:
		missed = "floor"
	case measured > reference:
		missed = "aim"
	}
	return []string{searches[0].cell.name(), formatStep(reference), formatStep(measured), ratio, missed}, nil
}

func formatStep(step int) string {
	if step == readerRateSteps {
		return "none"
	}
	return formatDigits(readerRate(step))
}
