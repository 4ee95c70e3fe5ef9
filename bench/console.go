package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
)

const (
	// consoleFactor is how much larger the second size is, and consoleFloor the highest ratio of a page's times.
	consoleFactor = 100
	consoleFloor  = 3
)

// A consoleState is something that grows, with the pages that show it.
type consoleState struct {
	unit    string
	size    int // the larger one
	servers int
	fill    func(s *consoleSite) error
	pages   []consolePage
}

func consoleStates() []consoleState {
	streams, messages := (*consoleSite).addStreams, (*consoleSite).addMessages
	return []consoleState{
		{unit: "streams", size: 10_000, servers: 1, fill: streams, pages: streamPages()},
		{unit: "streams in a cluster", size: 10_000, servers: 3, fill: streams, pages: streamPages()},
		{unit: "messages", size: 10_000_000, servers: 1, fill: messages, pages: messagePages()},
		{unit: "messages in a cluster", size: 10_000_000, servers: 3, fill: messages, pages: messagePages()},
	}
}

func (s consoleState) rowName(p consolePage) string { return s.unit + ": " + p.name }

// consoleStates returns those that were asked for, with the pages that were.
func (o options) consoleStates() (states []consoleState) {
	for _, s := range consoleStates() {
		s.pages = slices.DeleteFunc(slices.Clone(s.pages), func(p consolePage) bool {
			return !o.run.MatchString(s.rowName(p)) || o.skip.MatchString(s.rowName(p))
		})
		s.size = max(int(float64(s.size)*o.size), consoleFactor)
		if len(s.pages) > 0 {
			states = append(states, s)
		}
	}
	return states
}

func (o options) consoleRowNames() (names []string) {
	for _, s := range o.consoleStates() {
		for _, p := range s.pages {
			names = append(names, s.rowName(p))
		}
	}
	return names
}

// benchConsole runs the console suite.
func benchConsole(ctx context.Context, o options, p program, dir string, out, log io.Writer) (failed error) {
	cells := [][]string{{"page", "size", "ms at a hundredth", "ms", "ratio", "floor", "missed"}}
	for _, state := range o.consoleStates() {
		fmt.Fprintf(log, "filling %d %s\n", state.size, state.unit)
		rows, err := state.measure(ctx, o, p, dir)
		cells = append(cells, rows...)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", state.unit, err))
		}
	}
	r := report{out: out, markdown: o.markdown}
	r.facts([]program{p}, fmt.Sprintf("medians of %d rounds, which alternate between the sizes", o.rounds))
	r.printf("\n%s", formatCells(cells, o.markdown))
	return errors.Join(failed, r.err)
}

// measure fills the state at both sizes, and returns a row of the table for each page.
func (s consoleState) measure(ctx context.Context, o options, p program, dir string) (rows [][]string, err error) {
	var sites [2]*consoleSite
	for i, size := range []int{s.size / consoleFactor, s.size} {
		sites[i], err = openConsoleSite(ctx, p, s.servers, size, dir)
		if err != nil {
			return nil, err
		}
		defer sites[i].close()
		if err := s.fill(sites[i]); err != nil {
			return nil, err
		}
	}
	for _, page := range s.pages {
		var times [2][]float64
		for round := range 2 * o.rounds {
			ms, err := sites[round%2].timePage(page, o.timing.window/10)
			if err != nil {
				return rows, err
			}
			times[round%2] = append(times[round%2], ms)
		}
		ratio := median(ratios(times[0], times[1]))
		var missed string
		if ratio > consoleFloor {
			missed = "floor"
		}
		rows = append(rows, []string{s.rowName(page), fmt.Sprint(s.size), formatDigits(median(times[0])),
			formatDigits(median(times[1])), formatDigits(ratio), fmt.Sprint(consoleFloor), missed})
	}
	return rows, nil
}
