package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// A stream moves to another store while it serves: what it holds is copied, with what comes and goes meanwhile, until little is left. Then it is locked for a moment, gets
// the rest and all that it knows besides, and the catalogue says that it lies there. Whatever happens before that, it is where it was; after it, the old
// copy is worth nothing. Each of the stores has a document that tells that there may be such a copy.

// move is a stream on its way to another store.
type move struct {
	stream *Stream
	to     string
	target Session
	number uint64 // of the last batch in the target
	copied uint64 // messages up to here are there

	compress bool // as the settings said at the beginning

	old       Session // of the store that the stream has left
	oldNumber uint64
}

const (
	fewLeft      = 1 << 12 // messages that are copied while others wait
	mostPasses   = 20      // over what came meanwhile, before they wait for more than that
	longestPause = 5 * time.Minute
)

// errElsewhere: the move is given up, since the stream is to lie somewhere else, or is gone.
var errElsewhere = errors.New("stream is not to be moved any more")

// relocate brings the stream to the store that its settings name, however often that has to be tried.
func (s *Stream) relocate() {
	e := s.engine
	log := e.log.With("account", s.name.Account, "stream", s.name.Stream)
	for wait := firstWait; ; wait = min(4*wait, longestPause) {
		s.mu.Lock()
		to := s.destination
		if to == "" || to == s.place || errors.Is(s.stopped, ErrDeleted) || errors.Is(s.stopped, ErrClosed) {
			s.moving = false
			s.mu.Unlock()
			return
		}
		s.mu.Unlock()
		err := s.moveTo(e.running, to)
		if err == nil {
			log.Info("Stream was moved to another store", "store", to)
			continue
		}
		if !errors.Is(err, errElsewhere) && e.running.Err() == nil {
			log.Warn("Stream stays in its store for now", "store", to, "error", err)
		}
		again, release := e.clock.After(wait)
		select {
		case <-again:
		case <-e.running.Done():
		}
		release()
		if e.running.Err() != nil {
			return
		}
	}
}

// relocateLocked begins that, unless it is under way.
func (s *Stream) relocateLocked() {
	if s.destination != "" && s.destination != s.place && !s.moving {
		s.moving = true
		s.engine.tasks.Go(s.relocate)
	}
}

// moveTo tries it once.
func (s *Stream) moveTo(ctx context.Context, to string) error {
	target, err := s.engine.stores.Open(ctx, to)
	if err != nil {
		return err
	}
	m := &move{stream: s, to: to, target: target, compress: s.Settings().Compress}
	if err = cmp.Or(target.Opening.Unwritable, s.checkTarget(&target)); err == nil {
		err = m.run(ctx)
	}
	s.mu.Lock()
	s.departed = nil
	s.mu.Unlock()
	if err != nil {
		return errors.Join(err, discard(ctx, &m.target, s.id, &m.number), closeSession(ctx, target))
	}
	if err := errors.Join(discard(ctx, &m.old, s.id, &m.oldNumber), closeSession(ctx, m.old)); err != nil {
		s.engine.log.Warn("The old copy of a stream stays until the next start", "stream", s.name.Stream, "error", err)
	}
	s.checkpoint(ctx)
	return nil
}

func (m *move) run(ctx context.Context) error {
	s := m.stream
	if err := discard(ctx, &m.target, s.id, &m.number); err != nil {
		return err
	}
	if err := m.do(ctx, s.createLogs([]storage.Op{m.mark()})...); err != nil {
		return err
	}
	s.mu.Lock()
	if s.destination != m.to {
		s.mu.Unlock()
		return errElsewhere
	}
	s.departed = &departed{}
	st := s.openLocked()
	st.others = append(st.others, m.mark())
	s.submitLocked()
	s.mu.Unlock()
	for range mostPasses {
		if err := s.Barrier(ctx); err != nil { // what went until now is not read below
			return err
		}
		upTo := s.State().Last
		left := upTo - m.copied
		if err := m.copyUpTo(ctx, upTo); err != nil {
			return err
		}
		s.mu.Lock()
		gone := s.goneLocked()
		s.mu.Unlock()
		if err := m.do(ctx, gone...); err != nil {
			return err
		}
		if left <= fewLeft {
			break
		}
	}
	return m.finish(ctx)
}

// mark is the document that says that the store may have a copy of the stream that is none.
func (m *move) mark() storage.Op {
	return storage.Op{Kind: storage.Put, Document: storage.Document{Key: m.stream.id.mark(), Revision: 1}}
}

// departed are the messages that have left a stream since it began to move.
type departed struct{ ranges []storage.Range }

// goneLocked are the operations that remove what has left the stream since the last call.
func (s *Stream) goneLocked() (ops []storage.Op) {
	log := s.id.log(messagesLog)
	if gone := s.departed.ranges; len(gone) > 0 {
		slices.SortFunc(gone, func(a, b storage.Range) int { return cmp.Compare(a.First, b.First) })
		ops = append(ops, storage.Op{Kind: storage.Remove, Log: log, Ranges: gone})
	}
	s.departed.ranges = nil
	return append(ops, storage.Op{Kind: storage.TruncateBefore, Log: log, Seq: s.state.First})
}

// do has the target apply operations, and returns when that is durable.
func (m *move) do(ctx context.Context, ops ...storage.Op) error {
	return apply(ctx, &m.target, &m.number, ops)
}

// apply is one batch of a session.
func apply(ctx context.Context, session *Session, number *uint64, ops []storage.Op) error {
	if len(ops) == 0 {
		return nil
	}
	settled := make(chan error, 1)
	batch := storage.Batch{Epoch: session.Opening.Epoch, Number: *number + 1, Ops: ops}
	for {
		err := session.Submit(&batch, func(err error) { settled <- err })
		if err == nil {
			break
		}
		if !errors.Is(err, storage.ErrBusy) {
			return err
		}
		if err := session.Sync(ctx); err != nil {
			return err
		}
	}
	*number++
	_ = session.Sync(ctx) // what went wrong is told by the batch
	return <-settled
}

// copyUpTo copies messages up to a sequence, and looks whether they have arrived as they are.
func (m *move) copyUpTo(ctx context.Context, upTo uint64) error {
	s := m.stream
	if upTo <= m.copied {
		return nil
	}
	log := s.id.log(messagesLog)
	var there storage.Frame
	err := storage.EachRecord(ctx, &s.store, log, storage.Range{First: m.copied + 1, Last: upTo}, func(page []storage.Record) error {
		if err := m.do(ctx, storage.Op{Kind: storage.Append, Log: log, Records: page, Compress: m.compress}); err != nil {
			return err
		}
		for len(page) > 0 {
			q := storage.Query{Log: log, From: page[0].Seq, To: page[len(page)-1].Seq, Fields: storage.AllFields}
			if err := m.target.Read(ctx, &q, &there); err != nil {
				return err
			}
			for i := range there.Records {
				if i == len(page) || there.Records[i].Seq != page[i].Seq || there.Records[i].Sum != storage.RecordSum(&page[i]) {
					return fmt.Errorf("message %d has not arrived as it was", there.Records[i].Seq)
				}
			}
			if len(there.Records) == 0 {
				return fmt.Errorf("message %d has not arrived", page[0].Seq)
			}
			page = page[len(there.Records):]
		}
		return nil
	})
	if err == nil {
		m.copied = upTo
	}
	return err
}

// finish gives the target what is left while everybody waits, and has the stream lie there.
func (m *move) finish(ctx context.Context) error {
	s := m.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := m.drainLocked(ctx); err != nil {
		return err
	}
	if err := m.copyRestLocked(ctx); err != nil {
		return err
	}
	old, number := Session{Store: s.store.Store, Opening: storage.Opening{Epoch: s.epoch}}, s.number
	if err := s.store.change(m.target.Store, func() error { return m.commitLocked(ctx) }); err != nil {
		s.stopped = fmt.Errorf("%w: moving to store %q: %w", ErrStopped, m.to, err) // it has forgotten what it had written where
		s.resuming = true
		s.engine.tasks.Go(s.resume)
		return err
	}
	s.sit(m.to, &m.target, m.number)
	s.checkpoints, s.index.subjects.named = checkpoints{}, nil
	for which := consumersLog; which <= indexLog; which++ {
		if err := s.engine.stores.Place(s.id.log(byte(which)), m.to, s.name.label(byte(which))); err != nil {
			s.engine.log.Warn("The catalogue of logs is behind", "stream", s.name.Stream, "error", err)
		}
	}
	m.old, m.oldNumber = old, number
	return nil
}

// drainLocked waits until the store has done all that was decided. Those who wait for it may be told later: that takes the lock.
func (m *move) drainLocked(ctx context.Context) error {
	s := m.stream
	for {
		if s.stopped != nil || s.destination != m.to {
			return errElsewhere
		}
		s.submitLocked()
		if len(s.busy) == 0 {
			if err := s.store.Sync(ctx); err != nil {
				return err
			}
			if s.settling.idle() {
				return nil
			}
		}
		s.mu.Unlock() // somebody presses them on, or the stream is about to stop
		err := s.Barrier(ctx)
		s.mu.Lock()
		if err != nil {
			return err
		}
	}
}

// idle tells whether the store has done all that it was given.
func (w *settling) idle() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failed == nil && !slices.ContainsFunc(w.steps, func(st *step) bool { return !st.finished || st.err != nil })
}

// copyRestLocked makes the messages in the target the same as those in the store.
func (m *move) copyRestLocked(ctx context.Context) error {
	s := m.stream
	if err := m.copyUpTo(ctx, s.state.Last); err != nil {
		return err
	}
	if err := m.do(ctx, s.goneLocked()...); err != nil {
		return err
	}
	log := s.id.log(messagesLog)
	here, err := s.store.Logs(ctx, log, 1)
	if err != nil {
		return err
	}
	there, err := m.target.Logs(ctx, log, 1)
	if err != nil {
		return err
	}
	if a, b := &here[0], &there[0]; a.ID != b.ID || a.Count != b.Count || a.Bytes != b.Bytes {
		return fmt.Errorf("the copy has %d messages of %d bytes, the stream %d of %d", b.Count, b.Bytes, a.Count, a.Bytes)
	}
	return nil
}

// commitLocked writes what the stream knows besides its messages, all of it in one batch, and has the catalogue say where the stream lies.
func (m *move) commitLocked(ctx context.Context) error {
	s := m.stream
	s.settings.Store, s.destination = m.to, ""
	st := s.openLocked()
	s.pictureLocked(st)
	for _, c := range s.consumers.all {
		if !c.settings.Volatile {
			c.writeLocked(st)
			c.documentLocked(st)
		}
	}
	s.documentLocked(st)
	s.open = nil
	st.state = s.state
	st.prepare(s.state.First, storage.Durable)
	err := m.do(ctx, st.batch.Ops...)
	for _, tell := range st.after {
		tell(err)
	}
	st.retire()
	if err != nil {
		return err
	}
	return s.engine.stores.Place(s.id.log(messagesLog), m.to, s.name.label(messagesLog))
}

// discard removes all that a session's store has of a stream.
func discard(ctx context.Context, session *Session, id identity, number *uint64) error {
	logs, err := session.Logs(ctx, id.log(0), checkpointLog+1)
	if err != nil {
		return err
	}
	var ops []storage.Op
	for _, l := range logs {
		if identity(l.ID[:len(id)]) == id {
			ops = append(ops, storage.Op{Kind: storage.Drop, Log: l.ID})
		}
	}
	documents, err := documentsFrom(ctx, session, id.consumer(""))
	if err != nil {
		return err
	}
	for i := range documents {
		ops = append(ops, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: documents[i].Key}})
	}
	for _, key := range [][]byte{id.document(), id.mark()} { // they need not be there
		ops = append(ops, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: key}})
	}
	return apply(ctx, session, number, ops)
}
