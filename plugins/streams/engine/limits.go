package engine

import (
	"context"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// A catch-up and a move write messages that pass no Admit. This file lets a frontend keep them within its limits.

// copyingFrontend is the Frontend of a replica that counts and paces a catch-up.
type copyingFrontend interface {
	// Copied reports the size of what the store has, in bytes. It holds until the next Shrunk, and is called with the
	// stream locked.
	Copied(held int64)
	// PaceCopy returns the function to call before each write of one copy. An error ends the copy.
	PaceCopy() func(ctx context.Context, bytes int64) error
	// ShortOfRoom reports whether the replica may soon have to wait for uploads. It is called with the stream locked.
	ShortOfRoom() bool
}

// downloadingFrontend is a Frontend with a limit that does not count uploaded messages.
type downloadingFrontend interface {
	// ReserveDownload returns an error if there is no room for the uploaded bytes that a move makes local. The move
	// calls it before each pass, maybe with the stream locked, and with 0 at its end.
	ReserveDownload(s *Stream, uploaded int64) error
}

// logUploads is a storage.Remote that also has the figures of single logs.
type logUploads interface {
	HeldIn(storage.LogID) (records, bytes uint64)
}

// Uploaded returns how many of the stream's bytes are in an object store. Internal use: only the server's moves between
// stores need it.
func (s *Stream) Uploaded() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return min(s.uploadedIn(s.store.objects, s.settings), int64(s.state.Bytes))
}

func (s *Stream) uploadedIn(objects storage.Remote, settings Settings) int64 {
	uploads, ok := objects.(logUploads)
	if !ok {
		return 0
	}
	records, bytes := uploads.HeldIn(s.id.Log(layout.Messages))
	return int64(bytes + records*uint64(settings.Overhead))
}

// download is the part of a move that makes uploaded messages local. The zero value is for a move without one.
type download struct {
	frontend downloadingFrontend
	stream   *Stream
	uploaded func() int64 // does not lock the stream
}

// downloadInto returns the download of a move into a store.
func (s *Stream) downloadInto(target *Session) download {
	s.mu.Lock()
	defer s.mu.Unlock()
	frontend, ok := s.frontend.(downloadingFrontend)
	if !ok || !s.store.remote || target.Opening.Remote != nil {
		return download{}
	}
	objects, settings := s.store.objects, s.settings
	return download{frontend, s, func() int64 { return s.uploadedIn(objects, settings) }}
}

func (d download) reserve() error {
	if d.frontend == nil {
		return nil
	}
	return d.frontend.ReserveDownload(d.stream, d.uploaded())
}

func (d download) release() {
	if d.frontend != nil {
		_ = d.frontend.ReserveDownload(d.stream, 0) // there is always room for nothing
	}
}

// copyMeter tells a frontend how far a catch-up has come. Without such a frontend it does nothing.
type copyMeter struct {
	replica  *Replica
	frontend copyingFrontend
	pace     func(ctx context.Context, bytes int64) error
}

// beginMetering counts the replica as empty until the first report, because the copy may discard its messages.
func (r *Replica) beginMetering() copyMeter {
	s := r.stream
	frontend, ok := s.frontend.(copyingFrontend)
	if !ok {
		return copyMeter{}
	}
	s.Held(func(int64) { frontend.Copied(0) })
	return copyMeter{r, frontend, frontend.PaceCopy()}
}

func (m copyMeter) report(ctx context.Context) {
	if m.frontend == nil {
		return
	}
	s := m.replica.stream
	stored, _ := storeio.LogState(ctx, m.replica.local, s.id.Log(layout.Messages)) // the copy reports a failing store
	if stored == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	m.frontend.Copied(int64(stored.Bytes + stored.Count*uint64(m.replica.overhead)))
}

func (m copyMeter) beforeWrite(ctx context.Context, bytes int64) error {
	if m.frontend == nil {
		return nil
	}
	m.report(ctx)
	return m.pace(ctx, bytes)
}

// earlyCheckpointBytes is the growth after which a follower that is short of room writes a checkpoint.
const earlyCheckpointBytes = 64 << 10

// coverEarlyLocked has a follower's batch write a checkpoint before the upload gate asks for one. By then the follower
// may be refusing batches for lack of room, and could neither write the checkpoint nor upload.
func (s *Stream) coverEarlyLocked() {
	if !s.store.remote || s.state.Bytes/earlyCheckpointBytes <= s.writer.submitted.Bytes/earlyCheckpointBytes {
		return
	}
	if s.isShortOfRoomLocked() {
		s.checkpoints.log.RequestChunk()
	}
}

// placeCheckpointsEarly lets the very first batch of such a follower write a checkpoint. It may have no room for a
// second batch until the first one is uploaded.
func (s *Stream) placeCheckpointsEarly() {
	s.mu.Lock()
	if !s.store.remote || s.checkpoints.phase != checkpointsNone || !s.isShortOfRoomLocked() {
		s.mu.Unlock()
		return
	}
	s.checkpoints.phase = checkpointsPlacing
	s.mu.Unlock()
	s.placeCheckpoints()
}

func (s *Stream) isShortOfRoomLocked() bool {
	frontend, ok := s.frontend.(copyingFrontend)
	return ok && frontend.ShortOfRoom()
}
