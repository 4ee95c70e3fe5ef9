package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"
)

// soakSamples is how often the soak reads what the servers use.
const soakSamples = 60

// A resource is something of which a server must not use more and more.
type resource struct {
	name   string
	format func(float64) string
	slack  float64 // by how much its use may grow, besides soakGrowth
	read   func(*server) (float64, error)
}

// soakGrowth is the factor by which use may grow from the third quarter of a soak to the last.
const soakGrowth = 1.1

func resources() []resource {
	return []resource{
		{"private memory", formatBytes, 2 << 20, func(s *server) (float64, error) {
			_, private, err := residentMemory(s.pid)
			return private, err
		}},
		{"descriptors", formatCount, 4, func(s *server) (float64, error) {
			open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", s.pid))
			return float64(len(open)), err
		}},
		{"disk", formatBytes, 4 << 20, func(s *server) (float64, error) { return diskUse(s.addr.store) }},
	}
}

// quarters returns the median of each quarter of some samples, and whether the last two are level.
func (r resource) quarters(samples []float64) (medians []float64, flat bool) {
	for quarter := range slices.Chunk(samples, len(samples)/4) {
		medians = append(medians, median(quarter))
	}
	return medians, medians[3] <= medians[2]*soakGrowth+r.slack
}

// benchSoak runs a light mixed load on three servers. It fails if a task does, or if the use of a resource grows.
func benchSoak(ctx context.Context, o options, p program, dir string, out, log io.Writer) error {
	p.streams = durable.of(p.name)
	p.tls = true
	d, err := deploy(ctx, cluster(replicas), replicas, p, dir)
	if err != nil {
		return err
	}
	defer d.stop()
	load, err := startSoakLoad(ctx, d, log)
	if err != nil {
		return fmt.Errorf("%w\n%s", err, d.logTail())
	}
	samples, err := sampleResources(ctx, d, o.soak, log)
	tasks, errTasks := load.stop()
	if err != nil {
		return fmt.Errorf("%w\n%s", err, d.logTail())
	}
	used, errCPU := d.cpuTime()
	report := report{out: out, markdown: o.markdown}
	report.facts([]program{p}, fmt.Sprintf("three servers for %v, in which they used %v of CPU time; medians of %d "+
		"samples per quarter", o.soak, used.Round(time.Second), soakSamples/4))
	cells, errGrowth := soakTable(samples)
	report.printf("\n%s\n%s\n", formatCells(cells, o.markdown), formatCells(tasks, o.markdown))
	return errors.Join(errTasks, errCPU, errGrowth, report.err)
}

// sampleResources returns samples by resource and server.
func sampleResources(ctx context.Context, d *deployment, span time.Duration, log io.Writer) ([][][]float64, error) {
	all, start := resources(), time.Now()
	samples := make([][][]float64, len(all))
	for i := range samples {
		samples[i] = make([][]float64, len(d.servers))
	}
	for n := 1; n <= soakSamples; n++ {
		err := pause(ctx, time.Until(start.Add(span/soakSamples*time.Duration(n))))
		line := time.Since(start).Round(time.Second).String()
		for i, r := range all {
			line += "; " + r.name
			for k, s := range d.servers {
				value, failure := r.read(s)
				err = cmp.Or(err, failure)
				samples[i][k] = append(samples[i][k], value)
				line += " " + r.format(value)
			}
		}
		if err != nil {
			return nil, err
		}
		fmt.Fprintln(log, line)
	}
	return samples, nil
}

// soakTable returns the table's text, the head first, and an error for each use that grows.
func soakTable(samples [][][]float64) (cells [][]string, failed error) {
	cells = [][]string{{"resource", "first quarter", "second", "third", "last", "verdict"}}
	for i, r := range resources() {
		for k, series := range samples[i] {
			row := []string{fmt.Sprintf("%s of s%d", r.name, k)}
			medians, flat := r.quarters(series)
			for _, value := range medians {
				row = append(row, r.format(value))
			}
			verdict := "flat"
			if !flat {
				verdict = "GROWS"
				failed = errors.Join(failed, fmt.Errorf("the %s grows in the second half", row[0]))
			}
			cells = append(cells, append(row, verdict))
		}
	}
	return cells, failed
}
