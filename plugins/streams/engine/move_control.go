package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file starts and stops the move of a stream, and cleans up after the move of a stream or a replica.

// MoveStatus describes the move of a stream that is not replicated.
type MoveStatus struct {
	Destination string // the store that the stream is moving to, or ""
	Running     bool   // a move is in progress, or is deleting the stale copy
	Err         error  // of the last attempt to reach Destination
}

// MoveStatus returns the state of the stream's move to another store.
func (s *Stream) MoveStatus() MoveStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := MoveStatus{Running: s.mover.running}
	if s.destination != "" && s.destination != s.store.name {
		status.Destination = s.destination
		status.Err = s.mover.failure
	}
	return status
}

// MoveTo is Update for Settings.Store alone, except that it does not check the store. The stream's present store
// cancels a move. The stream need not have been adopted, and must not be replicated.
func (s *Stream) MoveTo(ctx context.Context, store string) error {
	s.mu.Lock()
	if s.stopped != nil {
		defer s.mu.Unlock()
		return s.stopped
	}
	s.mover.redirectLocked(store)
	s.saveDocumentLocked(s.writer.batchLocked())
	if err := s.writer.commitAndUnlock(ctx); err != nil {
		return fmt.Errorf("moving stream %q: %w", s.name.Stream, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mover.startLocked()
	return nil
}

// StopMove cancels a move until the stream is loaded again, and waits until its stale copy is deleted. It is for a
// stream that is about to be replicated or deleted.
func (s *Stream) StopMove(ctx context.Context) error {
	s.mu.Lock()
	s.mover.redirectLocked(s.store.name)
	running, ended := s.mover.running, s.mover.ended
	s.mu.Unlock()
	if !running {
		return nil
	}
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// redirectLocked sets the store that the stream should be in, and interrupts a move to another one.
func (mv *mover) redirectLocked(store string) {
	s := mv.stream
	if store == s.store.name {
		store = ""
	}
	if store == s.destination {
		return
	}
	s.destination = store
	mv.failure = nil
	if mv.interrupt != nil {
		mv.interrupt()
	}
}

// clearDestination removes from a replica's document the move that the stream had begun before it was replicated.
func clearDestination(d *storage.Document) error {
	document, err := decodeDocument[streamDocument](d)
	if err != nil || document.Destination == "" {
		return err
	}
	document.Destination = ""
	d.Value, err = json.Marshal(document)
	return err
}

// liveCopy returns the name and the store of a stream or a replica, if the engine has it.
func (e *Engine) liveCopy(id layout.StreamID) (live StoredReplica, found bool) {
	e.mu.Lock()
	s := e.streams[id]
	live, found = e.storedReplicas[id]
	e.mu.Unlock()
	if s != nil {
		return StoredReplica{ID: id, Name: s.name, Store: s.Settings().Store}, true
	}
	return live, found
}

// placeNewestCopy corrects a catalogue that names the older one of the copies that a move has left, as one may that was
// rebuilt or restored. marked are the stores that have the stream's move marker.
func (e *Engine) placeNewestCopy(ctx context.Context, id layout.StreamID, marked []string) error {
	listed := e.stores.Where(id.Log(layout.Messages))
	if !slices.Contains(e.stores.Names(), listed) || slices.Equal(marked, []string{listed}) {
		return nil
	}
	newest, highest := listed, uint64(0)
	for _, store := range append([]string{listed}, marked...) {
		last, err := e.lastOfCompleteCopy(ctx, id, store)
		if err != nil {
			return fmt.Errorf("store %q: %w", store, err)
		}
		if last > highest {
			newest = store
			highest = last
		}
	}
	if newest == listed {
		return nil
	}
	e.log.Warn("The catalogue names an older copy of a moved stream", "id", id.String(), "used", newest, "left", listed)
	return e.stores.Place(id.Log(layout.Messages), newest, "")
}

// lastOfCompleteCopy returns the last sequence of a stream in a store, or 0 if a move has not written its document yet.
func (e *Engine) lastOfCompleteCopy(ctx context.Context, id layout.StreamID, store string) (uint64, error) {
	session, err := e.stores.Open(ctx, store)
	if err != nil {
		return 0, err
	}
	plain, plainErr := storeio.Document(ctx, session, id.StreamKey())
	replica, replicaErr := storeio.Document(ctx, session, id.ReplicaKey())
	messages, err := storeio.LogState(ctx, session, id.Log(layout.Messages))
	err = errors.Join(plainErr, replicaErr, err, storeio.Close(ctx, session))
	if err != nil || messages == nil || plain == nil && replica == nil {
		return 0, err
	}
	return messages.Last, nil
}

// cleanUpMove deletes a stream's move marker from stores, and with it the stream's copy, unless that is the live one.
func (e *Engine) cleanUpMove(ctx context.Context, id layout.StreamID, stores ...string) (failures error) {
	live, _ := e.liveCopy(id)
	for _, store := range stores {
		opened, err := e.stores.Open(ctx, store)
		if err != nil {
			failures = errors.Join(failures, err)
			continue
		}
		session := numbered(&opened)
		if store == live.Store {
			err = e.keepCopy(ctx, &session, live)
		} else {
			err = e.discardCopy(ctx, &session, id, store, live.Store)
		}
		if err := errors.Join(err, storeio.Close(ctx, opened)); err != nil {
			failures = errors.Join(failures, fmt.Errorf("store %q: %w", store, err))
		}
	}
	return failures
}

// keepCopy enters all logs of the live copy in the catalogue, and deletes its move marker.
func (e *Engine) keepCopy(ctx context.Context, session *storeio.Session, live StoredReplica) error {
	id := layout.StreamID(live.ID)
	logs, err := streamLogs(ctx, session, id)
	if err != nil {
		return err
	}
	for i := range logs {
		label := ""
		if _, log := layout.SplitLogID(logs[i].ID); log != layout.Raft {
			label = live.Name.label(log)
		}
		if err := e.stores.Place(logs[i].ID, live.Store, label); err != nil {
			return err
		}
	}
	return session.Apply(ctx, storeio.DeleteDocument(id.MoveKey()))
}

// streamLogs lists the logs that a store has of a stream, including the Raft log.
func streamLogs(ctx context.Context, store storage.Reader, id layout.StreamID) (logs []storage.LogInfo, err error) {
	listed, err := store.Logs(ctx, id.Log(layout.Messages), int(layout.Raft))
	for i := range listed {
		if owner, _ := layout.SplitLogID(listed[i].ID); owner == id {
			logs = append(logs, listed[i])
		}
	}
	return logs, err
}
