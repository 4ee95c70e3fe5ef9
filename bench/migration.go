package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// A migrationRow compares `trellis migrate` with a reference, in milliseconds.
type migrationRow struct {
	name    string
	servers int     // on each side; 0 if the row starts its own
	floor   float64 // the highest ratio; 0 if the row has none
	measure func(*migration) (reference, migrating time.Duration, err error)
}

// The memory of these two rows is compared.
const (
	smallReturn = "back with 100 MB of 1 KiB messages, against backup and restore"
	largeReturn = "back with 1 GB of 1 KiB messages, against backup and restore"
	// maxMemoryGrowth allows for the timing of the garbage collector. Memory that grew with the data would be tenfold.
	maxMemoryGrowth = 1.25
)

// migrationRows returns those that were asked for.
func (o options) migrationRows() []migrationRow {
	copying := func(size int) func(*migration) (time.Duration, time.Duration, error) {
		return func(m *migration) (time.Duration, time.Duration, error) { return m.copy(int(o.size*1e9)/size, size) }
	}
	pausing := func(m *migration) (time.Duration, time.Duration, error) { return m.pause(max(int(o.size*100), 2)) }
	moving := func(m *migration) (time.Duration, time.Duration, error) {
		return m.moveStore(max(int(o.size*1e9)>>10, 1), 1<<10)
	}
	returning := func(bytes float64, size int) func(*migration) (time.Duration, time.Duration, error) {
		return func(m *migration) (time.Duration, time.Duration, error) { return m.back(int(o.size*bytes)/size, size) }
	}
	return slices.DeleteFunc([]migrationRow{
		{"1 GB of 1 KiB messages, against backup and restore", 1, 2, copying(1 << 10)},
		{"1 GB of 64 KiB messages, against backup and restore", 1, 2, copying(64 << 10)},
		{"pause of 100 streams, against their infos", 1, 10, pausing},
		{"pause of 100 replicated streams, against their infos", replicas, 10, pausing},
		{smallReturn, 1, 0, returning(1e8, 1<<10)},
		{largeReturn, 1, 0, returning(1e9, 1<<10)},
		{"back with 1 GB of 64 KiB messages, against backup and restore", 1, 0, returning(1e9, 64<<10)},
		{"store move of 1 GB, against store migrate", 0, 3, moving},
	}, func(r migrationRow) bool { return !o.run.MatchString(r.name) || o.skip.MatchString(r.name) })
}

// benchMigration runs the migration suite, from the first program to the second.
func benchMigration(ctx context.Context, o options, programs []program, dir string, out, log io.Writer) (failed error) {
	cells := [][]string{{"row", "reference ms", "migrate ms", "ratio", "floor", "missed", "peak memory"}}
	peaks := make(map[string]float64)
	for _, row := range o.migrationRows() {
		var reference, migrating, memory []float64
		var err error
		for round := 0; round < o.rounds && err == nil; round++ {
			m := migration{ctx: ctx, trellis: programs[1].path, dir: dir}
			var a, b time.Duration
			a, b, err = m.run(row, programs[0], programs[1])
			reference = append(reference, a.Seconds()*1000)
			migrating = append(migrating, b.Seconds()*1000)
			memory = append(memory, m.peakMemory)
			fmt.Fprintf(log, "%s: %v and %v\n", row.name, a, b)
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", row.name, err))
			continue
		}
		peaks[row.name] = slices.Max(memory)
		cells = append(cells, slices.Concat(
			[]string{row.name, formatDigits(median(reference)), formatDigits(median(migrating))},
			judged(median(ratios(reference, migrating)), row.floor), []string{formatBytes(peaks[row.name])}))
	}
	if small, large := peaks[smallReturn], peaks[largeReturn]; small > 0 && large > 0 {
		cells = append(cells, slices.Concat([]string{"memory of back with 1 GB, against 100 MB", "", ""},
			judged(large/small, maxMemoryGrowth), []string{formatBytes(large)}))
	}
	r := report{out: out, markdown: o.markdown}
	r.facts(programs, fmt.Sprintf("medians of %d rounds, new servers for each", o.rounds))
	r.printf("\n%s", formatCells(cells, o.markdown))
	return errors.Join(failed, r.err)
}

// judged returns the cells of a ratio, its floor, and whether it has missed that.
func judged(ratio, floor float64) []string {
	switch {
	case floor == 0:
		return []string{formatDigits(ratio), "", ""}
	case ratio > floor:
		return []string{formatDigits(ratio), fmt.Sprint(floor), "floor"}
	}
	return []string{formatDigits(ratio), fmt.Sprint(floor), ""}
}

// A migration is one round of a row.
type migration struct {
	ctx          context.Context
	trellis, dir string
	from, to     *site
	servers      int
	peakMemory   float64 // of the command, in bytes
}

func (m *migration) run(row migrationRow, from, to program) (reference, migrating time.Duration, err error) {
	if row.servers == 0 {
		return row.measure(m)
	}
	m.servers = row.servers
	var stop func()
	m.from, stop, err = m.open(from)
	if err != nil {
		return 0, 0, err
	}
	defer stop()
	m.to, stop, err = m.open(to)
	if err != nil {
		return 0, 0, err
	}
	defer stop()
	return row.measure(m)
}

// open starts one side, with the default durability of its program.
func (m *migration) open(p program) (*site, func(), error) {
	if m.servers == 1 {
		s, err := openSite(m.ctx, p, "", m.dir)
		return s, s.close, err
	}
	c, err := openClusterSite(m.ctx, trial{synced: true}, p, m.dir)
	if err != nil {
		return nil, nil, err
	}
	if err := c.connectTo(0); err != nil {
		c.close()
		return nil, nil, err
	}
	return &c.site, c.close, nil
}

func urlOf(s *site) string { return "nats://" + s.server.addr.String() }

// command runs a program and returns its output and its peak memory.
func (m *migration) command(name string, args ...string) (output string, memory float64, err error) {
	cmd := exec.CommandContext(m.ctx, name, args...)
	text, err := cmd.CombinedOutput()
	if err != nil {
		return "", 0, fmt.Errorf("%s: %w: %s", cmd, err, strings.TrimSpace(string(text)))
	}
	return string(text), float64(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss) * 1024, nil
}

func (m *migration) migrate(command ...string) (output string, err error) {
	sides := []string{"--from", urlOf(m.from), "--to", urlOf(m.to)}
	output, m.peakMemory, err = m.command(m.trellis, slices.Concat([]string{"migrate"}, command, sides)...)
	return output, err
}

// copy times a backup with its restore, and a whole cutover, of a stream of random messages.
func (m *migration) copy(messages, size int) (reference, migrating time.Duration, err error) {
	return m.againstBackup(messages, size, "cutover", "--yes")
}

// back is copy for the way from Trellis to nats-server.
func (m *migration) back(messages, size int) (reference, migrating time.Duration, err error) {
	m.from, m.to = m.to, m.from
	return m.againstBackup(messages, size, "back")
}

func (m *migration) againstBackup(
	messages, size int, command ...string,
) (reference, migrating time.Duration, err error) {
	if err := m.fill(max(messages, 1), size, ""); err != nil {
		return 0, 0, err
	}
	folder := filepath.Join(m.dir, "backup")
	syscall.Sync()
	began := time.Now()
	_, _, err = m.command("nats", "-s", urlOf(m.from), "stream", "backup", "--no-progress", "DATA", folder)
	if err == nil {
		_, _, err = m.command("nats", "-s", urlOf(m.to), "stream", "restore", "--no-progress", folder)
	}
	reference = time.Since(began)
	if err := errors.Join(err, os.RemoveAll(folder), m.to.api("STREAM.DELETE.DATA", "", "")); err != nil {
		return 0, 0, err
	}
	syscall.Sync()
	began = time.Now()
	_, err = m.migrate(command...)
	migrating = time.Since(began)
	return reference, migrating, errors.Join(err,
		m.to.api("STREAM.INFO.DATA", "", fmt.Sprintf(`"messages":%d,`, max(messages, 1))))
}

// fill creates a stream with random messages. more is added to its configuration, and begins with a comma.
func (m *migration) fill(messages, size int, more string) error {
	err := m.from.createStream("DATA", `"subjects":["data"]`+more)
	body, random := make([]byte, size), rand.NewChaCha8([32]byte{})
	for i := 1; i <= messages && err == nil; i++ {
		_, _ = random.Read(body) // it never fails
		if i%(2<<20/size) == 0 || i == messages {
			err = m.from.request("data", body, `"seq"`)
		} else {
			err = m.from.conn.Publish("data", body)
		}
	}
	return err
}

// pause times the infos of some streams, and the pause that a cutover reports while they take 1,000 messages a second.
func (m *migration) pause(streams int) (reference, paused time.Duration, err error) {
	name := func(i int) string { return fmt.Sprint("S", i%streams) }
	err = m.from.inParallel(streams, func(i int) error {
		return errors.Join(m.from.createStream(name(i), fmt.Sprintf(`"num_replicas":%d`, m.servers)),
			m.from.createConsumer(name(i), "reader", ""))
	})
	if err != nil {
		return 0, 0, err
	}
	ctx, stop := context.WithCancel(m.ctx)
	var publisher sync.WaitGroup
	defer publisher.Wait()
	defer stop()
	publisher.Go(func() {
		body := make([]byte, 128)
		for i := 0; pause(ctx, time.Millisecond) == nil && m.from.conn.Publish(name(i), body) == nil; i++ {
		}
	})
	var listings []float64
	for range 5 {
		began := time.Now()
		err := oneByOne(streams, func(i int) error { return m.from.api("STREAM.INFO."+name(i), "", "") })()
		if err != nil {
			return 0, 0, err
		}
		listings = append(listings, float64(time.Since(began)))
	}
	output, err := m.migrate("cutover", "--yes")
	if err != nil {
		return 0, 0, err
	}
	reported := regexp.MustCompile(`Writes paused for (\S+)\. `).FindStringSubmatch(output)
	if reported == nil {
		return 0, 0, fmt.Errorf("the cutover reports no pause: %s", output)
	}
	paused, err = time.ParseDuration(reported[1])
	return time.Duration(median(listings)), paused, err
}
