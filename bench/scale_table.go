package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// The floors for CPU time: the most that Trellis may use at 10 N as a multiple of nats-server's, and the most that a
// bounded operation may grow from N to 10 N.
const (
	maxRatio  = 3
	maxGrowth = 3
)

// A unit is what a probe measures.
type unit int

const (
	milliseconds unit = iota // of the server's CPU time, unless a row says otherwise
	bytesUsed
	perSecond
	occurrences
)

func (u unit) format(v float64) string {
	switch {
	case math.IsNaN(v):
		return absent
	case u == bytesUsed:
		return formatBytes(v)
	case u == occurrences:
		return fmt.Sprintf("%.0f", v)
	case u == perSecond:
		return formatCount(v) + "/s"
	}
	if v < 0.1 {
		return formatDigits(v*1000) + " µs"
	}
	return formatDigits(v) + " ms"
}

// A scaleRow holds the figures of one probe.
type scaleRow struct {
	name    string
	probe   probe
	size    int                       // 10 N
	figures [len(scaleSteps)][]figure // by step and program; not-a-number where there is none
}

func newScaleRow(name string, p probe, programs int) scaleRow {
	r := scaleRow{name: name, probe: p}
	for step := range r.figures {
		r.figures[step] = slices.Repeat([]figure{{value: math.NaN()}}, programs)
	}
	return r
}

// ratio compares the last program with the first at one step.
func (r scaleRow) ratio(step int) float64 {
	figures := r.figures[step]
	return figures[len(figures)-1].value / figures[0].value
}

func (r scaleRow) growth(program int) float64 {
	return r.figures[1][program].value / r.figures[0][program].value
}

// A scaleTable is the result of the scale suite. The floors apply to the last program.
type scaleTable struct {
	programs []program
	rows     []scaleRow
}

// misses names the floors that a row misses.
func (t scaleTable) misses(r scaleRow) (floors []string) {
	last := len(t.programs) - 1
	if t.programs[last].name != trellisName {
		return nil
	}
	if r.probe.unit == milliseconds && t.programs[0].name == natsName && r.ratio(1) > maxRatio {
		floors = append(floors, "ratio")
	}
	if r.probe.bounded && r.growth(last) > maxGrowth {
		floors = append(floors, "growth")
	}
	for _, figures := range r.figures {
		if f := figures[last]; f.limit > 0 && f.value > f.limit {
			return append(floors, "limit "+formatBytes(f.limit))
		}
	}
	return floors
}

// cells returns the table's text, the head first.
func (t scaleTable) cells() [][]string {
	all := [][]string{{"state: figure", "10 N", "at N", "at 10 N", "growth", "floor"}}
	for _, r := range t.rows {
		line := []string{r.name, absent}
		if r.size > 0 {
			line[1] = formatCount(float64(r.size))
		}
		for step, figures := range r.figures {
			text := t.join(func(program int) string { return r.probe.unit.format(figures[program].value) })
			if ratio := r.ratio(step); len(figures) > 1 && !math.IsNaN(ratio) {
				text += " (" + formatDigits(ratio) + ")"
			}
			line = append(line, text)
		}
		line = append(line, t.join(func(program int) string { return formatOr(formatDigits, r.growth(program)) }), "")
		if floors := t.misses(r); len(floors) > 0 {
			line[len(line)-1] = "MISSED: " + strings.Join(floors, ", ")
		}
		all = append(all, line)
	}
	return all
}

// join returns one text per program, with arrows between them.
func (t scaleTable) join(text func(program int) string) string {
	texts := make([]string, len(t.programs))
	for i := range texts {
		texts[i] = text(i)
	}
	return strings.Join(texts, " → ")
}

func (t scaleTable) legend() string {
	missed := 0
	for _, r := range t.rows {
		if len(t.misses(r)) > 0 {
			missed++
		}
	}
	titles := t.join(func(program int) string { return t.programs[program].title() })
	if len(t.programs) > 1 {
		titles += " (ratio)"
	}
	return fmt.Sprintf("Each cell: %s. Times are server CPU per operation. %d of %d rows miss a floor.",
		titles, missed, len(t.rows))
}
