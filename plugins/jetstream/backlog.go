package jetstream

import (
	"context"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

// backlog is the progress of one stream towards a mark in its inbox.
type backlog struct {
	stream      *stream
	maxStall    time.Duration // of the store, or of the transforms for each message that they have
	lastMessage int64         // the mark, as a count of the inbox's messages
	submitted   bool          // the engine has the messages up to the mark
	lastBatch   uint64        // the mark as a count of batches, once submitted is set

	seen    backlogCounts // at the last poll
	movedAt time.Time     // when those last changed, or the mark was reached
}

// backlogCounts rise as a stream works.
type backlogCounts struct {
	handled             int64  // messages
	acquired, committed uint64 // batches
}

type backlogState uint8

const (
	backlogMoving backlogState = iota
	backlogStored              // up to the mark
	backlogStalled
)

func newBacklog(s *stream, maxStall time.Duration) *backlog {
	return &backlog{stream: s, maxStall: maxStall, movedAt: s.Clock.Now()}
}

// mark moves the mark to the end of the inbox.
func (b *backlog) mark() {
	b.lastMessage, _ = b.stream.service.Target().Sent()
	b.submitted = false
}

// await waits until the messages up to the mark are committed, and reports whether they are.
func (b *backlog) await(ctx context.Context) bool {
	state := b.poll()
	for state == backlogMoving && wait.SleepOn(ctx, b.stream.Clock, drainPoll) {
		state = b.poll()
	}
	return state == backlogStored
}

func (b *backlog) poll() backlogState {
	s, now := b.stream, b.stream.Clock.Now()
	empty := s.service.Target().Pending() == 0
	ingesting := s.publisher.ingesting.Load()
	counts := backlogCounts{handled: s.publisher.handled.Load()}
	counts.acquired, counts.committed = s.publisher.window.Batches()
	if !b.submitted && (empty || counts.handled >= b.lastMessage) {
		b.submitted = true
		b.lastBatch = counts.acquired
	}
	stored := b.submitted && counts.committed >= b.lastBatch
	storeWasIdle := b.seen.committed == b.seen.acquired
	moved := counts.committed > b.seen.committed || storeWasIdle && counts != b.seen
	if stored || moved {
		b.movedAt = now
	}
	b.seen = counts
	limit := b.maxStall
	if counts.committed == counts.acquired {
		limit *= time.Duration(max(ingesting, 1))
	}
	switch {
	case stored:
		return backlogStored
	case now.Sub(b.movedAt) >= limit:
		return backlogStalled
	}
	return backlogMoving
}
