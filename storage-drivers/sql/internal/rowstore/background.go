package rowstore

import (
	"context"
	"errors"
	"time"
)

const (
	// backgroundTick is the interval for reclaiming space and retrying failed work.
	backgroundTick = 10 * time.Second
	// A transaction in the background ends after sliceTime or sliceSteps. Batches wait for no more than one.
	sliceTime  = 25 * time.Millisecond
	sliceSteps = 64
	// quietCommits is the number of transactions in a tick below which a store is quiet.
	quietCommits = 100
)

// acquire locks the writer's connection and its state. Callers are served in order.
func (s *Store) acquire() (release func()) {
	s.writing <- struct{}{}
	return func() { <-s.writing }
}

// wake makes the background goroutine look for tasks.
func (s *Store) wake() {
	select {
	case s.kick <- struct{}{}:
	default:
	}
}

// background deletes hidden rows and reclaims space, until the store is closed.
func (s *Store) background() {
	ticker := time.NewTicker(backgroundTick)
	defer ticker.Stop()
	var before uint64 // commits at the last tick
	shrunk := false   // while the store was quiet, and nothing was committed since
	for {
		select {
		case <-s.closed:
			return
		case <-s.kick:
			s.deleteRemoved()
			continue
		case <-ticker.C:
		}
		s.deleteRemoved()
		commits := s.commits.Load()
		if s.tables.Shrink != nil && (!shrunk || commits != before) {
			quiet := commits-before < quietCommits
			done := s.inSlices("Shrinking the database failed", func(ctx context.Context) (bool, error) {
				return s.tables.Shrink(ctx, s.writer.conn, quiet)
			})
			shrunk = done && quiet
		}
		before = commits
	}
}

// deleteRemoved deletes the hidden rows, and then the remains of erased ones.
func (s *Store) deleteRemoved() {
	s.inSlices("Deleting removed records failed", s.reapSome)
	if s.tables.FinishErasure != nil {
		s.inSlices("Erasing removed records failed", s.eraseSome)
	}
}

// inSlices repeats a piece of work while it returns true, and reports whether it has come to its end. While batches are
// being written, it leaves them the connection half of the time.
func (s *Store) inSlices(failure string, do func(context.Context) (more bool, err error)) bool {
	for before := s.commits.Load(); ; {
		more, took, err := s.slice(do)
		if err != nil && !errors.Is(err, errHalted) && !errors.Is(err, ErrReaders) {
			s.config.Log.Warn(failure, "error", err)
		}
		if err != nil || !more {
			return err == nil
		}
		commits := s.commits.Load()
		if commits-before > 1 { // one is the slice itself
			select {
			case <-time.After(took):
			case <-s.closed:
			}
		}
		before = commits
	}
}

var errHalted = errors.New("the store cannot be written")

// slice does one piece of work with the writer's connection.
func (s *Store) slice(do func(context.Context) (bool, error)) (more bool, took time.Duration, err error) {
	defer s.acquire()()
	if s.halted || s.fenced != nil {
		return false, 0, errHalted
	}
	ctx, cancel := s.writeContext(s.lifetime)
	defer cancel()
	began := time.Now()
	if err = s.resume(ctx); err == nil {
		more, err = do(ctx)
	}
	return more, time.Since(began), err
}

// reapSome works on the tasks for one transaction.
func (s *Store) reapSome(ctx context.Context) (more bool, err error) {
	if !s.tasks {
		return false, nil
	}
	g := newGroup(s)
	began := time.Now()
	steps := 0
	err = s.tables.within(ctx, s.writer.conn, func() error {
		err := g.fence(ctx, s.applied)
		if err == nil {
			more, err = g.reap(ctx, func() bool {
				steps++
				return steps == sliceSteps || time.Since(began) >= sliceTime
			})
		}
		if err == nil {
			err = g.finish(ctx)
		}
		return err
	})
	if err != nil {
		s.unsure = true
		return false, err
	}
	s.takeOver(g)
	s.tasks = more
	return more, nil
}

// resume checks, on a new connection, the outcome of a failed background transaction, which may have been committed
// anyway. No batch is affected, so the epoch continues.
func (s *Store) resume(ctx context.Context) error {
	if !s.unsure {
		return nil
	}
	w, err := s.connect(ctx)
	if err != nil {
		return err
	}
	if _, err = s.tables.Prepare(ctx, w.conn); err == nil {
		err = s.tables.within(ctx, w.conn, func() error {
			g := &group{store: s, writer: w}
			if err := g.fence(ctx, s.applied); err != nil { // waits for the transaction in question
				return err
			}
			return s.loadLogs(ctx, &w.statements)
		})
	}
	if err != nil {
		w.discard()
		return err
	}
	s.label(ctx, w.conn)
	s.writer, s.unsure = w, false
	return nil
}
