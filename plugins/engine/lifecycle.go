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

// ErrDeleted: the stream was deleted.
var ErrDeleted = errors.New("stream was deleted")

// Create makes a stream. The config is a document of the front's own that is kept with it.
func (e *Engine) Create(ctx context.Context, n Name, settings Settings, config []byte, f Front) (*Stream, error) {
	id, first := newIdentity(), max(settings.FirstSequence, 1)
	created := settings.Created
	if settings.Created = (time.Time{}); created.IsZero() {
		created = e.clock.Now()
	}
	s := &Stream{engine: e, id: id, name: n, created: created, front: f, contents: newContents(id)}
	s.settings, s.config, s.index.aside = settings, config, s.aside
	s.state = State{First: first, Last: first - 1}
	if err := s.connect(ctx, settings.Store); err != nil {
		return nil, err
	}
	if err := cmp.Or(checkSequence(first), s.checkStreamLocked(settings, config)); err != nil {
		return nil, errors.Join(err, s.disconnect(ctx))
	}
	for which := messagesLog; which <= indexLog; which++ {
		if err := e.stores.Place(s.id.log(byte(which)), settings.Store, n.label(byte(which))); err != nil {
			return nil, errors.Join(err, s.disconnect(ctx))
		}
	}
	s.mu.Lock()
	st := s.openLocked()
	st.others = s.createLogs(st.others)
	s.documentLocked(st)
	if first > 1 {
		st.others = append(st.others, storage.Op{Kind: storage.TruncateBefore, Log: s.id.log(messagesLog), Seq: first})
	}
	s.submitted, s.noted = s.state, s.state.Last
	if err := s.finishLocked(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("creating stream %q: %w", n.Stream, err), s.disconnect(ctx))
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.streams[s.id] = s
	return s, nil
}

// createLogs appends the operations that create the logs which every stream has.
func (s *Stream) createLogs(ops []storage.Op) []storage.Op {
	for which := messagesLog; which <= indexLog; which++ {
		ops = append(ops, storage.Op{Kind: storage.Create, Log: s.id.log(byte(which)), Label: s.name.label(byte(which))})
	}
	return ops
}

// Update gives the stream other settings, and returns when they are durable. Lowered limits act at once. What a message counts for and the
// first sequence stay those of the creation. If they name another store, the stream moves there while it serves.
func (s *Stream) Update(ctx context.Context, settings Settings, config []byte) error {
	if settings.Store != "" && settings.Store != s.Settings().Store {
		if err := s.engine.reachable(ctx, settings.Store); err != nil {
			return fmt.Errorf("updating stream %q: %w", s.name.Stream, err)
		}
	}
	s.mu.Lock()
	if s.stopped != nil {
		defer s.mu.Unlock()
		return s.stopped
	}
	before := s.settings
	settings.Overhead, settings.HeaderOverhead, settings.FirstSequence = before.Overhead, before.HeaderOverhead, before.FirstSequence
	if err := s.checkStreamLocked(settings, config); err != nil {
		s.mu.Unlock()
		return err
	}
	if s.destination = settings.Store; settings.Store == s.place {
		s.destination = ""
	}
	settings.Store = s.place
	s.settings, s.config = settings, config
	if settings.Duplicates > before.Duplicates { // ids whose time is over do not come back
		upTo := max(s.engine.clock.Now().UnixNano(), s.state.LastTime) - int64(before.Duplicates)
		s.ids.forget(upTo)
		s.openLocked().noteForget(upTo)
	}
	if settings.Retention != before.Retention {
		for _, c := range s.consumers.all {
			c.attach()
		}
		s.sweepLocked(s.state.First)
	}
	lowered := settings.MaxPerSubject > 0 && (before.MaxPerSubject <= 0 || settings.MaxPerSubject < before.MaxPerSubject)
	if lowered && !s.sealedLocked() {
		s.index.subjects.each(func(number uint32) bool {
			s.limitSubjectLocked(s.roomLocked(0), number)
			return true
		})
	}
	st := s.roomLocked(0)
	s.trimLocked(st)
	s.documentLocked(st)
	if err := s.finishLocked(ctx); err != nil {
		return fmt.Errorf("updating stream %q: %w", s.name.Stream, err)
	}
	s.mu.Lock()
	s.relocateLocked()
	s.mu.Unlock()
	if settings.MaxAge != before.MaxAge || settings.Sealed != before.Sealed {
		s.expire(ctx)
	}
	return nil
}

// reachable tells why a stream cannot lie in a store.
func (e *Engine) reachable(ctx context.Context, store string) error {
	session, err := e.stores.Open(ctx, store)
	if err != nil {
		return err
	}
	return closeSession(ctx, session)
}

// Delete removes the stream with all it holds, and returns when that is durable. Its consumers are gone then.
func (s *Stream) Delete(ctx context.Context) error {
	s.mu.Lock()
	if s.stopped != nil {
		defer s.mu.Unlock()
		return s.stopped
	}
	s.submitLocked()
	st := s.openLocked()
	for which := messagesLog; which <= indexLog; which++ {
		st.others = append(st.others, storage.Op{Kind: storage.Drop, Log: s.id.log(byte(which))})
	}
	st.others = append(st.others, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: s.id.document()}})
	if k := &s.checkpoints; k.phase == checkpointsKept || k.phase == checkpointsUnfit {
		st.others = append(st.others, storage.Op{Kind: storage.Drop, Log: s.id.log(checkpointLog)})
	}
	s.checkpoints.phase = checkpointsEnd
	for _, c := range s.consumers.all {
		if !c.settings.Volatile {
			st.others = append(st.others, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: s.id.consumer(c.name)}})
		}
	}
	left := make(chan error, 1)
	st.after = append(st.after, func(err error) { s.deleted(err, left) })
	s.submitLocked()
	s.stopped = ErrDeleted
	s.mu.Unlock()
	_ = s.store.Sync(ctx) // what went wrong is told by the step
	select {
	case err := <-left:
		return err
	case <-ctx.Done():
		return fmt.Errorf("deleting stream %q: %w", s.name.Stream, ctx.Err())
	}
}

// deleted is called when the store has dropped the stream, or why it has not.
func (s *Stream) deleted(err error, left chan<- error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.stopped = nil // it is taken up again now, as after any other failure
		left <- fmt.Errorf("deleting stream %q: %w", s.name.Stream, err)
		return
	}
	for _, c := range slices.Clone(s.consumers.all) {
		c.endLocked()
	}
	s.engine.tasks.Go(func() { left <- s.leave() })
}

// leave makes the engine forget the stream.
func (s *Stream) leave() error {
	e := s.engine
	e.mu.Lock()
	delete(e.streams, s.id)
	e.mu.Unlock()
	errs := []error{s.disconnect(e.running)}
	for which := messagesLog; which <= checkpointLog; which++ {
		errs = append(errs, e.stores.Forget(s.id.log(byte(which))))
	}
	return errors.Join(errs...)
}
