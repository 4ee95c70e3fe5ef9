package engine

import (
	"context"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/checkpoint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
)

const (
	trimInterval = 15 * time.Second
	// trimmedLogBytes replaces the minimum sizes below which an internal log is left alone.
	trimmedLogBytes = 4 << 10
	// maxTrimBatches bounds one pass. Each batch rewrites a bounded part of the consumer and checkpoint logs.
	maxTrimBatches = 64
)

// trimmer shortens a stream's internal logs some time after a write. The writes themselves do so only above large
// minimum sizes, which suit a busy stream but add up over many idle ones. It also drops the message IDs that expire
// while the stream is idle, and moves old rows of the index to pages.
type trimmer struct {
	stream *Stream
	timer  clock.Timer
}

// scheduleLocked makes sure that a pass follows if an internal log is large enough to need one.
func (t *trimmer) scheduleLocked() {
	s := t.stream
	if t.timer.Armed() || s.stopped != nil {
		return
	}
	if s.metadata.bytes > trimmedLogBytes || s.consumers.log.tooLongLocked(trimmedLogBytes) ||
		s.checkpoints.needsUpkeepLocked() {
		e := s.engine
		e.wheel.Arm(&t.timer, trimInterval, func(time.Time) { e.tasks.Go(func() { t.run(e.ctx) }) })
	}
}

// run makes one pass. It stops at the first failed batch, after which recovery schedules the next pass.
func (t *trimmer) run(ctx context.Context) {
	s := t.stream
	for range maxTrimBatches {
		if !t.writeBatch(ctx) {
			return
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.checkpoints.extentDueLocked(checkpoint.Upkeep) { // a purge by subject can touch thousands
		t.scheduleLocked()
	}
}

// writeBatch writes one batch of a pass, and reports whether another may follow.
func (t *trimmer) writeBatch(ctx context.Context) bool {
	s := t.stream
	var pins index.Pins
	s.mu.Lock()
	_, err := s.preloadLocked(&pins, s.checkpoints.needNextExtentLocked)
	due := err == nil && s.stopped == nil && t.prepareLocked()
	if due {
		s.writer.submitLocked()
	}
	pins.Release()
	if err != nil {
		t.scheduleLocked()
	}
	if !due {
		s.mu.Unlock()
		return false
	}
	return s.writer.flushAndUnlock(ctx) == nil
}

// prepareLocked marks the open write batch for trimming and returns true, if a log needs it.
func (t *trimmer) prepareLocked() bool {
	s := t.stream
	upTo := max(s.nowLocked(), s.timeline.TimeOf(s.state.LastTime)) - int64(s.settings.Duplicates)
	snapshot := s.metadataMostlyObsolete(upTo)
	if !snapshot && s.duplicates.Len() > 0 {
		t.scheduleLocked() // the IDs expire later
	}
	if !snapshot && !s.consumers.log.tooLongLocked(trimmedLogBytes) && !s.checkpoints.needsUpkeepLocked() {
		return false
	}
	wb := s.writer.batchLocked()
	wb.trim, wb.occasion = true, checkpoint.Upkeep
	if snapshot {
		wb.expireIDsUpTo = upTo
	}
	return true
}
