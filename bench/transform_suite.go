package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
)

// compiledSources returns the files of a program with the reference transforms, as seen from the module of trellis.
func compiledSources(main string) []string {
	return []string{"bench/compiled/drivers.go", "bench/compiled/" + main}
}

// transformRows returns the rows that were asked for.
func (o options) transformRows() []transformRow {
	return slices.DeleteFunc(transformRows(), func(r transformRow) bool {
		return !o.run.MatchString(r.name) || o.skip.MatchString(r.name)
	})
}

func (o options) transformRowNames() (names []string) {
	for _, r := range o.transformRows() {
		names = append(names, r.name)
	}
	for _, r := range o.orderRows() {
		names = append(names, r.name())
	}
	if o.measuresStart() {
		names = append(names, startRow)
	}
	if o.measuresCachedStart() {
		names = append(names, cachedStartRow)
	}
	return names
}

// compiledProgram returns trellis with the reference transforms.
func (o options) compiledProgram(ctx context.Context, dir string) (program, error) {
	if o.compiled != "" {
		return existing(trellisName, o.compiled)
	}
	p := program{name: trellisName, path: filepath.Join(dir, "compiled")}
	_, err := goTool(ctx, "..", append([]string{"build", "-o", p.path}, compiledSources("main.go")...)...)
	return p, err
}

// benchTransforms runs the transform suite.
func benchTransforms(ctx context.Context, o options, dir string, out, log io.Writer) (failed error) {
	reference, err := o.compiledProgram(ctx, dir)
	if err != nil {
		return err
	}
	measured := reference
	if o.trellis != "" {
		measured, err = existing(trellisName, o.trellis)
		if err != nil {
			return err
		}
	}
	cells := [][]string{{"200 B of JSON", "against", "its CPU µs", "CPU µs", "ratio", "floor", "aim", "missed"}}
	for _, row := range o.transformRows() {
		costs, err := row.compare(ctx, [2]program{reference, measured}, o, dir, log)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", row.name, err))
			continue
		}
		ratio := median(ratios(costs[0], costs[1]))
		cells = append(cells, []string{
			row.name, cmp.Or(row.reference, "no transform"),
			formatDigits(median(costs[0])), formatDigits(median(costs[1])), formatDigits(ratio),
			formatLimit(row.floor), formatLimit(row.aim), missedLimit(ratio, row.floor, row.aim),
		})
	}
	r := report{out: out, markdown: o.markdown}
	r.preface([]program{measured}, o)
	if len(cells) > 1 {
		r.printf("\n%s", formatCells(cells, o.markdown))
	}
	if len(o.orderRows()) > 0 {
		orders := orderBench{options: o, measured: measured, reference: reference, dir: dir, log: log}
		failed = errors.Join(failed, orders.report(ctx, &r))
	}
	if o.measuresStart() {
		failed = errors.Join(failed, reportStart(ctx, &r, o, measured))
	}
	if o.measuresCachedStart() {
		failed = errors.Join(failed, reportCachedStart(ctx, &r, o, measured, dir, log))
	}
	return errors.Join(failed, r.err)
}

// formatLimit writes a floor or an aim. A limit of 0 is none.
func formatLimit(limit float64) string {
	if limit == 0 {
		return absent
	}
	return strconv.FormatFloat(limit, 'g', -1, 64)
}

// missedLimit names the highest limit that a figure exceeds.
func missedLimit(figure, floor, aim float64) string {
	switch {
	case floor > 0 && figure > floor:
		return "floor"
	case aim > 0 && figure > aim:
		return "aim"
	}
	return ""
}

// compare returns the CPU microseconds per message by round, first of the reference and then of the transform.
func (r transformRow) compare(
	ctx context.Context, programs [2]program, o options, dir string, log io.Writer,
) (costs [2][]float64, err error) {
	places := [2]place{1: r.transform}
	if r.reference != "" {
		places[0] = byDriver(r.reference, "")
	}
	if r.referenceGuest != nil {
		places[0] = r.referenceGuest
		programs[0].path = cmp.Or(o.baseline, programs[0].path)
	}
	if r.inProcess {
		places[1] = byReferenceProcess(programs[0], r.reference)
	}
	start := r.start
	if start == nil {
		start = r.flood
	}
	for range o.rounds {
		for i, p := range programs {
			sc := scenario{name: r.name, counts: delivered, tenants: true, changed: places[i], start: start}
			p.startTimeout = scaleTimeout // a module in Go is compiled first
			sc.plugins = r.inProcess && i == 1
			got, err := measure(ctx, sc, rawSockets{}, p, dir, o.timing)
			if err != nil {
				return costs, err
			}
			costs[i] = append(costs[i], got.cpu)
			fmt.Fprintf(log, "%s, %s: %v\n", r.name, [2]string{"reference", "transform"}[i], got)
		}
	}
	return costs, nil
}

// flood sends orders to one receiver, which gets them under either subject.
func (r transformRow) flood(l *load, g generator) error {
	addr := l.addr.as(mapperUser)
	s := subscription{subjects: []string{transformed, renamed}, sid: 1}
	if err := l.addCounted(g.receive(addr, s)); err != nil {
		return err
	}
	return l.add(g.publish(addr, publication{subjects: []string{transformed}, header: r.header, payload: orderJSON}))
}
