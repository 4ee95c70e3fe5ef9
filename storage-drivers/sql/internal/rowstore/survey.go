package rowstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// After a failover, several of the listed hosts may take writes, and only one of them has the latest data. A survey
// asks all of them for the store's row.

// surveyGrace is how long a survey waits for the other hosts once one has answered that lacks nothing known.
const surveyGrace = 2 * time.Second

// Standing is the place of a database server in its replication.
type Standing struct {
	Standby bool
	// Timeline rises when a standby is promoted. It is 0 if it is unknown.
	Timeline uint64
}

// finding is one host's part of a survey.
type finding struct {
	Host
	Standing
	row storeRow // zero if the host lacks the store's tables
	err error    // why the host has not answered
}

func (f *finding) takesWrites() bool { return f.err == nil && !f.Standby }

// survey has the findings in the order of the hosts, and what the store knew before it asked them.
type survey struct {
	store     *Store
	findings  []finding
	committed *storeRow // zero before the first opening
	timeline  uint64    // of the host of the last opening
}

func (s *Store) survey(ctx context.Context, hosts []Host) *survey {
	v := &survey{
		store: s, findings: make([]finding, len(hosts)), committed: s.lastCommit(), timeline: s.timeline.Load(),
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	hurry := sync.OnceFunc(func() { time.AfterFunc(surveyGrace, cancel) })
	var asking sync.WaitGroup
	for i, host := range hosts {
		asking.Go(func() {
			v.findings[i] = s.ask(ctx, host)
			if f := &v.findings[i]; f.takesWrites() && !v.lacksWrites(f) {
				hurry()
			}
		})
	}
	asking.Wait()
	return v
}

func (s *Store) ask(ctx context.Context, host Host) finding {
	ctx, cancel := context.WithTimeout(ctx, host.Timeout)
	defer cancel()
	db := sql.OpenDB(host.Probe)
	defer db.Close()
	f := finding{Host: host}
	conn, err := db.Conn(ctx)
	if err != nil {
		f.err = err
		return f
	}
	defer conn.Close()
	f.Standing, f.err = s.tables.Standing(ctx, conn)
	if f.err == nil {
		f.row, f.err = s.readRow(ctx, conn)
	}
	if errors.Is(f.err, sql.ErrNoRows) || f.err != nil && s.tables.Fault(f.err) == NoTable {
		f.err = nil
	}
	return f
}

// lacksWrites reports whether a host is known to lack something that this server has committed, now or before its
// start.
func (v *survey) lacksWrites(f *finding) bool {
	if v.committed.holder == "" {
		return f.row.epoch < v.store.claim.Epoch
	}
	return !f.row.includes(v.committed)
}

// isSuperseded reports whether a host is a former primary, whose later writes are those of another server.
func (v *survey) isSuperseded(f *finding) bool {
	return f.Timeline != 0 && f.Timeline < v.timeline && f.row.holder != v.committed.holder
}

// best returns the host that takes writes and has the latest data, or nil if none takes writes.
func (v *survey) best() (best *finding) {
	for i := range v.findings {
		f := &v.findings[i]
		switch {
		case !f.takesWrites():
		case best == nil:
			best = f
		case v.isSuperseded(f) != v.isSuperseded(best):
			if v.isSuperseded(best) {
				best = f
			}
		case cmp.Or(f.row.compare(&best.row), cmp.Compare(f.Timeline, best.Timeline)) > 0:
			best = f
		}
	}
	return best
}

// check fails if using a host would give up writes that another one has, or may have.
func (v *survey) check(ctx context.Context, best *finding) error {
	isProven := v.committed.holder != "" && !v.lacksWrites(best) && !v.isSuperseded(best)
	if isProven {
		return nil
	}
	if standby := v.standbyAhead(ctx, best); standby != nil {
		return fmt.Errorf("%s lacks writes that the standby %s has. Promote %[2]s, or bring its primary back. "+
			"To give those writes up, take %[2]s out of dsn and restart", best.Name, standby.Name)
	}
	silent := slices.IndexFunc(v.findings, func(f finding) bool { return f.err != nil })
	isOutdated := v.lacksWrites(best) && !v.isPromoted(best) || v.isSuperseded(best)
	if silent >= 0 && isOutdated {
		return fmt.Errorf("%s has an old state of the store, and %s, which may have the latest one, does not answer. "+
			"Bring %[2]s back. To give its writes up, take it out of dsn: %w",
			best.Name, v.findings[silent].Name, v.findings[silent].err)
	}
	return nil
}

// standbyAhead returns a standby that has later data than a host, or nil.
func (v *survey) standbyAhead(ctx context.Context, best *finding) *finding {
	for i := range v.findings {
		f := &v.findings[i]
		if f.err != nil || !f.Standby || f.row.compare(&best.row) <= 0 {
			continue
		}
		// The owner may have written between the two answers.
		if again := v.store.ask(ctx, best.Host); again.err != nil || f.row.compare(&again.row) > 0 {
			return f
		}
	}
	return nil
}

// isPromoted reports whether a host has succeeded the one that the store has written to. That is a failover, after
// which the former primary may never answer again.
func (v *survey) isPromoted(f *finding) bool {
	if f.Timeline != 0 && v.timeline != 0 {
		return f.Timeline > v.timeline
	}
	return v.committed.holder != "" && f.row.epoch == v.committed.epoch
}

func (v *survey) answering() (hosts []Host) {
	for _, f := range v.findings {
		if f.err == nil {
			hosts = append(hosts, f.Host)
		}
	}
	return hosts
}

func (v *survey) failures() (all error) {
	for _, f := range v.findings {
		all = errors.Join(all, f.err)
	}
	return all
}

// readTimeline returns the timeline of a connection's host, or 0 if that is unknown.
func (s *Store) readTimeline(ctx context.Context, conn *sql.Conn) uint64 {
	if s.tables.Standing == nil {
		return 0
	}
	standing, _ := s.tables.Standing(ctx, conn) // a broken connection also fails the next statement
	return standing.Timeline
}
