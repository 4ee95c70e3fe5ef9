package online

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// closeNewTime is how long a rollback tries to close the new side. The way back must not depend on that.
const closeNewTime = 15 * time.Second

// Rollback closes the copies that a cutover has opened, if the new side can be reached, and reopens the old side.
func (m *Migration) Rollback(ctx context.Context) error {
	if err := m.checkRollback(ctx); err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	for _, name := range m.uncovered {
		m.warn("account %q is left as it is: no user of it was given", name)
	}
	limited, cancel := context.WithTimeout(ctx, closeNewTime)
	defer cancel()
	if err := m.persist(limited, m.closeCopies); err != nil {
		m.warn("The new side may still take writes. Keep clients away from it, and run this command again: %v", err)
	}
	if err := m.persist(ctx, m.reopen); err != nil {
		return err
	}
	m.report("The old side is open.")
	return nil
}

func (m *Migration) checkRollback(ctx context.Context) error {
	unknown, err := m.unknownExclusions(ctx)
	if err != nil {
		return err
	}
	if len(unknown) > 0 {
		return errors.New(unknown[0])
	}
	return each(m.accounts, func(a *account) error { return a.checkNotSwapped(ctx) })
}

// listOriginals returns stand-ins for the streams that are not excluded. An error may come with them.
func (m *Migration) listOriginals(ctx context.Context) ([]*streamCopy, error) {
	found := make([][]*streamCopy, len(m.accounts))
	err := each(m.accounts, func(a *account) error {
		l, err := a.originals(ctx)
		if err != nil {
			return err
		}
		found[slices.Index(m.accounts, a)] = a.standIns(l.found)
		maps.DeleteFunc(l.absent, func(_, reason string) bool { return reason != "" }) // it has never run
		return l.err(a.from.side, "streams")
	})
	return slices.Concat(found...), err
}

// reopen gives the originals their subjects back and resumes their consumers. It leaves out those whose copies this
// command has found open. It does what it can before it reports the streams and consumers that no server answers for.
func (m *Migration) reopen(ctx context.Context) error {
	originals, err := m.listOriginals(ctx)
	originals = slices.DeleteFunc(originals, func(s *streamCopy) bool {
		c := s.account.copies[s.name]
		return c != nil && c.opened
	})
	stages, _ := newTopology(originals, nil).stages()
	for _, stage := range slices.Backward(stages) {
		err = errors.Join(err, eachCopy(stage, func(c *streamCopy) error {
			if c.original.closure == nil && c.original.reopened == nil {
				return nil
			}
			return c.account.from.reopen(ctx, c.original)
		}))
	}
	return errors.Join(err, eachCopy(originals, func(c *streamCopy) error {
		from := c.account.from
		consumers, err := from.consumers(ctx, c.original)
		return errors.Join(err, each(consumers, func(i *consumerInfo) error {
			if !i.pausedByMigration && i.config.PauseUntil.Equal(firstReleasePause()) {
				m.warn("%s: the consumer %q stays paused: resume it if an earlier version has paused it", c, i.Name)
			}
			return from.resume(ctx, c.name, i)
		}))
	}))
}

// closeCopies closes the streams that a cutover has opened, so that only one side takes writes.
func (m *Migration) closeCopies(ctx context.Context) error {
	originals, err := m.listOriginals(ctx)
	reachable := slices.DeleteFunc(slices.Clone(originals), func(c *streamCopy) bool { return c.account.to == nil })
	stages, _ := newTopology(reachable, nil).stages()
	for _, stage := range stages {
		err = errors.Join(err, eachCopy(stage, func(c *streamCopy) error {
			return c.account.closeCopy(ctx, c.original)
		}))
	}
	if err != nil {
		return err
	}
	return each(m.accounts, func(a *account) error { return a.reportNewStreams(ctx, originals) })
}

// reportNewStreams names the streams that only the new side has.
func (a *account) reportNewStreams(ctx context.Context, originals []*streamCopy) error {
	if a.to == nil {
		return nil
	}
	l, err := a.to.streams(ctx)
	if err != nil {
		return err
	}
	for _, c := range originals {
		if c.account == a {
			delete(l.found, c.name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(l.found)) {
		s := l.found[name]
		if s.config.Metadata[metakey.Origin] == "" && !slices.Contains(a.migration.options.Exclude, name) {
			a.migration.warn("%s exists only on the new side, where it stays as it is, with %d messages",
				a.describe(name), s.State.Messages)
		}
	}
	return l.err(a.to.side, "streams")
}

func (a *account) closeCopy(ctx context.Context, original *streamInfo) error {
	name := original.config.Name
	state, err := a.to.stateOf(ctx, name)
	if err != nil || state == nil || state.Closed {
		return err
	}
	if state.Origin != original.origin() {
		a.migration.warn("%s is another stream on the new side, where it stays as it is, with %d messages",
			a.describe(name), state.Messages)
		return nil
	}
	s, err := a.to.info(ctx, name)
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
		s, err = a.to.info(ctx, name)
	}
	if err != nil {
		return err
	}
	hasNew, err := a.reportNewConsumers(ctx, original, consumers)
	if err != nil {
		return err
	}
	surplus := s.State.Messages - min(s.State.Messages, original.State.Messages)
	if hasNew && surplus > 0 && s.config.Retention == api.InterestRetention {
		a.migration.warn("%s has %d more messages on the new side, which stay there", a.describe(name), surplus)
		return nil
	}
	contained, err := a.contains(ctx, original, &s.State)
	if err != nil {
		return err
	}
	if contained {
		return a.to.close(ctx, s, func(c *closure) { c.Replaceable = true })
	}
	a.migration.warn("%s has taken messages on the new side, which stay there: it ends at sequence %d, and at %d on "+
		"the old side", a.describe(name), s.State.LastSeq, original.State.LastSeq)
	return nil
}

// reportNewConsumers names the consumers of a copy that its original lacks, and reports whether there are any.
func (a *account) reportNewConsumers(
	ctx context.Context, original *streamInfo, consumers []*consumerInfo,
) (found bool, err error) {
	old, err := a.from.consumers(ctx, original)
	if err != nil {
		return false, err
	}
	for _, i := range consumers {
		if !i.config.Sourcing && !slices.ContainsFunc(old, func(o *consumerInfo) bool { return o.Name == i.Name }) {
			a.migration.warn("%s: the consumer %q exists only on the new side",
				a.describe(original.config.Name), i.Name)
			found = true
		}
	}
	return found, nil
}

// contains reports whether the last message of a copy is one that it has got from its original.
func (a *account) contains(ctx context.Context, original *streamInfo, copied *api.StreamState) (bool, error) {
	state := &original.State
	switch {
	case copied.LastSeq > state.LastSeq:
		return false, nil
	case copied.LastSeq < max(original.config.FirstSeq, 1):
		return true, nil
	case copied.LastSeq == state.LastSeq && original.isOpen(): // both sides may have taken as many
		return copied.LastTime.Equal(state.LastTime), nil
	case copied.LastSeq == state.LastSeq:
		return state.LastTime.IsZero() || !copied.LastTime.After(state.LastTime), nil
	}
	m, err := a.from.message(ctx, original.config.Name, 0, map[string]uint64{"seq": copied.LastSeq})
	if errors.Is(err, api.ErrNoMessageFound) {
		return false, nil
	}
	return err == nil && m.Time == copied.LastTime.UnixNano(), err
}
