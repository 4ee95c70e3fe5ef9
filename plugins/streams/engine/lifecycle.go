package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// Create makes a stream, and returns when it is durable. The engine stores config for the frontend without reading it.
func (e *Engine) Create(ctx context.Context, n Name, settings Settings, config []byte, f Frontend) (*Stream, error) {
	if err := e.discardAbandoned(ctx, n, settings.Store); err != nil {
		return nil, fmt.Errorf("creating stream %q: %w", n.Stream, err)
	}
	id := layout.NewStreamID()
	s, err := e.CreateWithID(ctx, id, n, settings, config, f)
	if err != nil && e.stores.Where(id.Log(layout.Messages)) != "" {
		e.abandon(id, n, settings.Store)
	}
	return s, err
}

// CreateWithID is Create for a stream whose identity was chosen elsewhere. The identity must be random and unused.
func (e *Engine) CreateWithID(
	ctx context.Context, id [15]byte, n Name, settings Settings, config []byte, f Frontend,
) (*Stream, error) {
	created, first := settings.Created, max(settings.FirstSequence, 1)
	if settings.Created = (time.Time{}); created.IsZero() {
		created = e.clock.Now()
	}
	s := newStream(e, id, n, created)
	s.frontend, s.settings, s.config, s.state = f, settings, config, State{First: first, Last: first - 1}
	arrived, err := e.arrivals.begin(s, settings.Store)
	if err != nil {
		return nil, err
	}
	defer arrived()
	if err := s.store.open(ctx, s, settings.Store); err != nil {
		return nil, err
	}
	if err := s.create(ctx); err != nil {
		return nil, errors.Join(err, s.store.close(ctx))
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.streams[s.id] = s
	return s, nil
}

// create writes the logs and the document of a new stream.
func (s *Stream) create(ctx context.Context) error {
	first := s.state.First
	if err := cmp.Or(checkSequence(first), s.checkSettingsLocked(s.settings, s.config)); err != nil {
		return err
	}
	for _, log := range layout.RequiredLogs {
		if err := s.place(log, s.store.name); err != nil {
			return err
		}
	}
	s.mu.Lock()
	wb := s.writer.batchLocked()
	wb.addOps(s.createLogOps(layout.RequiredLogs[:]...)...)
	s.saveDocumentLocked(wb)
	if first > 1 {
		wb.addOps(storeio.TruncateBefore(s.id.Log(layout.Messages), first))
	}
	s.writer.submitted, s.metadata.lastMessage = s.state, s.state.Last
	s.setUploadGateLocked()
	if err := s.writer.commitAndUnlock(ctx); err != nil {
		return fmt.Errorf("creating stream %q: %w", s.name.Stream, err)
	}
	return nil
}

// createLogOps returns the operations that create some of the stream's logs.
func (s *Stream) createLogOps(logs ...layout.Log) (ops []storage.Op) {
	for _, log := range logs {
		ops = append(ops, storage.Op{Kind: storage.Create, Log: s.id.Log(log), Label: s.name.label(log)})
	}
	return ops
}

// place records in the catalogue that one of the stream's logs is in a store.
func (s *Stream) place(log layout.Log, store string) error {
	return s.engine.stores.Place(s.id.Log(log), store, s.name.label(log))
}

// Adopt attaches a frontend to a recovered stream and starts serving it. The messages that expired while it was not
// served are removed before Adopt returns.
func (s *Stream) Adopt(f Frontend) {
	e := s.engine
	s.mu.Lock()
	s.frontend = f
	if s.stopped != nil { // the store is read-only for now
		s.recovery.ensureLocked()
		s.mu.Unlock()
		return
	}
	s.skipToMarkLocked()
	s.consumers.serveLocked()
	s.mover.startLocked()
	s.trimmer.scheduleLocked()
	s.mu.Unlock()
	s.expirer.run(e.ctx)
	e.tasks.Go(func() { s.catchUpCheckpoints(e.ctx) })
}

// Update replaces the settings, and returns when they are durable. Lowered limits apply at once. Overhead,
// HeaderOverhead and FirstSequence keep their values. If Store changes, the stream moves in the background, but a
// replica stays in its store. An empty Store changes neither the store nor a move in progress.
func (s *Stream) Update(ctx context.Context, settings Settings, config []byte) error {
	if s.replica != nil {
		settings.Store = s.store.name
	}
	if settings.Store != "" && settings.Store != s.Settings().Store {
		if err := s.engine.checkStore(ctx, settings.Store); err != nil {
			return fmt.Errorf("updating stream %q: %w", s.name.Stream, err)
		}
	}
	st := stepper{stream: s, ctx: ctx}
	s.mu.Lock()
	settings.Overhead, settings.HeaderOverhead = s.settings.Overhead, s.settings.HeaderOverhead
	settings.FirstSequence, settings.Origin = s.settings.FirstSequence, s.settings.Origin
	if err := cmp.Or(s.stopped, s.checkSettingsLocked(settings, config)); err != nil {
		s.mu.Unlock()
		return err
	}
	if err := st.approachLimitsLocked(&settings); err != nil {
		s.mu.Unlock()
		return fmt.Errorf("updating stream %q: %w", s.name.Stream, st.failure(err))
	}
	old := s.settings
	settings.Importing = settings.Importing && old.Importing
	if settings.Store != "" {
		s.mover.redirectLocked(settings.Store)
	}
	settings.Store = s.store.name
	s.settings, s.config = settings, config
	if f, ok := s.frontend.(updatedFrontend); ok {
		f.Updated(config)
	}
	s.applySettingsLocked(&old)
	if err := s.writer.commitAndUnlock(st.ctx); err != nil {
		return fmt.Errorf("updating stream %q: %w", s.name.Stream, st.failure(err))
	}
	s.mu.Lock()
	s.mover.startLocked()
	s.mu.Unlock()
	if settings.MaxAge != old.MaxAge || settings.Sealed != old.Sealed || settings.Importing != old.Importing {
		s.expirer.run(ctx)
	}
	return nil
}

// applySettingsLocked brings the stream's contents in line with new settings, and saves these.
func (s *Stream) applySettingsLocked(old *Settings) {
	set, w := &s.settings, &s.writer
	if set.Duplicates > old.Duplicates { // a longer window must not revive expired IDs
		upTo := max(s.nowLocked(), s.timeline.TimeOf(s.state.LastTime)) - int64(old.Duplicates)
		s.duplicates.Expire(upTo)
		w.batchLocked().metadata.ExpireIDs(upTo)
	}
	if set.Retention != old.Retention {
		s.consumers.retentionChangedLocked()
	}
	if set.lowersMaxPerSubject(old) && !s.sealedLocked() {
		s.trimAllSubjectsLocked(set.MaxPerSubject)
	}
	wb := w.batchWithRoomLocked(0)
	s.enforceLimitsLocked(wb)
	s.saveDocumentLocked(wb)
}

// checkStore returns an error if a store cannot be opened.
func (e *Engine) checkStore(ctx context.Context, store string) error {
	session, err := e.stores.Open(ctx, store)
	if err != nil {
		return err
	}
	return storeio.Close(ctx, session)
}

// Delete removes the stream with its messages and consumers, and returns when that is durable. A replicated stream is
// deleted on each server, by Replica.Delete.
func (s *Stream) Delete(ctx context.Context) error {
	if s.replica != nil {
		return fmt.Errorf("deleting stream %q: %w: it is replicated", s.name.Stream, errors.ErrUnsupported)
	}
	s.mu.Lock()
	if s.recovery.deletion == deletionApplied {
		s.mu.Unlock()
		return nil
	}
	if s.stopped != nil {
		defer s.mu.Unlock()
		return s.stopped
	}
	s.writer.submitLocked()
	wb := s.writer.batchLocked()
	for _, log := range layout.RequiredLogs {
		wb.addOps(storage.Op{Kind: storage.Drop, Log: s.id.Log(log)})
	}
	wb.addOps(storeio.DeleteDocument(s.id.StreamKey()))
	s.checkpoints.dropLocked(wb)
	for c := range s.consumers.log.storedLocked {
		wb.addOps(storeio.DeleteDocument(s.id.ConsumerKey(c.name)))
	}
	result := make(chan error, 1)
	wb.onComplete(func(err error) { s.finishDelete(err, result) })
	if s.frontend != nil {
		s.frontend.Shrunk(0) // before a tiered store forgets its uploaded messages, which would then count as local
	}
	s.writer.submitLocked()
	s.stopped = ErrDeleted
	s.mu.Unlock()
	_ = s.store.Sync(ctx) // a failure is reported through result
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("deleting stream %q: %w", s.name.Stream, ctx.Err())
	}
}

// finishDelete handles the result of the batch that deletes the stream.
func (s *Stream) finishDelete(err error, result chan<- error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.stopped = nil // recovery takes over, as after any other failed batch
		s.recovery.deletion = deletionInDoubt
		result <- fmt.Errorf("deleting stream %q: %w", s.name.Stream, err)
		return
	}
	for _, c := range s.consumers.byName {
		c.closeLocked()
	}
	s.engine.tasks.Go(func() { result <- s.engine.unregister(s) })
}

// unregister removes a deleted stream from the engine and the catalogue.
func (e *Engine) unregister(s *Stream) error {
	e.mu.Lock()
	delete(e.streams, s.id)
	e.mu.Unlock()
	s.evictPages()
	return errors.Join(s.store.close(e.ctx), e.forget(s.id))
}

// forget removes a stream's logs from the catalogue, and its high-water mark.
func (e *Engine) forget(id layout.StreamID) error {
	if e.marks != nil {
		e.marks.Forget(id)
	}
	var errs []error
	for log := layout.Messages; log <= layout.Raft; log++ {
		errs = append(errs, e.stores.Forget(id.Log(log)))
	}
	return errors.Join(errs...)
}
