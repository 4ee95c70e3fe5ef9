package main

import (
	"fmt"
	"strings"
)

// A clusterRow holds the figures of one target.
type clusterRow struct {
	target
	size    int
	figures [len(trialSizes)][][]float64 // by size, program and round; not-a-number for a failure
}

func newClusterRow(t target, size, programs int) clusterRow {
	r := clusterRow{target: t, size: size}
	for step := range r.figures {
		r.figures[step] = make([][]float64, programs)
	}
	return r
}

// formatBound writes a floor or an aim.
func (t target) formatBound(bound float64) string {
	switch {
	case bound == 0:
		return absent
	case t.higher:
		return fmt.Sprintf("≥ %g", bound)
	}
	return fmt.Sprintf("≤ %g", bound)
}

// A clusterTable is the result of the cluster suite. The floors apply to the last program.
type clusterTable struct {
	programs []program
	rows     []clusterRow
}

// misses names the sizes at which a row misses its floor. Ratios count only if they are to nats-server.
func (t clusterTable) misses(r clusterRow) (sizes []string) {
	last := len(t.programs) - 1
	if t.programs[last].name != trellisName {
		return nil
	}
	for step, figures := range r.figures {
		missed := r.limit > 0 && median(figures[last]) > r.limit
		if r.floor > 0 && t.programs[0].name == natsName {
			ratio := median(ratios(figures[0], figures[last]))
			missed = missed || r.higher && ratio < r.floor || !r.higher && ratio > r.floor
		}
		if missed {
			sizes = append(sizes, trialSizes[step].name)
		}
	}
	return sizes
}

// cells returns the table's text, the head first.
func (t clusterTable) cells() [][]string {
	all := [][]string{{"trial: figure", "size", "at a tenth", "at full size", "floor", "aim", "verdict"}}
	for _, r := range t.rows {
		size, floor, verdict := absent, r.formatBound(r.floor), ""
		if r.size > 0 {
			size = formatCount(float64(r.size))
		}
		if r.limit > 0 {
			floor = "≤ " + r.unit.format(r.limit)
		}
		if sizes := t.misses(r); len(sizes) > 0 {
			verdict = "MISSED: " + strings.Join(sizes, ", ")
		}
		all = append(all, []string{
			r.name, size, formatRounds(r.unit.format, r.figures[0]), formatRounds(r.unit.format, r.figures[1]),
			floor, r.formatBound(r.aim), verdict,
		})
	}
	return all
}

func (t clusterTable) legend() string {
	var titles table
	for _, p := range t.programs {
		titles.servers = append(titles.servers, p.title())
	}
	missed := 0
	for _, r := range t.rows {
		if len(t.misses(r)) > 0 {
			missed++
		}
	}
	return fmt.Sprintf("%s\nFloors and aims are ratios to nats-server. %d of %d rows miss a floor.",
		titles.legend(), missed, len(t.rows))
}
