package online

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/bytesize"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/internal/migrate/transfer"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	// The old side is closed once a pass takes at most shortPass, or after maxPasses.
	shortPass = 50 * time.Millisecond
	maxPasses = 10
	// Paused consumers get ackTime for their outstanding acknowledgements, but only ackSilence if none arrives.
	ackTime    = 3 * time.Second
	ackSilence = 300 * time.Millisecond
	// linkTime is how long mirrors and sources get to come to rest. It covers two of their heartbeats.
	linkTime     = 3 * time.Second
	pollInterval = 20 * time.Millisecond
	// liveAttempts is how often an exact copy is tried of a stream that cannot be stopped.
	liveAttempts = 3
)

// closing is the state of a stream during a cutover.
type closing struct {
	closed    bool   // the original has been closed
	fenced    bool   // and has passed the barrier, or needs none
	fence     uint64 // the last sequence that the barrier has told
	consumers []*consumerInfo
	// prepared says that the copy has consumers which cannot have moved since. The original then had preparedCount.
	prepared      bool
	preparedCount int
}

// Cutover closes the old side, completes and verifies the copies, and opens them. It continues one that was
// interrupted. If it fails before it has opened a copy, it reopens the old side.
func (m *Migration) Cutover(ctx context.Context) error {
	m.cuttingOver = true
	m.stopSync(ctx)
	stop := m.reportProgress(ctx)
	err := m.approach(ctx)
	stop()
	if err != nil {
		return m.explain(err)
	}
	m.committed = m.anyCopy(func(c *streamCopy) bool { return c.opened })
	if m.committed && !m.anyCopy(func(c *streamCopy) bool { return !c.opened }) {
		m.report("The new side is open already.")
		return m.tidy(ctx)
	}
	pause, err := m.switchOver(ctx)
	if err != nil && !m.committed {
		return m.abort(context.WithoutCancel(ctx), err)
	}
	if err != nil {
		return m.explain(err)
	}
	m.reportResult(pause)
	return m.tidy(ctx)
}

func (m *Migration) tidy(ctx context.Context) error {
	if err := m.eachAccount(ctx, (*account).tidy); err != nil {
		return fmt.Errorf("the new side is open, but: %w", err)
	}
	return nil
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
	return slices.ContainsFunc(m.accounts, func(a *account) bool { return slices.ContainsFunc(a.sorted(), is) })
}

// explain adds to an error in which state it leaves the two sides.
func (m *Migration) explain(err error) error {
	if !m.anyCopy(func(c *streamCopy) bool { return c.closed || c.original.closure != nil }) {
		m.warn("The cutover has failed before closing the old side.")
		return err
	}
	m.warn("The old side stays closed, and the new one may be open in part. " +
		"Run `trellis migrate cutover` again to finish, or `trellis migrate rollback`.")
	return err
}

// abort reopens the old side.
func (m *Migration) abort(ctx context.Context, cause error) error {
	m.warn("The cutover has failed before opening the new side. Reopening the old one.")
	if err := m.eachAccount(ctx, (*account).reopen); err != nil {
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
	for _, a := range m.accounts {
		for _, c := range a.sorted() {
			c.attached = false // a new side that has failed meanwhile should show before the old one is closed
		}
	}
	if err := m.approach(ctx); err != nil {
		return 0, err
	}
	if err := m.eachAccount(ctx, (*account).prepareEarly); err != nil {
		return 0, err
	}
	m.report("Closing the old side.")
	began := time.Now()
	limited, cancel := context.WithTimeoutCause(ctx, m.options.MaxPause,
		finalf("the copies were not complete within --max-pause (%v)", m.options.MaxPause))
	defer cancel()
	if err := m.eachAccount(limited, (*account).finish); err != nil {
		return 0, err
	}
	if ctx.Err() != nil {
		return 0, context.Cause(ctx)
	}
	m.committed = true
	err = m.eachAccount(ctx, (*account).open)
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

// finish closes the originals, and makes the copies ready to be opened.
func (a *account) finish(ctx context.Context) error {
	var giveUpAt time.Time
	for {
		closing := eachCopy(a.sorted(), func(c *streamCopy) error { return c.close(ctx) })
		current, err := a.refresh(ctx) // also after a failure, so that the next attempt knows what has changed
		if err := errors.Join(closing, err); err != nil {
			return err
		}
		if slices.ContainsFunc(current, func(c *streamCopy) bool { return !c.fenced }) { // it has just been created
			continue
		}
		live := make(map[*streamCopy]bool)
		for _, c := range current {
			live[c] = c.isLive(make(map[*streamCopy]bool))
		}
		if err := eachCopy(current, func(c *streamCopy) error { return c.finish(ctx, live[c]) }); err != nil {
			return err
		}
		if giveUpAt.IsZero() {
			giveUpAt = time.Now().Add(linkTime)
		}
		settled, err := a.settleLinks(ctx, time.Now().After(giveUpAt))
		if err != nil {
			return err
		}
		if settled {
			return eachCopy(current, func(c *streamCopy) error { return c.prepare(ctx) })
		}
		if err := sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// close closes the original, and waits for the messages that it has queued.
func (c *streamCopy) close(ctx context.Context) (err error) {
	s := c.original
	if c.fenced || !s.takesWrites() {
		c.fenced = true
		return nil
	}
	if s.closure == nil {
		if err := c.account.from.close(ctx, s, nil); err != nil {
			return err
		}
	}
	c.closed = true
	c.fence, err = c.account.from.barrier(ctx, s)
	c.fenced = err == nil
	return err
}

// finish reads the original's consumers, and makes the copy exact. live says that the original cannot be stopped.
func (c *streamCopy) finish(ctx context.Context, live bool) (err error) {
	if c.opened {
		return nil
	}
	c.prepared = c.prepared && c.original.State.Consumers == c.preparedCount
	if !c.prepared {
		c.consumers, err = c.account.from.consumers(ctx, c.original)
	}
	if err != nil {
		return err
	}
	// A message that an acknowledgement has removed meanwhile would stay in the copy for ever.
	stale := !c.prepared && len(c.consumers) > 0 && c.original.config.Retention != api.LimitsRetention
	backoff := wait.Backoff{First: time.Millisecond, Limit: pollInterval}
	for attempt, began := 1, time.Now(); ; attempt++ {
		if stale {
			if err := c.refresh(ctx); err != nil {
				return err
			}
		}
		stale = true
		if c.original.closure == nil && c.original.takesWrites() {
			return finalf("old side: something has reopened it, such as a rollback or an application that updates it")
		}
		if c.original.State.LastSeq < c.fence {
			if time.Since(began) > longDrain {
				c.fenced = false
				return fmt.Errorf("old side: it has not stored message %d yet", c.fence)
			}
			if err := sleep(ctx, backoff.Next()); err != nil {
				return err
			}
			continue
		}
		exact, err := c.follow(ctx)
		if err != nil {
			return err
		}
		if exact {
			return c.checkSize(ctx)
		}
		if live && attempt >= liveAttempts {
			return nil
		}
	}
}

// checkSize compares the sizes of an exact copy and its original. It finds what the checksums cannot: that the old side
// has changed the messages on their way to this client, as a transform of Trellis does.
func (c *streamCopy) checkSize(ctx context.Context) error {
	s := &c.original.State
	if c.opened || c.state.Messages != s.Messages || c.state.Bytes == s.Bytes {
		return nil
	}
	text := fmt.Sprintf("the copy has %d bytes, and the old side counts %d", c.state.Bytes, s.Bytes)
	isTrellis, err := c.account.from.takesCopies(ctx)
	if isTrellis {
		return finalf("%s: do transforms change what the user reads?", text)
	}
	c.account.migration.warn("%s: %s, although the messages and their checksums match", c, text)
	return err
}

// settleLinks reports whether all mirrors and sources fit their upstreams. With giveUp it accepts those that do not.
func (a *account) settleLinks(ctx context.Context, giveUp bool) (bool, error) {
	a.links = a.findLinks()
	var unsettled atomic.Bool
	err := each(a.links, func(l *link) error {
		settled, err := l.settle(ctx)
		if !settled && err == nil && giveUp {
			a.migration.warn("%s has not caught up with %q, and continues after its sequence %d on the new side",
				l.follower, l.upstream.name, l.offset())
		} else if !settled {
			unsettled.Store(true)
		}
		return err
	})
	return !unsettled.Load(), err
}

// open opens the copies. After a failure it completes again those that are still closed.
func (a *account) open(ctx context.Context) error {
	if slices.ContainsFunc(a.sorted(), func(c *streamCopy) bool { return !c.attached }) {
		if err := a.finish(ctx); err != nil {
			return err
		}
	}
	return eachCopy(a.sorted(), func(c *streamCopy) error {
		if c.opened {
			return nil
		}
		_, err := c.request(ctx, transfer.Open, &transfer.OpenRequest{Expect: c.state})
		c.attached, c.opened = err == nil, err == nil
		return err
	})
}

func (m *Migration) reportResult(pause time.Duration) {
	var streams, consumers int
	var messages, bytes uint64
	for _, a := range m.accounts {
		for _, c := range a.sorted() {
			streams++
			consumers += c.state.Consumers
			messages += c.state.Messages
			bytes += c.state.Bytes
		}
	}
	m.report("Verified counts and checksums. Streams: %d, consumers: %d, messages: %d (%s).",
		streams, consumers, messages, bytesize.Format(bytes))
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
		if s == nil || s.config.Metadata[transfer.OriginKey] == "" {
			return nil
		}
		return a.to.update(ctx, s, nil, func(metadata map[string]string) { delete(metadata, transfer.OriginKey) })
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
		if c == nil || s.takesWrites() && s.closure == nil || !growsByItself && s.State.LastSeq > c.state.Last {
			err = errors.Join(err, finalf("%s: the old side has taken writes that the new one lacks", a.describe(name)))
		}
	}
	return err
}
