package engine

import (
	"context"
	"errors"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// Back-off between attempts to reopen a failed store.
const (
	minRetryDelay  = 100 * time.Millisecond
	maxReopenDelay = 10 * time.Second
)

// maxReloads is how many streams of one store reload at a time. If a thousand shared its connections, each of them
// would finish last.
const maxReloads = 32

var errStoreReturned = errors.New("the store has returned")

// recovery stops a stream after a failed write, and brings it back once its store works again. The stream stays
// readable meanwhile.
type recovery struct {
	stream  *Stream
	running bool          // a goroutine is in run
	probing bool          // a goroutine is about to run probeIndex
	wake    chan struct{} // ends the delay before the next attempt; nil until the first recovery

	deletion deletionState
}

// deletionState says what has become of a deletion of the stream whose write has failed.
type deletionState uint8

const (
	notDeleted deletionState = iota
	deletionInDoubt
	deletionApplied
)

// stop marks the stream as stopped. When the last write batch in flight has failed too, it starts the recovery.
func (r *recovery) stop() {
	s := r.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	drained, failure := s.writer.queue.Failure()
	if s.replica != nil { // the owner of the replica reloads it
		if failure != nil {
			s.replica.stopLocked()
			s.replica.divergence = max(s.replica.divergence, contentsAhead)
		}
		return
	}
	if s.stopped == nil {
		s.stopped = failure
	}
	if drained && !r.running && errors.Is(s.stopped, ErrStopped) {
		r.startLocked()
	}
}

// ensureLocked starts the recovery of a stream that was loaded from a read-only store, when it is first needed.
func (r *recovery) ensureLocked() {
	if !r.running {
		r.startLocked()
	}
}

func (r *recovery) startLocked() {
	r.running = true
	r.wake = make(chan struct{}, 1)
	cause := r.stream.stopped
	r.stream.engine.tasks.Go(func() { r.run(cause) })
}

// run retries until the stream resumes or the engine closes.
func (r *recovery) run(cause error) {
	s, e, log := r.stream, r.stream.engine, r.stream.logger()
	s.saveMark()
	log.Error("Stream has stopped", "error", cause)
	r.emit(Event{Kind: Stopped, Err: cause})
	reloaded := false
	backoff := wait.Backoff{First: minRetryDelay, Limit: maxReopenDelay}
	for {
		returned := storeReturn(s.store.Store) // first, because the store may return while the calls below are failing
		err := r.reopen(e.ctx)
		if err == nil {
			break
		}
		if errors.Is(err, storage.ErrClosed) { // the store was unloaded
			return
		}
		if err == ErrDeleted {
			r.finishDeletion()
			return
		}
		log.Debug("Stream cannot resume yet", "error", err)
		if returned == nil { // the store has failed during this attempt
			returned = storeReturn(s.store.Store)
		}
		if !reloaded { // so that readers see what the store has; once that is back, the next attempt does it
			reloaded = r.inTurn(e.ctx, returned, func() error { return s.reload(e.ctx) }) == nil
		}
		r.sleep(backoff.Next(), returned)
		if e.ctx.Err() != nil {
			return
		}
	}
	log.Info("Stream has resumed")
	if s.adoptedFrontend() != nil {
		s.expirer.run(e.ctx)
	}
}

// reopeningStore is a session whose store keeps trying to reopen by itself.
type reopeningStore interface {
	// Returned returns a channel that is closed when the store works again. It is nil if the store works now.
	Returned() <-chan struct{}
}

func storeReturn(session storage.Store) <-chan struct{} {
	if store, reopens := session.(reopeningStore); reopens {
		return store.Returned()
	}
	return nil
}

// inTurn runs a reload when it is the stream's turn, unless storeReturned is closed before that.
func (r *recovery) inTurn(ctx context.Context, storeReturned <-chan struct{}, reload func() error) error {
	s := r.stream
	found, _ := s.engine.reloadTurns.LoadOrStore(s.store.name, make(chan struct{}, maxReloads))
	turns := found.(chan struct{})
	select {
	case turns <- struct{}{}:
		defer func() { <-turns }()
		return reload()
	case <-storeReturned:
		return errStoreReturned
	case <-ctx.Done():
		return ctx.Err()
	}
}

// sleep waits between two attempts.
func (r *recovery) sleep(d time.Duration, storeReturned <-chan struct{}) {
	e := r.stream.engine
	fired, release := e.clock.After(d)
	defer release()
	select {
	case <-fired:
	case <-storeReturned:
	case <-r.wake:
	case <-e.ctx.Done():
	}
}

// retryNowLocked is called when the cause of the stop may have ended.
func (r *recovery) retryNowLocked() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// adoptedFrontend returns nil for a stream that is not served, whose only writes are those of a move.
func (s *Stream) adoptedFrontend() Frontend {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.frontend
}

// emit reports an event to the frontend, in order with the results of the write batches.
func (r *recovery) emit(e Event) {
	if frontend := r.stream.adoptedFrontend(); frontend != nil {
		r.stream.writer.afterPending(func() { frontend.Happened(e) })
	}
}

// reopen starts a new epoch of the store, reloads the stream and resumes it.
func (r *recovery) reopen(ctx context.Context) error {
	s := r.stream
	opening, err := s.store.Reopen(ctx)
	if err != nil {
		return err
	}
	if opening.Unwritable != nil {
		return opening.Unwritable
	}
	session := storeio.Session{Store: s.store.Store, Epoch: opening.Epoch}
	if err := r.recreateIfLost(ctx, &session); err != nil {
		return err
	}
	err = r.inTurn(ctx, nil, func() error { return s.expirer.reloadWithoutExpired(ctx, &session) })
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.store.Epoch, s.store.Number, r.running = session.Epoch, session.Number, false
	if !errors.Is(s.stopped, ErrStopped) {
		return nil
	}
	s.stopped = nil
	r.deletion = notDeleted
	if frontend := s.frontend; frontend != nil { // before any later write, which may fail again
		resumed := Event{Kind: Resumed, loadedUpTo: s.state.Last}
		s.writer.batchLocked().onComplete(func(error) { frontend.Happened(resumed) })
		s.writer.submitLocked()
	}
	s.skipToMarkLocked()
	if s.frontend != nil {
		s.frontend.Shrunk(int64(s.state.Bytes))
		s.consumers.serveLocked()
		s.mover.startLocked()
		s.trimmer.scheduleLocked()
	}
	return nil
}

// finishDeletion ends a stream whose store has applied its deletion without confirming it.
func (r *recovery) finishDeletion() {
	s := r.stream
	s.mu.Lock()
	s.stopped = ErrDeleted
	r.deletion = deletionApplied
	for _, c := range s.consumers.byName {
		c.closeLocked()
	}
	s.mu.Unlock()
	if err := s.engine.unregister(s); err != nil {
		s.logger().Warn("Failed to remove a deleted stream from the catalogue", "error", err)
	}
	if frontend := s.adoptedFrontend(); frontend != nil {
		frontend.Happened(Event{Kind: Deleted}) // no write is left whose result could be reported meanwhile
	}
}

// probe submits a write that changes nothing. It fails if the store has lost the stream, so that recovery also starts
// for a stream that is only being read.
func (r *recovery) probe() {
	s := r.stream
	if s.replica != nil {
		s.replica.replicator.Probe(s.noOp())
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped == nil && s.frontend != nil {
		s.writer.batchLocked().addOps(s.noOp())
		s.writer.submitLocked()
	}
}

// TestWrite stores a record that changes nothing, and returns the result. Internal use: only a frontend that waits for
// its store needs it.
func TestWrite(ctx context.Context, s *Stream) error { return s.testWrite(ctx) }

// TestDeletion is TestWrite that also deletes a document that never exists. A database may refuse only deletions, and
// so only the messages that replace older ones. Internal use: only a frontend that waits for its store needs it.
func TestDeletion(ctx context.Context, s *Stream) error {
	return s.testWrite(ctx, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: []byte("trellis.probe")}})
}

func (s *Stream) testWrite(ctx context.Context, ops ...storage.Op) error {
	s.mu.Lock()
	if err := s.stopped; err != nil {
		s.mu.Unlock()
		return err
	}
	batch := s.writer.batchLocked()
	batch.addEmptyRecord()
	batch.addOps(ops...)
	return s.writer.flushAndUnlock(ctx)
}

// noOp returns an operation that changes nothing.
func (s *Stream) noOp() storage.Op { return storeio.TruncateBefore(s.id.Log(layout.Messages), 1) }

// recreateIfLost handles a store that has lost the whole stream while the server runs: a memory store in a plugin
// process comes back empty, and a database may fail over to a standby that was behind. The stream is recreated as if
// it had been purged: it keeps its settings and consumers, and no sequence is used twice.
func (r *recovery) recreateIfLost(ctx context.Context, session *storeio.Session) error {
	s := r.stream
	_, err := s.store.logState(ctx, s, layout.Messages)
	if !errors.Is(err, storage.ErrNoLog) {
		return err
	}
	if err := s.writer.drain(ctx); err != nil { // then the stored documents are up to date
		return err
	}
	s.mu.Lock()
	wasDeleted := r.deletion == deletionInDoubt
	s.mu.Unlock()
	if wasDeleted {
		return ErrDeleted
	}
	if s.document.Load() == nil { // the stream was never created
		return err
	}
	state := s.State()
	if err := session.Apply(ctx, r.recreateOps(state.Last)...); err != nil {
		return err
	}
	message := "Messages are lost: the store restarted empty"
	if s.store.persistent {
		message = "Messages are lost: the store no longer has the stream"
	}
	s.logger().Error(message, "messages", state.Messages, "first", state.First, "last", state.Last)
	return nil
}

// recreateOps returns the operations that create the stream without messages, with last as its last sequence.
func (r *recovery) recreateOps(last uint64) []storage.Op {
	s := r.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	ops := append(s.createLogOps(layout.RequiredLogs[:]...),
		storage.Op{Kind: storage.Put, Document: *s.document.Load()},
		storeio.TruncateBefore(s.id.Log(layout.Messages), last+1))
	wb, log := writeBatch{stream: s}, &s.consumers.log
	for _, c := range s.consumers.sortedLocked() {
		if d := c.stored.document.Load(); d != nil {
			log.snapshotLocked(&wb, c)
			ops = append(ops, storage.Op{Kind: storage.Put, Document: *d})
		}
	}
	if len(wb.consumerRecord) > 0 {
		wb.appendRecord(layout.Consumers, log.nextRecordLocked(wb.consumerRecord))
	}
	return append(ops, wb.batch.Ops...)
}
