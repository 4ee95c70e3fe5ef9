package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

const (
	indexMessages = 100_000_000 // of the large stream at full size; the small one has a tenth
	indexSubjects = 100
	indexStream   = "HISTORY"
	// indexLookups is how many gets, spread evenly over a stream, fill the cache of its index.
	indexLookups = 5000
)

// An indexRow compares a server with a large stream and one with a small stream.
type indexRow struct {
	name, unit string
	floor, aim float64 // for the ratio; 0 for none
	measure    func(*site) (float64, error)
}

// indexRows returns those that were asked for.
func (o options) indexRows() []indexRow {
	restart := func(signal syscall.Signal) func(*site) (float64, error) {
		return func(s *site) (float64, error) { return s.timeRestart(signal) }
	}
	return slices.DeleteFunc([]indexRow{
		{"restart time", "ms", 3, 1.5, restart(syscall.SIGTERM)},
		{"restart time after kill -9", "ms", 0, 0, restart(syscall.SIGKILL)},
		{"private memory after a restart", "MiB", 2, 1.2, memoryAfterLookups(0)},
		{"private memory after gets all over the stream", "MiB", 2, 1.2, memoryAfterLookups(indexLookups)},
		// These come last, since they change the streams.
		{"time of a purge by subject", "ms", 0, 0, duringPurge(func(p purgeTimes) time.Duration { return p.total })},
		{"longest publish meanwhile", "ms", 0, 0, duringPurge(func(p purgeTimes) time.Duration { return p.publish })},
	}, func(r indexRow) bool { return !o.run.MatchString(r.name) || o.skip.MatchString(r.name) })
}

// benchIndex runs the index suite.
func benchIndex(ctx context.Context, o options, p program, dir string, out, log io.Writer) (failed error) {
	var sites [2]*site
	for step, multiple := range scaleSteps {
		size := max(int(indexMessages*o.size)/scaleSteps[1], minSize) * multiple
		s, err := openHistory(ctx, p, size, cmp.Or(o.keep, dir), dir, log)
		if err != nil {
			return err
		}
		defer s.close()
		s.window = o.timing.window
		sites[step] = s
	}
	cells := [][]string{{
		"row", "unit", fmt.Sprint(sites[0].size, " messages"), fmt.Sprint(sites[1].size, " messages"),
		"ratio", "floor", "aim", "missed",
	}}
	for _, row := range o.indexRows() {
		figures, err := row.repeat(sites, o.rounds, log)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", row.name, err))
			continue
		}
		cells = append(cells, row.cells(figures[0], figures[1]))
	}
	r := report{out: out, markdown: o.markdown}
	r.facts([]program{p}, fmt.Sprintf("medians of %d rounds", o.rounds))
	r.printf("\n%s", formatCells(cells, o.markdown))
	return errors.Join(failed, r.err)
}

func (r indexRow) repeat(sites [2]*site, rounds int, log io.Writer) (figures [2][]float64, err error) {
	for round := range rounds {
		for step, s := range sites {
			figure, err := r.measure(s)
			if err != nil {
				return figures, fmt.Errorf("%w\n%s", err, s.server.logTail())
			}
			figures[step] = append(figures[step], figure)
		}
		small, large := formatDigits(figures[0][round]), formatDigits(figures[1][round])
		fmt.Fprintf(log, "%s: %s and %s %s\n", r.name, small, large, r.unit)
	}
	return figures, nil
}

func (r indexRow) cells(small, large []float64) []string {
	ratio := median(ratios(small, large))
	cells := []string{r.name, r.unit, formatDigits(median(small)), formatDigits(median(large)), formatDigits(ratio)}
	if r.floor == 0 {
		return append(cells, "", "", "")
	}
	missed := ""
	if ratio > r.floor {
		missed = "floor"
	}
	return append(cells, fmt.Sprint(r.floor), fmt.Sprint(r.aim), missed)
}

// openHistory starts a server on a store in stores, and publishes until its stream has size messages.
func openHistory(ctx context.Context, p program, size int, stores, dir string, log io.Writer) (*site, error) {
	p.open, p.startTimeout = true, scaleTimeout
	p.more = fmt.Appendf(nil, "jetstream { store_dir: %q }\n", filepath.Join(stores, fmt.Sprint("history-", size)))
	server, err := startServer(ctx, p, dir)
	if err != nil {
		return nil, err
	}
	s := &site{ctx: ctx, server: server, size: size}
	if err := s.connect(); err != nil {
		server.stop()
		return nil, err
	}
	began := time.Now()
	if err := s.fillHistory(); err != nil {
		s.close()
		return nil, fmt.Errorf("filling a stream with %d messages: %w\n%s", size, err, server.logTail())
	}
	_, private, err := residentMemory(server.pid)
	fmt.Fprintf(log, "%d messages: filled in %.1f s, with %.1f MiB of private memory\n",
		size, time.Since(began).Seconds(), private/(1<<20))
	return s, err
}

func (s *site) fillHistory() error {
	if err := s.createStream(indexStream, `"subjects":["history.*"]`); err != nil {
		return err
	}
	stored, err := s.countHistory()
	if err != nil {
		return err
	}
	var subjects [indexSubjects]string
	for i := range subjects {
		subjects[i] = fmt.Sprint("history.", i)
	}
	return s.publish(s.size-stored, 16, func(i int) string { return subjects[(stored+i)%indexSubjects] })
}

func (s *site) countHistory() (int, error) {
	m, err := s.conn.Request("$JS.API.STREAM.INFO."+indexStream, nil, scaleTimeout)
	if err != nil {
		return 0, err
	}
	var info struct{ State struct{ Messages int } }
	err = json.Unmarshal(m.Data, &info)
	return info.State.Messages, err
}

// timeRestart ends the server with a signal, and returns the milliseconds from its next start until the stream's info
// shows all messages.
func (s *site) timeRestart(signal syscall.Signal) (float64, error) {
	s.conn.Close()
	s.server.end(signal)
	began := time.Now()
	if err := s.server.launch(s.ctx); err != nil {
		return 0, err
	}
	if err := s.connect(); err != nil {
		return 0, err
	}
	stored, err := s.countHistory()
	if err == nil && stored != s.size {
		err = fmt.Errorf("%d of %d messages are there after a restart", stored, s.size)
	}
	return float64(time.Since(began)) / float64(time.Millisecond), err
}

// memoryAfterLookups measures the private memory after a restart, some gets by subject and sequence, and a pause.
func memoryAfterLookups(lookups int) func(*site) (float64, error) {
	return func(s *site) (float64, error) {
		if _, err := s.timeRestart(syscall.SIGTERM); err != nil {
			return 0, err
		}
		n := min(lookups, s.size/indexSubjects-1)
		for i := range n {
			query := fmt.Sprintf(`{"seq":%d,"next_by_subj":"history.%d"}`, 1+i*(s.size/(n+1)), i%indexSubjects)
			if err := s.api("STREAM.MSG.GET."+indexStream, query, `"seq"`); err != nil {
				return 0, err
			}
		}
		if err := pause(s.ctx, s.window); err != nil {
			return 0, err
		}
		_, private, err := residentMemory(s.server.pid)
		return private / (1 << 20), err
	}
}

// purgeTimes are those of one purge, and of the slowest publish while it ran.
type purgeTimes struct{ total, publish time.Duration }

// duringPurge purges a subject of the history while one client publishes, and returns one of the times in milliseconds.
func duringPurge(figure func(purgeTimes) time.Duration) func(*site) (float64, error) {
	return func(s *site) (float64, error) {
		subject, err := s.firstSubject()
		if err != nil {
			return 0, err
		}
		var times purgeTimes
		purged, began := make(chan error, 1), time.Now()
		go func() {
			purged <- s.api("STREAM.PURGE."+indexStream, fmt.Sprintf(`{"filter":%q}`, subject), `"success"`)
		}()
		for {
			sent := time.Now()
			if err := s.request("history.recent", nil, `"seq"`); err != nil {
				return 0, err
			}
			times.publish = max(times.publish, time.Since(sent))
			select {
			case err := <-purged:
				times.total = time.Since(began)
				return float64(figure(times)) / float64(time.Millisecond), err
			case <-time.After(time.Millisecond):
			}
		}
	}
}

// firstSubject returns the subject of the history's oldest message.
func (s *site) firstSubject() (string, error) {
	query := []byte(`{"seq":1,"next_by_subj":"history.*"}`)
	m, err := s.conn.Request("$JS.API.STREAM.MSG.GET."+indexStream, query, scaleTimeout)
	if err != nil {
		return "", err
	}
	var found struct{ Message struct{ Subject string } }
	if err := json.Unmarshal(m.Data, &found); err != nil || found.Message.Subject == "" {
		return "", fmt.Errorf("no first message in %s", m.Data)
	}
	return found.Message.Subject, nil
}
