package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// A stream moves to another store while it keeps serving. Its messages are copied in passes, each with the appends and
// removals that happened during the previous one. When little is left, the stream is locked, the rest is written
// together with the metadata and consumers, and the catalogue is pointed at the new store. That update of the
// catalogue is the commit point: before it the old copy is authoritative, and after it the new one. Both stores carry
// a marker document during the move, so that the next start can delete whichever copy is stale.

const (
	finalPassMessages = 1 << 12 // a pass that copies no more than this is followed by the switch
	maxMovePasses     = 20      // then the switch happens however much is left
	maxMoveRetryDelay = 5 * time.Minute
)

// finishedMove is the value of the marker once the move has ended. Before that, the marker is empty.
const finishedMove = "finished"

var (
	errMoveCancelled  = errors.New("move was cancelled")
	errVolatileTarget = errors.New("the stream must survive a restart, but the target store is volatile")
	errTargetFull     = fmt.Errorf("%w: the target store has only its reserve left", storage.ErrFull)
)

// mover moves a stream to its destination store in the background.
type mover struct {
	stream   *Stream
	running  bool            // a goroutine is in run
	tracking bool            // a copy is in progress, so removals are collected
	final    bool            // the last pass has begun, so new messages stay on the local disk for the switch
	removed  []storage.Range // since the last takeRemovalsLocked
	erases   bool            // one of those was to be erased
	silences int             // attempts that have ended because the target did not answer; see awaitTargetLocked

	interrupt context.CancelFunc // ends the current attempt, or the pause after it; nil before the first
	ended     chan struct{}      // closed when run returns
	failure   error              // of the last attempt to reach the current destination
}

// startLocked starts moving the stream if it has a destination and no move is running.
func (mv *mover) startLocked() {
	if s := mv.stream; s.destination != "" && s.destination != s.store.name && !mv.running {
		mv.running = true
		mv.ended = make(chan struct{})
		s.engine.tasks.Go(mv.run)
	}
}

// run retries until the stream is in its destination store, or is deleted or closed.
func (mv *mover) run() {
	s, e := mv.stream, mv.stream.engine
	backoff := wait.Backoff{First: minRetryDelay, Limit: maxMoveRetryDelay}
	for {
		s.mu.Lock()
		to := s.destination
		if to == "" || to == s.store.name || errors.Is(s.stopped, ErrDeleted) || errors.Is(s.stopped, ErrClosed) {
			mv.running = false
			close(mv.ended)
			s.mu.Unlock()
			return
		}
		ctx, interrupt := context.WithCancel(e.ctx)
		mv.interrupt = interrupt
		s.mu.Unlock()
		if err := mv.attempt(ctx, to); err == nil {
			s.logger().Info("Stream was moved to another store", "store", to)
		} else if ctx.Err() == nil {
			mv.noteFailure(to, err)
			wait.SleepOn(ctx, e.clock, backoff.Next())
		}
		interrupt()
		if e.ctx.Err() != nil {
			return
		}
	}
}

func (mv *mover) noteFailure(to string, err error) {
	if errors.Is(err, errMoveCancelled) {
		return
	}
	s := mv.stream
	s.logger().Warn("Failed to move stream, will retry", "store", to, "error", err)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.destination == to {
		mv.failure = err
	}
}

// attempt tries the move once, and deletes the copy that is stale afterwards.
func (mv *mover) attempt(ctx context.Context, to string) error {
	s := mv.stream
	m, err := newMove(ctx, s, to)
	if err != nil {
		return err
	}
	err = m.copyMost(ctx)
	if err == nil {
		err = m.switchStores(ctx)
	}
	mv.stopTracking()
	ctx = s.engine.ctx // an interrupted attempt cleans up too
	if err != nil {
		return errors.Join(err, m.abandon(ctx))
	}
	m.discardSource(ctx)
	if !m.isCatalogued() {
		return nil // the marker makes the next start correct the catalogue
	}
	// The marker stays until the next start, which then finds this copy even if the catalogue has been put back.
	m.markFinished(ctx)
	return nil
}

// abandon ends an attempt that has failed or was cancelled.
func (m *move) abandon(ctx context.Context) error {
	if err := m.discardTarget(ctx); err != nil {
		return err
	}
	if m.sourceMarked {
		m.markFinished(ctx)
	}
	return nil
}

// markFinished is called once the stream has only one copy again.
func (m *move) markFinished(ctx context.Context) {
	s := m.stream
	if err := m.updateMarker(ctx, storeio.PutDocument(s.id.MoveKey(), []byte(finishedMove), 1)); err != nil {
		s.logger().Warn("Failed to mark a move as finished", "error", err)
	}
}

// stopTracking is called at the end of an attempt.
func (mv *mover) stopTracking() {
	mv.stream.mu.Lock()
	defer mv.stream.mu.Unlock()
	mv.tracking = false
	mv.removed = nil
	mv.erases = false
	mv.final = false
}

// trackRemovalsLocked records the removals of a write batch, if a copy is in progress.
func (mv *mover) trackRemovalsLocked(removed []storage.Range, erase bool) {
	if mv.tracking {
		mv.removed = append(mv.removed, removed...)
		mv.erases = mv.erases || erase
	}
}

// takeRemovalsLocked returns the operations that repeat, in the copy, the removals since the last call.
func (mv *mover) takeRemovalsLocked() (ops []storage.Op) {
	log := mv.stream.id.Log(layout.Messages)
	if len(mv.removed) > 0 {
		sortRanges(mv.removed)
		ops = append(ops, storage.Op{Kind: storage.Remove, Log: log, Ranges: mv.removed, Erase: mv.erases})
	}
	mv.removed = nil
	mv.erases = false
	return append(ops, storeio.TruncateBefore(log, mv.stream.state.First))
}

// move is one attempt to move a stream.
type move struct {
	stream     *Stream
	to         string          // name of the target store
	opened     Session         // of the target store
	target     storeio.Session // writes to opened
	source     storeio.Session // the stream's former session, after the switch
	sourceName string          // of that store
	copied     uint64          // the target has the messages up to this sequence
	compress   bool
	download   download
	shared     bool // it belongs to a SharedMove, and not to the stream's destination

	sourceMarked bool   // the marker was written to the source
	drainSource  func() // waits for the reads that began before the switch

	pages       atomic.Int64 // that have been copied
	targetCalls wait.Group   // see awaitTargetLocked
}

// newMove opens the target. The move ends with discardTarget or discardSource.
func newMove(ctx context.Context, s *Stream, to string) (*move, error) {
	opened, err := s.engine.stores.Open(ctx, to)
	if err != nil {
		return nil, err
	}
	return &move{stream: s, to: to, opened: opened, target: numbered(&opened), compress: s.Settings().Compress}, nil
}

// discardTarget ends a move that has failed.
func (m *move) discardTarget(ctx context.Context) error {
	m.targetCalls.Wait()
	m.download.release()
	s := m.stream
	err := s.engine.discardCopy(ctx, &m.target, s.id, m.to, s.Settings().Store)
	return errors.Join(err, storeio.Close(ctx, m.opened))
}

// discardSource ends a move after the switch.
func (m *move) discardSource(ctx context.Context) {
	s := m.stream
	s.takeOverPages(ctx)
	m.drainSource()
	err := s.engine.discardCopy(ctx, &m.source, s.id, m.sourceName, m.to)
	if err == nil {
		err = m.source.Flush(ctx) // a power loss must not bring the copy back once the move counts as finished
	}
	if err := errors.Join(err, storeio.Close(ctx, m.source.Store)); err != nil {
		s.logger().Warn("Failed to delete the stale copy of a moved stream, the next start will", "error", err)
	}
	m.download.release()
	s.catchUpCheckpoints(ctx)
}

// isCatalogued reports whether the catalogue names the target for all logs that the move has created.
func (m *move) isCatalogued() bool {
	s := m.stream
	isElsewhere := func(log layout.Log) bool { return s.engine.stores.Where(s.id.Log(log)) != m.to }
	return !slices.ContainsFunc(layout.RequiredLogs[:], isElsewhere)
}

// updateMarker follows the deletion of the stale copy. A backup would take an empty marker for a move in progress.
func (m *move) updateMarker(ctx context.Context, op storage.Op) error {
	s := m.stream
	s.mu.Lock()
	if s.stopped != nil {
		s.mu.Unlock()
		return nil // the next load deletes the marker
	}
	s.writer.batchLocked().addOps(op)
	return s.writer.commitAndUnlock(ctx)
}

func (m *move) wantedLocked() bool { return m.shared || m.stream.destination == m.to }

func (m *move) marker() storage.Op { return storeio.PutDocument(m.stream.id.MoveKey(), nil, 1) }

// checkTarget refuses a move that would make a durable stream volatile. The frontend checks that when the move is
// requested, but the name may stand for another store by the time it is carried out.
func (m *move) checkTarget() error {
	s := m.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	frontend, ok := s.frontend.(durableFrontend)
	if ok && s.store.persistent && m.opened.Description.Capabilities&storage.Persistent == 0 && frontend.Durable() {
		return errVolatileTarget
	}
	return nil
}

// copyMost copies the messages in passes, until few are left.
func (m *move) copyMost(ctx context.Context) error {
	s := m.stream
	if err := cmp.Or(m.opened.Opening.Unwritable, m.checkTarget()); err != nil {
		return err
	}
	if f, ok := s.adoptedFrontend().(movingFrontend); ok {
		f.MovingTo(m.to)
	}
	m.download = s.downloadInto(&m.opened)
	if err := m.begin(ctx); err != nil {
		return err
	}
	for pass := 1; ; pass++ {
		if err := s.Barrier(ctx); err != nil { // so that the pass does not copy messages whose removal is in flight
			return err
		}
		final := s.State().Last-m.copied <= finalPassMessages || pass == maxMovePasses
		s.mu.Lock()
		s.mover.final = final
		s.mu.Unlock()
		if err := m.copyMessages(ctx, s.moveReader(), s.State().Last); err != nil {
			return err
		}
		s.mu.Lock()
		removals := s.mover.takeRemovalsLocked()
		s.mu.Unlock()
		if err := m.target.Apply(ctx, removals...); err != nil {
			return err
		}
		if final {
			return m.target.Flush(ctx) // so that little is left to sync while the stream is locked
		}
	}
}

// begin creates empty logs in the target, writes the marker to both stores, and starts tracking removals.
func (m *move) begin(ctx context.Context) error {
	s := m.stream
	marker := m.marker()
	if err := m.target.DiscardAll(ctx, s.id); err != nil {
		return err
	}
	ops := append([]storage.Op{marker}, s.createLogOps(layout.RequiredLogs[:]...)...)
	if err := m.target.Apply(ctx, ops...); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !m.wantedLocked() {
		return errMoveCancelled
	}
	s.mover.tracking = true
	m.sourceMarked = true
	s.writer.batchLocked().addOps(marker)
	s.writer.submitLocked()
	return nil
}

// copyMessages copies the messages up to last, and verifies the copies.
func (m *move) copyMessages(ctx context.Context, source storage.Reader, last uint64) error {
	if err := m.download.reserve(); err != nil { // publishers may have taken the room since the last pass
		return err
	}
	if last <= m.copied {
		return nil
	}
	log := m.stream.id.Log(layout.Messages)
	var scratch storage.Frame
	copyPage := func(page []storage.Record) error {
		if m.opened.Opening.Gauge.Crowded() {
			return errTargetFull
		}
		op := storage.Op{Kind: storage.Append, Log: log, Records: page, Compress: m.compress}
		if err := m.target.Apply(ctx, op); err != nil {
			return err
		}
		m.pages.Add(1)
		return m.verify(ctx, log, page, &scratch)
	}
	missing := storage.Range{First: m.copied + 1, Last: last}
	if err := storage.EachRecord(ctx, source, log, missing, copyPage); err != nil {
		return err
	}
	m.copied = last
	return nil
}

// verify reads records back from the target and compares their checksums.
func (m *move) verify(ctx context.Context, log storage.LogID, want []storage.Record, got *storage.Frame) error {
	for ; len(want) > 0; want = want[len(got.Records):] {
		q := storage.Query{Log: log, From: want[0].Seq, To: want[len(want)-1].Seq, Fields: storage.AllFields}
		if err := m.target.Read(ctx, &q, got); err != nil {
			return err
		}
		if len(got.Records) == 0 {
			return fmt.Errorf("message %d is missing from the copy", want[0].Seq)
		}
		for i := range got.Records {
			if r := &got.Records[i]; i == len(want) || r.Seq != want[i].Seq || r.Sum != storage.RecordSum(&want[i]) {
				return fmt.Errorf("the copy of message %d differs from the original", r.Seq)
			}
		}
	}
	return nil
}
