package online

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/bytesize"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	// The old side is closed once a pass takes at most shortPass, or after maxPasses.
	shortPass = 50 * time.Millisecond
	maxPasses = 10
	// Paused consumers get ackTime for their outstanding acknowledgements, but only ackSilence if none arrives.
	ackTime      = 3 * time.Second
	ackSilence   = 300 * time.Millisecond
	pollInterval = 20 * time.Millisecond
)

// Cutover closes the old side, completes and verifies the copies, and opens them. It continues one that was
// interrupted. If it fails before it has opened a copy, it reopens the old side.
func (m *Migration) Cutover(ctx context.Context) error {
	m.cuttingOver = true
	m.stopSync(ctx)
	stop := m.reportProgress(ctx)
	err := m.approach(ctx)
	stop()
	if err == nil {
		err = m.persist(ctx, func(ctx context.Context) error {
			_, err := m.currentTopology(ctx)
			return err
		})
	}
	if err != nil {
		return m.explain(err)
	}
	for _, c := range m.copies() {
		c.wasClosed = c.original.closure != nil
	}
	if m.anyCopy(isOpened) && !m.anyCopy(func(c *streamCopy) bool { return !c.opened }) {
		return m.confirmOpen(ctx)
	}
	unverified := m.unverified(m.copies())
	earlier := slices.DeleteFunc(m.copies(), func(c *streamCopy) bool { return !c.opened })
	m.committed = len(earlier) > 0 && m.wasInterrupted()
	pause, err := m.switchOver(ctx)
	m.committed = m.committed || m.anyCopy(func(c *streamCopy) bool { return c.opened && c.closed && !c.wasClosed })
	if err != nil && !m.committed {
		return m.abort(context.WithoutCancel(ctx), err)
	}
	if err != nil {
		return m.explain(err)
	}
	if err := m.tidy(ctx, earlier); err != nil {
		return err
	}
	m.reportResult(pause, unverified)
	return nil
}

func isOpened(c *streamCopy) bool { return c.opened }

// wasInterrupted reports whether the streams that are still to move have been closed by an earlier command. If not, the
// open copies have moved by themselves.
func (m *Migration) wasInterrupted() bool {
	return m.anyCopy(func(c *streamCopy) bool { return !c.opened && c.wasClosed }) ||
		!m.anyCopy(func(c *streamCopy) bool { return !c.opened && c.original.isOpen() })
}

// confirmOpen ends a cutover that has found every copy open.
func (m *Migration) confirmOpen(ctx context.Context) error {
	err := m.tidy(ctx, m.copies())
	if err == nil {
		m.report("The new side is open already.")
	}
	return err
}

// checkPaused fails if a consumer of a moved stream delivers on the old side. It extends a pause that would end.
func (c *streamCopy) checkPaused(ctx context.Context) error {
	consumers, err := c.account.from.consumers(ctx, c.original)
	for _, i := range consumers {
		if i.Paused {
			err = errors.Join(err, c.account.from.pause(ctx, c.name, i))
		} else if c.account.canPause && i.needsPause() {
			return finalf("its consumer %q delivers on both sides: pause or delete it on the old side, or run "+
				"`trellis migrate rollback` with --to", i.Name)
		}
	}
	return err
}

// tidy ends a cutover. It also checks the consumers of the streams that an earlier command has moved.
func (m *Migration) tidy(ctx context.Context, earlier []*streamCopy) error {
	tidying := m.eachAccount(ctx, (*account).tidy)
	if err := eachCopy(m.copies(), func(c *streamCopy) error { return c.preserve(ctx) }); err != nil {
		m.warn("The old side may not stay as a rollback needs it: %v", err)
	}
	checking := m.persist(ctx, func(ctx context.Context) error {
		return eachCopy(earlier, func(c *streamCopy) error { return c.checkPaused(ctx) })
	})
	if err := errors.Join(tidying, checking); err != nil {
		return fmt.Errorf("the new side is open, but: %w", err)
	}
	return nil
}

// preserve keeps a moved original as it is. It marks one that had no subjects to close, so that a later cutover knows
// that it has moved, and lifts the thresholds of its consumers.
func (c *streamCopy) preserve(ctx context.Context) error {
	from := c.account.from
	expires := func(i *consumerInfo) bool { return i.config.InactiveThreshold > 0 }
	needsMark := !c.original.takesWrites() && c.original.closure == nil
	if !needsMark && !c.wasClosed && !slices.ContainsFunc(c.consumers, expires) {
		return nil
	}
	s, err := from.info(ctx, c.name)
	if err == nil && needsMark && !s.takesWrites() {
		err = from.close(ctx, s, nil)
	}
	if err != nil {
		return err
	}
	consumers, err := from.consumers(ctx, s)
	return errors.Join(err, each(consumers, func(i *consumerInfo) error {
		if err := from.liftThreshold(ctx, c.name, i); err != nil {
			return fmt.Errorf("the consumer %q will end at its inactive_threshold: %w", i.Name, err)
		}
		return nil
	}))
}

// approach copies until little is left.
func (m *Migration) approach(ctx context.Context) error {
	var previous time.Duration
	for pass := range maxPasses {
		began := time.Now()
		if err := m.eachAccount(ctx, (*account).catchUp); err != nil {
			return err
		}
		took := time.Since(began)
		if took <= shortPass || pass > 1 && took >= previous {
			break
		}
		previous = took
	}
	return nil
}

func (m *Migration) anyCopy(is func(*streamCopy) bool) bool {
	return slices.ContainsFunc(m.copies(), is)
}

// explain adds to an error in which state it leaves the two sides.
func (m *Migration) explain(err error) error {
	stranded := func(c *streamCopy) bool { return !c.opened && (c.closed || c.original.closure != nil) }
	if !m.committed && !m.anyCopy(stranded) {
		m.warn("The cutover has failed before closing the old side.")
		return err
	}
	m.warn("The old side stays closed, and the new one may be open in part. " +
		"Run `trellis migrate cutover` again to finish, or `trellis migrate rollback`.")
	return err
}

// abort reopens the old side, but for the streams that have moved earlier.
func (m *Migration) abort(ctx context.Context, cause error) error {
	m.warn("The cutover has failed before opening the new side. Reopening the old one.")
	if err := m.persist(ctx, m.reopen); err != nil {
		m.warn("The old side could not be reopened: run `trellis migrate rollback`.")
		return errors.Join(cause, err)
	}
	m.warn("The old side is open again.")
	return cause
}

// switchOver returns for how long no side took writes.
func (m *Migration) switchOver(ctx context.Context) (pause time.Duration, err error) {
	if err := m.eachAccount(ctx, (*account).pauseConsumers); err != nil {
		return 0, err
	}
	for _, c := range m.copies() {
		c.attached = false // a new side that has failed meanwhile should show before the old one is closed
	}
	if err := m.approach(ctx); err != nil {
		return 0, err
	}
	if err := m.persist(ctx, m.awaitOffsets); err != nil {
		return 0, err
	}
	if err := m.eachAccount(ctx, (*account).checkConsumers); err != nil {
		return 0, err
	}
	if err := m.persist(ctx, m.prepareEarly); err != nil {
		return 0, err
	}
	m.report("Closing the old side.")
	began := time.Now()
	limited, cancel := context.WithTimeoutCause(ctx, m.options.MaxPause,
		finalf("the copies were not complete within --max-pause (%v)", m.options.MaxPause))
	defer cancel()
	if err := m.persist(limited, m.finish); err != nil {
		return 0, err
	}
	if ctx.Err() != nil {
		return 0, context.Cause(ctx)
	}
	m.committed = true
	err = m.persist(ctx, m.open)
	return time.Since(began), err
}

// pauseConsumers stops deliveries, and gives clients time to acknowledge what they have.
func (a *account) pauseConsumers(ctx context.Context) error {
	if !a.canPause {
		return nil
	}
	if _, err := a.refresh(ctx); err != nil {
		return err
	}
	return eachCopy(a.sorted(), func(c *streamCopy) error {
		began := time.Now()
		for fewest, fellAt := -1, began; !c.opened; {
			consumers, err := a.from.consumers(ctx, c.original)
			var pending atomic.Int64
			if err == nil {
				err = each(consumers, func(i *consumerInfo) error {
					if i.config.AckPolicy != api.AckFlowControl {
						pending.Add(int64(i.NumAckPending))
					}
					return a.from.pause(ctx, c.name, i)
				})
			}
			if n := int(pending.Load()); fewest < 0 || n < fewest {
				fewest, fellAt = n, time.Now()
			}
			if err != nil || fewest == 0 || time.Since(fellAt) > ackSilence || time.Since(began) > ackTime {
				return err
			}
			if err := sleep(ctx, 2*pollInterval); err != nil {
				return err
			}
		}
		return nil
	})
}

// awaitOffsets fails unless the offset of every source is known, or is going to be once its upstream is closed.
func (m *Migration) awaitOffsets(ctx context.Context) error {
	for began := time.Now(); ; {
		t, err := m.currentTopology(ctx)
		if err == nil {
			err = examineAll(ctx, t.links)
		}
		if err != nil {
			return err
		}
		unknown := slices.DeleteFunc(t.links, func(l *link) bool { return l.doubt == "" || l.hopeful })
		if len(unknown) == 0 || time.Since(began) > doubtTime {
			return each(unknown, (*link).unknown)
		}
		if err := sleep(ctx, 5*pollInterval); err != nil {
			return err
		}
		if err := m.eachAccount(ctx, (*account).catchUp); err != nil {
			return err
		}
	}
}

// unverified returns what a cutover of some streams takes on trust.
func (m *Migration) unverified(streams []*streamCopy) (all []string) {
	for _, a := range m.accounts {
		own := slices.DeleteFunc(slices.Clone(streams), func(c *streamCopy) bool { return c.account != a })
		if text := a.unverifiedFeeds(own); text != "" {
			all = append(all, text)
		}
	}
	if len(m.options.Ignore) > 0 {
		all = append(all, fmt.Sprintf("what --ignore has confirmed about %q", m.options.Ignore))
	}
	return all
}

func (m *Migration) reportResult(pause time.Duration, unverified []string) {
	var streams, consumers int
	var messages, bytes uint64
	for _, c := range m.copies() {
		streams++
		consumers += c.state.Consumers
		messages += c.state.Messages
		bytes += c.state.Bytes
		unverified = append(unverified, c.unverifiedFilters()...)
		c.warnOfRepeats()
	}
	m.report("Verified counts and checksums. Streams: %d, consumers: %d, messages: %d (%s).",
		streams, consumers, messages, bytesize.Format(bytes))
	for _, text := range unverified {
		m.report("Not verified: %s.", text)
	}
	m.report("The new side is open. Writes paused for %v. Point the clients at it.", pause.Round(100*time.Microsecond))
}

// tidy removes the metadata that made the copies, and checks that the old side has stayed closed.
func (a *account) tidy(ctx context.Context) error {
	copies, err := a.to.streams(ctx)
	if err != nil {
		return err
	}
	err = eachCopy(a.sorted(), func(c *streamCopy) error {
		s := copies.found[c.name]
		if _, absent := copies.absent[c.name]; absent {
			return errLeaderless
		}
		if s == nil || s.config.Metadata[metakey.Origin] == "" {
			return nil
		}
		return a.to.update(ctx, s, nil, func(metadata map[string]string) { delete(metadata, metakey.Origin) })
	})
	if err != nil {
		return err
	}
	originals, err := a.originals(ctx)
	if err != nil {
		return err
	}
	for name, s := range originals.found {
		c := a.copies[name]
		growsByItself := len(s.config.Origins()) > 0 || s.config.AllowSchedules || s.config.MarkerTTL > 0
		if c == nil || s.isOpen() || !growsByItself && s.State.LastSeq > c.state.Last {
			err = errors.Join(err, finalf("%s: the old side has taken writes that the new one lacks", a.describe(name)))
		}
	}
	return err
}
