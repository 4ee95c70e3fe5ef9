package online

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// This file is the part of a cutover in which no side takes writes.

const (
	// linkTime is how long mirrors and sources get to come to rest. It covers two of their heartbeats.
	linkTime = 3 * time.Second
	// doubtTime is how long the offset of a source may stay unknown while its follower does not change.
	doubtTime = retryTime + linkTime
	// liveAttempts is how often an exact copy is tried of a stream that cannot be stopped.
	liveAttempts = 3
)

// closing is the state of a stream during a cutover.
type closing struct {
	wasClosed bool   // by an earlier command
	closed    bool   // the original has been closed
	fenced    bool   // and has passed the barrier, or needs none
	fence     uint64 // the last sequence that the barrier has told
	// flushed says that all that the original has republished has arrived. It then ended at flushedTo.
	flushed   bool
	flushedTo uint64
	consumers []*consumerInfo
	// unacked has the lists of some consumers, by name. unlistable is why no further ones can be had.
	unacked    map[string]*unackedList
	unlistable error
	// prepared says that the copy has consumers which cannot have moved since. The original then had preparedCount.
	prepared      bool
	preparedCount int
}

// finish closes the originals, and makes the copies ready to be opened.
func (m *Migration) finish(ctx context.Context) error {
	for began := time.Now(); ; {
		t, err := m.currentTopology(ctx)
		if err != nil {
			return err
		}
		stages, _ := t.stages()
		if len(stages) == 0 {
			return nil
		}
		unflushed := func(c *streamCopy) bool { return !c.flushed }
		next := slices.IndexFunc(stages, func(stage []*streamCopy) bool {
			return slices.ContainsFunc(stage, unflushed)
		})
		streams, isLast := t.streams, next < 0 || next == len(stages)-1
		if !isLast {
			streams = stages[next]
		}
		settled, err := m.complete(ctx, t, streams, began)
		switch {
		case err != nil:
		case !settled:
			err = sleep(ctx, pollInterval)
		case isLast:
			return t.prepare(ctx)
		default:
			err = t.flush(ctx, streams)
			began = time.Now()
		}
		if err != nil {
			return err
		}
	}
}

// complete closes some streams and makes their copies exact. It reports whether nothing more is to be waited for.
func (m *Migration) complete(ctx context.Context, t *topology, streams []*streamCopy, began time.Time) (bool, error) {
	closing := eachCopy(streams, func(c *streamCopy) error { return c.close(ctx) })
	listing := each(m.accounts, func(a *account) error { // also after a failure, so that the next attempt is up to date
		_, err := a.refresh(ctx)
		return err
	})
	if err := errors.Join(closing, listing); err != nil {
		return false, err
	}
	if !slices.Equal(t.streams, m.copies()) { // one has been created or deleted
		return false, nil
	}
	for _, l := range t.links {
		if origins := l.follower.original.config.Origins(); !l.isAmong(origins) {
			return false, nil
		}
	}
	live := make(map[*streamCopy]bool)
	for _, c := range streams {
		live[c] = t.isLive(c)
	}
	if err := eachCopy(streams, func(c *streamCopy) error { return c.finish(ctx, live[c]) }); err != nil {
		return false, err
	}
	links := t.linksOf(streams)
	if err := examineAll(ctx, links); err != nil {
		return false, err
	}
	// What a follower stores later would be republished into a closed stream.
	patient := slices.ContainsFunc(t.feeds, func(f feed) bool {
		return slices.Contains(streams, f.from) && !f.from.flushed
	})
	settled, waited := true, time.Since(began)
	for _, l := range links {
		if l.doubt != "" && waited > doubtTime && time.Since(l.follower.changedAt) > doubtTime {
			return false, l.unknown()
		}
		mayGoOn := live[l.upstream] || !l.moves || waited > linkTime && !patient
		settled = settled && l.doubt == "" && l.fits && (l.rests || mayGoOn)
	}
	return settled, nil
}

// isAmong reports whether a stream still has the link at its place.
func (l *link) isAmong(origins []*api.StreamSource) bool {
	return l.index < len(origins) && (&link{origin: origins[l.index]}).key() == l.key()
}

func (t *topology) linksOf(followers []*streamCopy) []*link {
	return slices.DeleteFunc(slices.Clone(t.links), func(l *link) bool {
		return !slices.Contains(followers, l.follower)
	})
}

// examineAll examines links concurrently, but those of one follower in turn.
func examineAll(ctx context.Context, links []*link) error {
	var followers []*streamCopy
	byFollower := make(map[*streamCopy][]*link)
	for _, l := range links {
		if byFollower[l.follower] == nil {
			followers = append(followers, l.follower)
		}
		byFollower[l.follower] = append(byFollower[l.follower], l)
	}
	return eachCopy(followers, func(c *streamCopy) error {
		for _, l := range byFollower[c] {
			if err := l.examine(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

// flush waits until what some closed and complete streams have republished has arrived.
func (t *topology) flush(ctx context.Context, streams []*streamCopy) error {
	err := eachCopy(streams, func(c *streamCopy) (err error) {
		if c.closed && c.original.config.Republish != nil { // the response leaves the server after those messages
			_, err = c.account.from.barrier(ctx, c.original)
		}
		return err
	})
	if err == nil && slices.ContainsFunc(t.feeds, func(f feed) bool { return slices.Contains(streams, f.from) }) {
		err = sleep(ctx, shortDrain) // they may be on a route
	}
	if err != nil {
		return err
	}
	for _, c := range streams {
		c.flushed, c.flushedTo = true, c.original.State.LastSeq
	}
	return nil
}

// prepare gives the complete copies their consumers and offsets.
func (t *topology) prepare(ctx context.Context) error {
	if err := t.err(); err != nil { // the last messages may have shown a republisher
		return err
	}
	for _, f := range t.feeds {
		if c := f.from; c.flushed && !c.opened && c.original.State.LastSeq > c.flushedTo {
			return finalf("%s: it has stored messages from sequence %d on by itself, and has republished them "+
				"while %s was closed: try again when no schedule or delete marker is due",
				c, c.flushedTo+1, f.into)
		}
	}
	for _, l := range t.links {
		if l.moves && l.upstream.account != l.follower.account {
			if err := l.follower.identifyTarget(ctx); err != nil {
				return err
			}
		}
	}
	return eachCopy(t.streams, func(c *streamCopy) error { return c.prepare(ctx, t.links) })
}

// open opens the copies. After a failure it completes again those that are still closed.
func (m *Migration) open(ctx context.Context) error {
	if m.anyCopy(func(c *streamCopy) bool { return !c.attached }) {
		if err := m.finish(ctx); err != nil {
			return err
		}
	}
	t, err := m.survey(ctx, m.copies())
	if err != nil {
		return err
	}
	stages, _ := t.stages()
	for _, stage := range slices.Backward(stages) {
		if err := eachCopy(stage, func(c *streamCopy) error { return c.open(ctx) }); err != nil {
			return err
		}
	}
	return nil
}

func (c *streamCopy) open(ctx context.Context) error {
	if c.opened {
		return nil
	}
	_, err := c.request(ctx, transfer.Open, &transfer.OpenRequest{Expect: c.state})
	c.attached, c.opened = err == nil, err == nil
	return err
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
		c.consumers, err = c.pausedConsumers(ctx)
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
		if c.original.isOpen() {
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

// pausedConsumers lists the original's consumers. It pauses those that have been created or resumed during the cutover.
func (c *streamCopy) pausedConsumers(ctx context.Context) ([]*consumerInfo, error) {
	from := c.account.from
	consumers, err := from.consumers(ctx, c.original)
	if err != nil || !c.account.canPause || !slices.ContainsFunc(consumers, (*consumerInfo).needsPause) {
		return consumers, err
	}
	if err := each(consumers, func(i *consumerInfo) error { return from.pause(ctx, c.name, i) }); err != nil {
		return nil, err
	}
	return from.consumers(ctx, c.original)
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
