package jetstream

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/plugins/jetstream/internal/batch"
	"github.com/trellismq/trellis/plugins/jetstream/internal/unstored"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// While the store of a stream with one replica has failed, plain publishes wait in two places:
//
//   - The stream keeps those that reach it: the ones that were under way, and those that no queue takes.
//   - As soon as it keeps one, all servers treat the stream as one without a leader, and queue their clients' plain
//     publishes. The stream stays subscribed, so that a JetStream publish gets its error.
//
// The kept publishes are the older ones, so the stream appends them again before the queues are sent; see
// outage_replay.go. If the store passes to another server, they follow it (cluster_unstored.go), and the stream stays
// subscribed until then (outage_standin.go). No step depends on how long the outage lasts, or on who owns the store. A
// replicated stream needs none of this, because its leader resigns.

// outageState says whether a stream may append messages.
type outageState int32

const (
	// noOutage is the usual state. A plain publish that fails with the store ends it.
	noOutage outageState = iota
	// awaitingStore means that the stream keeps publishes. It appends no message, since that would overtake them. The
	// state ends when the engine has resumed, and the other servers have stopped sending requests past their queues.
	// The stream also returns to it between the portions of a long replay.
	awaitingStore
	// replaying means that the kept publishes are being appended, while the window holds all others back. It leads to
	// noOutage, or back to awaitingStore if the store fails again.
	replaying
	// handedOver means that the frontend has resigned. It leaves further publishes with its server at once.
	handedOver
	// outageClosed means that the frontend is closed, and keeps nothing any more.
	outageClosed
)

// errReplayPending refuses a message between the engine's resumption and the replay.
var errReplayPending = fmt.Errorf("%w: it is about to store the messages that have waited for its store",
	engine.ErrStopped)

// outageKeeper keeps the plain publishes of one stream through the outages of its store. It is safe for concurrent use.
type outageKeeper struct {
	stream *stream
	state  atomic.Int32 // an outageState; changed under mu

	mu       sync.Mutex    // guards the fields below; the engine's lock is never held when it is taken
	kept     unstored.List // have failed with the store
	declined unstored.List // have come after the stream began to resign, and so after all in kept
	current  *storeOutage  // nil unless the state is awaitingStore or replaying
	isListed bool          // a single server has entered the stream into the table of leader queues
}

// storeOutage is the time from a stream's first kept publish until all of them are stored.
type storeOutage struct {
	began   time.Time
	movedAt time.Time   // when a replay last stored something, or zero; guarded by outageKeeper.mu
	resumed chan uint64 // the stream's last sequence when the engine resumed; capacity 1
	cancel  context.CancelFunc
	done    chan struct{} // closed when no replay runs any more
}

func (k *outageKeeper) is(state outageState) bool { return outageState(k.state.Load()) == state }

// isStoreFailure reports whether a message may be stored later. A full store refuses messages at once, and a batch that
// a store has refused would be refused again.
func isStoreFailure(err error) bool {
	return errors.Is(err, engine.ErrStopped) && !errors.Is(err, storage.ErrFull) &&
		!errors.As(err, new(*storage.RefusedError))
}

// keepFailed keeps the plain publishes of a completed batch that have failed with the store. They count as handled.
func (k *outageKeeper) keepFailed(b *engine.Batch) {
	s := k.stream
	isRestoring := s.js.cluster != nil && s.local == nil // such a frontend has no assignment yet
	if s.replicated || isRestoring || b.Whole {
		return
	}
	for parts := range publishesOf(b) {
		if err := parts[len(parts)-1].Outcome.Err; err == nil || !isStoreFailure(err) {
			continue
		}
		p, isPlain := unstored.Copy(parts)
		if isPlain && k.keep(p) {
			for i := range parts {
				parts[i].Outcome.Err = batch.ErrHandled
			}
		}
	}
}

// publishesOf yields the messages of a batch, with the parts of a split message together.
func publishesOf(b *engine.Batch) iter.Seq[[]engine.Message] {
	return func(yield func([]engine.Message) bool) {
		start := 0
		for i := range b.Messages {
			if b.Messages[i].Continued {
				continue
			}
			if !yield(b.Messages[start : i+1]) {
				return
			}
			start = i + 1
		}
	}
}

// keep adds a publish to the kept ones, and begins an outage if there is none. It reports false if there is no room.
func (k *outageKeeper) keep(p unstored.Publish) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.is(handedOver) || k.is(outageClosed) {
		return false
	}
	k.state.Store(int32(awaitingStore))
	if k.current == nil {
		k.beginLocked()
	}
	if p.Sequence != 0 { // an earlier resumption says nothing about the write that has just failed
		select {
		case <-k.current.resumed:
		default:
		}
	}
	return k.addLocked(&k.kept, p)
}

func (k *outageKeeper) beginLocked() {
	s := k.stream
	if s.local == nil {
		k.isListed = true
		k.listLocked(s.Config().Subjects)
	}
	ctx, cancel := context.WithCancel(s.js.ctx)
	o := &storeOutage{began: s.Clock.Now(), resumed: make(chan uint64, 1), cancel: cancel, done: make(chan struct{})}
	k.current = o
	go (&replayer{outageKeeper: k, outage: o}).run(ctx)
}

// addLocked charges a publish to the stream's leader queue. A stream without subjects has none.
func (k *outageKeeper) addLocked(list *unstored.List, p unstored.Publish) bool {
	s := k.stream
	queue := s.core().Streams().Queue(s.Account, s.queueID())
	return queue != nil && list.Add(p, queue)
}

// keepDeclined keeps a publish that comes too late for a resigning stream, if another frontend may store it. It reports
// whether it has.
func (k *outageKeeper) keepDeclined(parts []engine.Message) bool {
	s := k.stream
	if s.local == nil || s.replicated || s.local.Assignment().SharedStore == "" || s.local.Assignment().Deleted {
		return false
	}
	p, isPlain := unstored.Copy(parts)
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case !isPlain, k.is(outageClosed):
		return false
	case k.is(handedOver):
		s.js.cluster.leavePublishes(s.local.Assignment(), []unstored.Publish{p}) // which counts a loss
		return true
	}
	return k.addLocked(&k.declined, p)
}

// inherit keeps what an earlier frontend has left. It must precede the start of the stream, and noteResumed follow it.
func (k *outageKeeper) inherit(publishes []unstored.Publish) {
	lost := 0
	for _, p := range publishes {
		if !k.keep(p) {
			lost++
		}
	}
	k.reportLost(lost, "there is no room for them while they wait for its store")
}

// noteResumed starts the replay, if publishes are kept. last is the stream's last sequence as it was loaded.
func (k *outageKeeper) noteResumed(last uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.current == nil {
		return
	}
	select {
	case k.current.resumed <- last:
	default: // no publish was written since the earlier resumption
	}
}

// isReady reports whether the queues may send their messages.
func (k *outageKeeper) isReady() bool { return k.is(noOutage) }

// beganWithin reports whether the stream has an outage that is younger than age.
func (k *outageKeeper) beganWithin(age time.Duration) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.current != nil && k.stream.Clock.Now().Sub(k.current.began) < age
}

// replayedWithin reports whether the stream has an outage whose replay has moved on in the last period.
func (k *outageKeeper) replayedWithin(period time.Duration) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.current != nil && k.stream.Clock.Now().Sub(k.current.movedAt) < period
}

// queueID identifies the stream in the table of leader queues.
func (s *stream) queueID() string {
	if s.local != nil {
		return s.local.ID().String()
	}
	return fmt.Sprintf("%x", s.engine.ID())
}

// listLocked enters the stream of a single server into the table of leader queues, or without subjects removes it. Such
// a server lists only the streams that have had an outage, so that publishes to the others need no lookup.
func (k *outageKeeper) listLocked(subjects []string) {
	s := k.stream
	s.core().Streams().Set(leaderqueue.Stream{
		ID: s.queueID(), Account: s.Account, Name: s.Name, Subjects: subjects,
		Alone: true, NoAck: s.Config().NoAck, MaxQueued: s.js.maxBuffered(), HasLeader: k.isReady,
		AwaitStored: func() { s.awaitInboxStored(s.js.ctx) },
	})
}

// relist gives the table of leader queues the current subjects, if it lists the stream for a single server.
func (k *outageKeeper) relist() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.isListed {
		k.listLocked(k.stream.Config().Subjects)
	}
}

// handOver leaves all kept publishes for the stream's next frontend. Its window must be closed and empty.
func (k *outageKeeper) handOver() {
	k.mu.Lock()
	o := k.current
	k.mu.Unlock()
	if o != nil {
		o.cancel()
		<-o.done // a replay returns the publishes that it has not appended
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.stream
	s.js.cluster.leavePublishes(s.local.Assignment(), k.endLocked(handedOver))
}

// close counts all that is still kept as dropped. It does not wait for a replay, whose store may be silent.
func (k *outageKeeper) close() {
	k.mu.Lock()
	lost := len(k.endLocked(outageClosed))
	k.mu.Unlock()
	k.reportLost(lost, "it has ended on this server before its store returned")
}

// endLocked enters a state that keeps nothing, and returns all that was kept.
func (k *outageKeeper) endLocked(state outageState) []unstored.Publish {
	k.state.Store(int32(state))
	if k.current != nil {
		k.current.cancel()
		k.current = nil
	}
	if k.isListed {
		k.isListed = false
		k.listLocked(nil)
	}
	return append(k.kept.TakeAll(), k.declined.TakeAll()...)
}

func (k *outageKeeper) reportLost(publishes int, reason string) {
	s := k.stream
	if publishes > 0 {
		s.Drops().Report(drops.StreamClosed, int64(publishes), s.service.Target().ID(), func() string {
			return fmt.Sprintf("stream %q in account %q: %s", s.Name, s.Account, reason)
		})
	}
}
