package jetstream

import (
	"context"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/schedule"
	"github.com/trellismq/trellis/plugins/jetstream/internal/unstored"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

const (
	// maxFailedReplays is how often a replay may fail on a store that has just passed a test. The publishes in its last
	// write are then taken for the cause, and dropped, or they would stop the stream for good.
	maxFailedReplays = 3
	// The first and the longest delay after a failed replay.
	firstReplayDelay, maxReplayDelay = 100 * time.Millisecond, time.Second
	// replayBatchBytes is the size at which a batch of a replay is appended.
	replayBatchBytes = 1 << 20
)

// run takes an outage to its end, or until ctx ends.
func (k *outageKeeper) run(ctx context.Context, o *storeOutage) {
	hasEnded := k.replayUntilStored(ctx, o)
	close(o.done)
	o.cancel()
	if !hasEnded {
		k.stream.announceResumed(k.stream.js.ctx) // its successor takes requests in their order again
	}
}

func (k *outageKeeper) replayUntilStored(ctx context.Context, o *storeOutage) bool {
	s := k.stream
	backoff := wait.Backoff{First: firstReplayDelay, Limit: maxReplayDelay}
	for failures := 0; ; {
		last, hasResumed := k.awaitResumption(ctx, o)
		if !hasResumed {
			return false
		}
		if failures > 0 {
			wait.SleepOn(ctx, s.Clock, backoff.Next())
			if engine.TestWrite(ctx, s.engine) != nil { // the store opens, but takes no write at all
				continue
			}
		}
		// Requests have been sent past the queues. They must be refused before the stream takes messages again.
		s.announceResumed(ctx)
		inbox := newInboxDrain(s, maxDrainStall)
		inbox.mark()
		inbox.await(ctx)

		isStored := false
		s.publisher.window.Exclusively(func() { isStored = k.replay(ctx, last, failures >= maxFailedReplays) })
		if isStored {
			return true
		}
		failures++
	}
}

// awaitResumption returns the last sequence of the stream once the engine has resumed. It has all servers queue their
// publishes meanwhile.
func (k *outageKeeper) awaitResumption(ctx context.Context, o *storeOutage) (last uint64, hasResumed bool) {
	for ctx.Err() == nil && !hasResumed {
		k.stream.announceStopped()
		renew, release := k.stream.Clock.After(stopRenewal)
		select {
		case last = <-o.resumed:
			hasResumed = true
		case <-renew:
		case <-ctx.Done():
		}
		release()
	}
	return last, hasResumed
}

// replay appends the kept publishes, except those that the stream has up to its sequence last. It has the window to
// itself. It ends the outage and reports true unless publishes are kept again.
func (k *outageKeeper) replay(ctx context.Context, last uint64, dropsFailed bool) bool {
	publishes := slices.DeleteFunc(k.beginReplay(), func(p unstored.Publish) bool { return p.IsStored(last) })
	if dropsFailed {
		before := len(publishes)
		publishes = slices.DeleteFunc(publishes, func(p unstored.Publish) bool { return p.Sequence != 0 })
		k.reportLost(before-len(publishes), "its store fails whenever they are written")
	}
	left := k.stream.publisher.appendKept(ctx, publishes)
	k.stream.publisher.window.Wait()
	for i := range left {
		left[i].Sequence = 0 // the stream lacks it, and the replay has used its sequence again
	}
	k.inherit(left)

	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.is(replaying) {
		return false
	}
	k.state.Store(int32(noOutage))
	k.current = nil
	return true
}

func (k *outageKeeper) beginReplay() []unstored.Publish {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.is(awaitingStore) {
		k.state.Store(int32(replaying))
	}
	return k.kept.TakeAll()
}

// appendKept validates publishes again, and appends them within Window.Exclusively. It returns those that are left when
// the window closes.
func (p *publisher) appendKept(ctx context.Context, publishes []unstored.Publish) (left []unstored.Publish) {
	s := p.stream
	for len(publishes) > 0 {
		b, n := s.batchOfKept(publishes)
		if s.Config().AllowCounter {
			s.totals.Prepare(ctx, b)
		}
		if !p.window.AcquireExclusive(b) {
			break
		}
		s.engine.Append(b)
		publishes = publishes[n:]
		if len(publishes) > 0 && s.mayCancelSchedule(publishes[0]) {
			p.window.Wait()
		}
	}
	return publishes
}

// mayCancelSchedule reports whether the validation of a publish depends on the outcome of earlier ones.
func (s *stream) mayCancelSchedule(p unstored.Publish) bool {
	mayCancel := func(part unstored.Part) bool { return schedule.MayCancel(part.Header) }
	return s.Config().AllowSchedules && slices.ContainsFunc(p.Parts, mayCancel)
}

// batchOfKept returns a validated batch with the first n of some publishes.
func (s *stream) batchOfKept(publishes []unstored.Publish) (b *engine.Batch, n int) {
	b = intake.NewBatch()
	size := int64(0)
	for _, p := range publishes {
		if size >= replayBatchBytes || n > 0 && s.mayCancelSchedule(p) {
			break
		}
		start := len(b.Messages)
		for _, part := range p.Parts {
			m := b.Add(part.Subject, part.Header, part.Body, nil)
			var h wire.PublishHeaders
			if len(m.Header) > 0 {
				h.Parse(m.Header)
			}
			s.validate(s.Config(), m, &h, intake.Published)
		}
		intake.JoinParts(b.Messages[start:])
		size += p.Size()
		n++
	}
	return b, n
}
