package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	recheckInterval = time.Second // for unavailable messages
	lostRecheckRate = 5           // lost messages are read in every so many passes
	recheckFailures = 16          // failed reads after which a pass leaves the rest to the next one
)

// errRepaired fails the index, so that the stream is loaded again.
var errRepaired = errors.New("messages that are not in the index can be read again")

// rechecker logs the messages that cannot be read, and reads them again in the background until they are back or gone.
// It needs no lock.
type rechecker struct {
	stream  *Stream
	running atomic.Bool
	waiting atomic.Bool // the log's last word is that messages are unavailable
}

// report implements storeio.Losses.OnFailure.
func (k *rechecker) report(err error) {
	s := k.stream
	defer k.start()
	if lost, ok := LostRange(err); ok {
		s.logger().Error("Messages are lost: every copy is damaged",
			"first", lost.First, "last", lost.Last, "error", err)
		return
	}
	wasWaiting := k.waiting.Swap(true)
	if !wasWaiting {
		s.logger().Warn("Messages are unavailable, and their readers wait", "error", s.advised(err))
	}
}

func (k *rechecker) start() {
	wasRunning := k.running.Swap(true)
	if !wasRunning && k.stream.engine.ctx.Err() == nil {
		k.stream.engine.tasks.Go(k.run)
	}
}

func (k *rechecker) run() {
	s, e := k.stream, k.stream.engine
	losses := &s.store.Losses
	var nextUnavailable, nextLost uint64
	for pass := 0; wait.SleepOn(e.ctx, e.clock, recheckInterval) && !s.store.closed.Load(); pass++ {
		if !k.loaded() {
			continue
		}
		unavailable, _ := losses.Unavailable()
		nextUnavailable = k.reread(e.ctx, unavailable, nextUnavailable)
		if mayBeFailover(s.Unavailable()) {
			s.recovery.probe()
		}
		s.reportOutage(e.ctx)
		if pass%lostRecheckRate == 0 {
			nextLost = k.reread(e.ctx, losses.Loss().Ranges, nextLost)
		}
		done := !losses.Any()
		k.applyRecoveries()
		if done {
			k.running.Store(false)
			if losses.Any() { // a read has failed just now
				k.start()
			}
			return
		}
	}
}

// mayBeFailover reports whether a read may have failed because the store must be reopened, which only a write starts.
func mayBeFailover(err error) bool {
	_, exact := storeio.UnreadableRange(err)
	return err != nil && !exact && !errors.Is(err, storage.ErrRemote)
}

// loaded reports whether the index describes the store. Until it does, each attempt to load reads the messages.
func (k *rechecker) loaded() bool {
	s := k.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.frontend != nil && s.index.Err() == nil && (s.replica == nil || s.replica.divergence < contentsAhead)
}

// reread reads the messages of a set from a sequence on. It returns where the next pass continues.
func (k *rechecker) reread(ctx context.Context, set seqset.Set, from uint64) uint64 {
	s := k.stream
	for failures := 0; failures < recheckFailures; {
		messages, ok := set.From(from)
		if !ok {
			return 0
		}
		from = messages.First
		err := s.reader.scan(ctx, messages, func(run storage.Range, err error) bool {
			if err == nil {
				s.store.Losses.Forget(run)
			} else {
				s.store.Losses.Forget(storage.Range{First: from, Last: run.First - 1})
				failures++
			}
			from = run.Last + 1
			return failures < recheckFailures
		})
		if err != nil {
			return messages.Last + 1
		}
	}
	return from
}

// applyRecoveries acts on the messages that have come back, and makes the consumers that wait try again.
func (k *rechecker) applyRecoveries() {
	s := k.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Unavailable() == nil && k.waiting.Load() {
		k.waiting.Store(false)
		s.logger().Info("Readers no longer wait for unavailable messages")
	}
	if !s.unindexedAreLostLocked() {
		s.index.Fail(errRepaired)
	}
	if cmp.Or(s.indexErrLocked(), s.stopped) != nil {
		return
	}
	if !slices.Equal(s.declaredLost, s.store.Losses.Declared()) {
		s.saveDocumentLocked(s.writer.batchLocked())
		s.writer.submitLocked()
	}
	for _, c := range s.consumers.byName {
		if c.unavailable != nil || c.missedDueLocked() {
			c.cursor.notifyLocked()
		}
	}
}
