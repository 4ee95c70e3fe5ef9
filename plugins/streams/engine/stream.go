package engine

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
)

// Stream is a sequence of messages with its consumers. It is safe for concurrent use.
type Stream struct {
	// These are set before the stream serves, and never replaced afterwards.
	engine   *Engine
	id       layout.StreamID
	name     Name
	created  time.Time
	openedAt int64    // when this process opened the stream, in Unix nanoseconds
	frontend Frontend // set by Create, Adopt or Attach, before any append
	replica  *Replica // nil unless the stream is replicated

	// These need no lock.
	document  storedDocument             // as last committed; the settings in contents may be newer
	rechecker rechecker                  // reads unavailable messages again in the background
	dropped   atomic.Pointer[seqset.Set] // the lost messages that were removed; a set is replaced, never changed

	// mu guards the fields below, including those of the components, unless their comments say otherwise.
	mu       sync.Mutex
	contents                // includes uncommitted changes
	stopped  error          // if not nil, the stream refuses all changes with this error
	sealed   bool           // acts like Settings.Sealed, but is not stored; never reset
	turn     *runqueue.Turn // of the goroutine that holds mu, if that can run what follows from its call; else nil

	clock     streamClock // tells the stream time
	store     streamStore // the store that holds the stream now
	writer    writer      // turns changes into write batches
	reader    reader      // reads from the caches or the store
	consumers consumerSet // routes changes to the consumers that they concern
	expirer   expirer     // removes messages by age and TTL
	evictor   evictor     // removes messages for the limits, and records that
	trimmer   trimmer     // shortens the internal logs some time after a write
	mover     mover       // moves the stream to contents.destination
	recovery  recovery    // stops the stream after a failed write, and brings it back
}

// newStream returns an empty stream that has no store yet.
func newStream(e *Engine, id layout.StreamID, name Name, created time.Time) *Stream {
	s := &Stream{engine: e, id: id, name: name, created: created, openedAt: e.wallTime()}
	s.contents = newContents(s)
	s.writer.stream, s.reader.stream, s.consumers.stream, s.consumers.log.stream = s, s, s, s
	s.expirer.stream, s.trimmer.stream, s.mover.stream, s.recovery.stream = s, s, s, s
	s.rechecker.stream = s
	s.evictor.stream = s
	s.writer.queue.Init(s.writer.complete, e.completers.Go)
	s.reader.tail.Budget = &e.tailBudget
	return s
}

// State summarizes the messages of a stream.
type State struct {
	Messages uint64
	Bytes    uint64 // including Settings.Overhead
	First    uint64 // sequence of the first message; Last+1 if there is none
	Last     uint64 // highest sequence ever assigned
	LastTime int64  // time of that sequence, in Unix nanoseconds; 0 if there never was a message
	Subjects uint64
}

// ID returns the stream's identity. A stream that is deleted and created again has a new one.
func (s *Stream) ID() [15]byte { return s.id }

// Name returns the stream's name.
func (s *Stream) Name() Name { return s.name }

// Created returns the stream's creation time.
func (s *Stream) Created() time.Time { return s.created }

// State returns the committed state. It does not wait for the stream's lock or for the store.
func (s *Stream) State() State { return s.writer.queue.Committed() }

// Settings returns the current settings.
func (s *Stream) Settings() Settings {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.settings
}

// Config returns the frontend's configuration, as passed to Create or Update.
func (s *Stream) Config() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.config
}

// Held calls use with the stream's size in bytes, including uncommitted messages. The stream is locked meanwhile, so
// use never runs concurrently with Frontend.Admit. The size is 0 from the beginning of a deletion.
func (s *Stream) Held(use func(bytes int64)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped == ErrDeleted {
		use(0)
		return
	}
	use(int64(s.state.Bytes))
}

// Refusing returns the reason why the stream currently rejects all messages, or nil.
func (s *Stream) Refusing() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, failure := s.writer.queue.Failure() // publishers learn of a failure before the stream stops
	err := cmp.Or(s.stopped, failure)
	if err == nil && s.store.gauge.Crowded() {
		return errLowOnSpace
	}
	return err
}

// Stopped reports whether the stream refuses all changes. Its settings and consumers may then differ from its store's.
func (s *Stream) Stopped() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, failure := s.writer.queue.Failure()
	return s.stopped != nil || failure != nil
}

// Barrier returns when all earlier changes are committed, or with the reason why they will not be.
func (s *Stream) Barrier(ctx context.Context) error {
	s.mu.Lock()
	if s.stopped != nil {
		defer s.mu.Unlock()
		return s.stopped
	}
	return s.writer.flushAndUnlock(ctx)
}

// ConfirmLeadership makes what the caller has read of a replicated stream linearizable, without a write of its own. It
// returns when all earlier changes are committed, and the replica is known to have led since the call. For any other
// stream it does nothing.
func (s *Stream) ConfirmLeadership(ctx context.Context) error {
	if s.replica == nil {
		return nil
	}
	s.mu.Lock()
	if s.stopped != nil {
		defer s.mu.Unlock()
		return s.stopped
	}
	s.writer.batchLocked().needsLeadership = true
	return s.writer.flushAndUnlock(ctx)
}

// Seal makes the stream behave as with Settings.Sealed until the engine closes, without writing to the store.
// A frontend calls it before Adopt if its configuration says sealed, because older stores lack that setting.
func (s *Stream) Seal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sealed = true
}

func (s *Stream) sealedLocked() bool { return s.settings.Sealed || s.sealed }

// mutableLocked returns an error if the stream's messages cannot be changed.
func (s *Stream) mutableLocked() error {
	if s.stopped == nil && s.sealedLocked() {
		return ErrSealed
	}
	return s.stopped
}

// followingLocked reports whether the stream is a replica that does not lead.
func (s *Stream) followingLocked() bool { return s.replica != nil && s.stopped != nil }

// logger returns the engine's logger with the stream's name attached.
func (s *Stream) logger() *slog.Logger {
	return s.engine.log.With("account", s.name.Account, "stream", s.name.Stream)
}
