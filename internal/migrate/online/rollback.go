package online

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// closeNewTime is how long a rollback tries to close the new side. The way back must not depend on that.
const closeNewTime = 15 * time.Second

// Rollback closes the copies that a cutover has opened, if the new side can be reached, and reopens the old side.
func (m *Migration) Rollback(ctx context.Context) error {
	for _, name := range m.uncovered {
		m.warn("account %q is left as it is: no user of it was given", name)
	}
	limited, cancel := context.WithTimeout(ctx, closeNewTime)
	defer cancel()
	if err := m.eachAccount(limited, (*account).closeCopies); err != nil {
		m.warn("The new side may still take writes. Keep clients away from it, and run this command again: %v", err)
	}
	if err := m.eachAccount(ctx, (*account).reopen); err != nil {
		return err
	}
	m.report("The old side is open.")
	return nil
}

// reopen gives the originals their subjects back and resumes their consumers. It does what it can before it reports the
// streams and consumers that no server answers for.
func (a *account) reopen(ctx context.Context) error {
	l, err := a.from.streams(ctx)
	if err != nil {
		return err
	}
	for _, name := range a.migration.options.Exclude {
		delete(l.absent, name)
	}
	maps.DeleteFunc(l.absent, func(_, reason string) bool { return reason != "" }) // it has never run
	err = each(slices.Collect(maps.Values(l.found)), func(s *streamInfo) error {
		if s.closure != nil {
			if err := a.from.reopen(ctx, s); err != nil {
				return err
			}
		}
		consumers, err := a.from.consumers(ctx, s)
		return errors.Join(err, each(consumers, func(i *consumerInfo) error {
			return a.from.resume(ctx, s.config.Name, i)
		}))
	})
	return errors.Join(err, l.err(a.from.side, "streams"))
}

// closeCopies closes the streams that a cutover has opened, so that only one side takes writes.
func (a *account) closeCopies(ctx context.Context) error {
	if a.to == nil {
		return nil
	}
	originals, err := a.from.streams(ctx)
	if err != nil {
		return err
	}
	err = each(slices.Collect(maps.Values(originals.found)), func(s *streamInfo) error {
		if err := a.closeCopy(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", a.describe(s.config.Name), err)
		}
		return nil
	})
	return errors.Join(err, originals.err(a.from.side, "streams"))
}

func (a *account) closeCopy(ctx context.Context, original *streamInfo) error {
	name := original.config.Name
	state, err := a.to.stateOf(ctx, name)
	if err != nil || state == nil || state.Closed || state.Origin != original.origin() {
		return err
	}
	s, err := a.to.info(ctx, name, nil)
	if err != nil || s.closure != nil && s.closure.Replaceable {
		return err
	}
	if err := a.to.close(ctx, s, func(c *closure) { c.RolledBack = true }); err != nil {
		return err
	}
	if s.takesWrites() {
		if _, err := a.to.barrier(ctx, s); err != nil {
			return err
		}
	}
	consumers, err := a.to.consumers(ctx, s)
	if err == nil {
		err = each(consumers, func(i *consumerInfo) error { return a.to.pause(ctx, name, i) })
	}
	if err == nil {
		s, err = a.to.info(ctx, name, nil)
	}
	if err != nil {
		return err
	}
	theirs, ours := &original.State, &s.State
	if ours.LastSeq == theirs.LastSeq && (theirs.LastTime.IsZero() || !ours.LastTime.After(theirs.LastTime)) {
		return a.to.close(ctx, s, func(c *closure) { c.Replaceable = true })
	}
	a.migration.warn("%s has taken messages on the new side, which stay there: it ends at sequence %d, and at %d on "+
		"the old side", a.describe(name), ours.LastSeq, theirs.LastSeq)
	return nil
}
