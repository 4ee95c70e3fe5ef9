package jetstream

import (
	"context"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

// inboxDrain is the progress of one stream towards a mark in its inbox.
type inboxDrain struct {
	stream      *stream
	maxStall    time.Duration // of the store, or of the transforms for each message that they have
	lastMessage int64         // the mark, as a count of the inbox's messages
	submitted   bool          // the engine has the messages up to the mark
	lastBatch   uint64        // the mark as a count of batches, once submitted is set

	seen    drainCounts // at the last poll
	movedAt time.Time   // when those last changed, or the mark was reached
}

// drainCounts rise as a stream works.
type drainCounts struct {
	handled             int64  // messages
	acquired, committed uint64 // batches
}

type drainState uint8

const (
	drainMoving drainState = iota
	drainStored            // up to the mark
	drainStalled
)

func newInboxDrain(s *stream, maxStall time.Duration) *inboxDrain {
	return &inboxDrain{stream: s, maxStall: maxStall, movedAt: s.Clock.Now()}
}

// awaitInboxStored waits until the messages that are in the inbox now are committed, unless the store stalls.
func (s *stream) awaitInboxStored(ctx context.Context) {
	inbox := newInboxDrain(s, maxDrainStall)
	inbox.mark()
	inbox.await(ctx)
}

// mark moves the mark to the end of the inbox.
func (d *inboxDrain) mark() {
	d.lastMessage, _ = d.stream.service.Target().Sent()
	d.submitted = false
}

// await waits until the messages up to the mark are committed, and reports whether they are.
func (d *inboxDrain) await(ctx context.Context) bool {
	state := d.poll()
	for state == drainMoving && wait.SleepOn(ctx, d.stream.Clock, drainPoll) {
		state = d.poll()
	}
	return state == drainStored
}

func (d *inboxDrain) poll() drainState {
	s, now := d.stream, d.stream.Clock.Now()
	empty := s.service.Target().Pending() == 0
	ingesting := s.publisher.ingesting.Load()
	counts := drainCounts{handled: s.publisher.handled.Load()}
	counts.acquired, counts.committed = s.publisher.window.Batches()
	if !d.submitted && (empty || counts.handled >= d.lastMessage) {
		d.submitted = true
		d.lastBatch = counts.acquired
	}
	stored := d.submitted && counts.committed >= d.lastBatch
	storeWasIdle := d.seen.committed == d.seen.acquired
	moved := counts.committed > d.seen.committed || storeWasIdle && counts != d.seen
	if stored || moved {
		d.movedAt = now
	}
	d.seen = counts
	limit := d.maxStall
	if counts.committed == counts.acquired {
		limit *= time.Duration(max(ingesting, 1))
	}
	switch {
	case stored:
		return drainStored
	case now.Sub(d.movedAt) >= limit:
		return drainStalled
	}
	return drainMoving
}
