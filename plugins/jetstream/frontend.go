package jetstream

import (
	"bytes"
	"encoding/json"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// The methods in this file are the engine's callbacks. Admit, Shrunk, Marker and Ready run with the engine's stream
// locked, so they must not block or call it.

// Admit checks that the server and the account have room for a message of size bytes, and counts it. held is what the
// stream holds without it. If the message is not stored after all, the next update corrects the count.
func (s *stream) Admit(size, held int64) error {
	if s.publisher.outages.is(awaitingStore) {
		return errReplayPending
	}
	c := s.Config()
	if s.js.storageFull(c.Storage, held-s.accountedBytes.Load()) {
		s.setUsage(held)
		s.js.noteStorageFull(c)
		return api.ErrInsufficientResources
	}
	s.setUsage(held + size)
	err := s.account.checkUsage(c, 0)
	if err != nil {
		s.setUsage(held)
	}
	if err == api.ErrAccountResourcesExceeded {
		s.noteAccountFull(c, size)
	}
	return err
}

// IsDeletion reports whether a message is the marker of a deleted key, or the description of a deleted object.
func (s *stream) IsDeletion(m *engine.Message) bool {
	if len(m.Header)+len(m.Body) > maxDeletionSize {
		return false
	}
	if operation := string(header.Get(m.Header, "KV-Operation")); operation == "DEL" || operation == "PURGE" {
		return len(m.Body) == 0
	}
	var object struct{ Deleted bool }
	return bytes.HasPrefix(m.Subject, []byte("$O.")) && json.Unmarshal(m.Body, &object) == nil && object.Deleted
}

// maxDeletionSize is the size in bytes up to which a deletion may use a store's reserve.
const maxDeletionSize = 8 << 10

// Shrunk makes the bytes of removed messages available to other streams.
func (s *stream) Shrunk(held int64) { s.setUsage(held) }

// ReserveDownload checks that the server has room for the uploaded bytes that a move makes local.
func (s *stream) ReserveDownload(e *engine.Stream, uploaded int64) error {
	return s.js.reserveDownload(e, s.Config().Storage, uploaded)
}

// MovingTo lets the target of a move know the server's room, as start does for the stream's present store.
func (s *stream) MovingTo(store string) { s.js.shareRoomWith(store) }

// Settled receives committed batches, in the order in which they were submitted.
func (s *stream) Settled(batches []*engine.Batch) {
	s.refreshUsage() // before the acks, so that a publisher then sees its message in the account's usage
	s.publisher.committed(batches)
}

// Marker returns the header of the delete marker that replaces the expired last message of a subject. An expired marker
// and the tombstone of a purged key leave none.
func (s *stream) Marker(_, expired []byte) (marker []byte, ok bool) {
	ttl := s.Config().MarkerTTL
	if ttl <= 0 || header.Has(expired, wire.HeaderMarkerReason) ||
		string(header.Get(expired, "KV-Operation")) == "PURGE" {
		return nil, false
	}
	w := header.New(nil)
	w.Add(wire.HeaderMarkerReason, "MaxAge")
	w.Add(wire.HeaderTTL, ttl.String())
	w.Add(wire.HeaderRollup, wire.RollupSubject)
	return w.End(), true
}

// Ready signals that a consumer may have messages.
func (s *stream) Ready(c *engine.Consumer, t *runqueue.Turn) { s.consumers.Notify(c, t) }

// Happened receives the events that no request caused.
func (s *stream) Happened(e engine.Event) {
	switch {
	case e.Consumer != nil:
		s.consumers.HandleEvent(e)
	case e.Kind == engine.Stopped:
		s.consumers.ExpectReload()
		s.Log.Error("The stream cannot be written", "error", e.Err)
	case e.Kind == engine.Resumed:
		s.refreshUsage() // the stream was rebuilt from its store
		s.publisher.resolveDoubts(engine.LoadedUpTo(e))
		s.publisher.outages.noteResumed(engine.LoadedUpTo(e))
		s.Log.Info("The stream can be written again")
		go s.Go(s.reload) // Go needs a lock whose holder may be waiting for a commit
	case e.Kind == engine.Deleted:
		go s.Go(s.finishDeletion)
	case e.Kind == engine.Marked:
		s.refreshUsage() // a marker does not pass Admit
		if out, _ := s.config.Load().appendRepublished(s.Delegate(), nil, nil, e.Marker); len(out) > 0 {
			s.Send(s.service, out)
		}
	}
}

// Durable reports whether the stream has to survive a restart.
func (s *stream) Durable() bool { return s.Config().Storage == api.FileStorage }
