package engine

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/sdk/storage"
)

// Stream is one stream. It is safe for concurrent use.
type Stream struct {
	engine  *Engine
	id      identity
	name    Name
	created time.Time
	front   Front // set before anything is appended

	// mu guards what follows up to settling, which has a lock of its own.
	mu sync.Mutex
	contents
	aged      uint64      // what is below does not go for its age, or has gone
	expiry    clock.Timer // calls expire
	alarm     int64       // when it does; 0: never
	submitted State       // as of the last step that was submitted
	open      *step       // decided and not submitted, or nil
	busy      []*step     // submitted while the store had no room for them
	position  uint64      // of the last step submitted
	removed   uint64      // of the last one that removed what no limit did
	notes     uint64      // the last sequence in the log of consumers
	consumers consumers
	tail      tail
	recent    *recent     // nil until it is needed
	later     clock.Timer // see laterLocked
	soon      bool        // the open step is about to be submitted
	lends     bool        // whoever has the lock offers the store its goroutine, see AppendHere
	commit    func()      // what the store wants of it then
	deferred  bool        // no durable step came after the last deferred one
	stopped   error       // why nothing is decided any more
	sealed    bool        // see Seal
	crowded   bool        // the store has no room for the batch that is being decided
	resuming  bool        // somebody tries to end that
	moving    bool        // somebody brings the stream to its destination
	departed  *departed   // nil unless it is being copied
	store     seat
	place     string         // the name of the store
	lasting   bool           // which outlives the process
	limits    storage.Limits // of the store
	gauge     storage.Gauge  // likewise
	full      int            // bytes of messages that a step has at most, but for a single one
	epoch     uint64         // of the session of the store
	number    uint64         // of the last batch the store took in it

	settling settling
	spare    spareDocument
}

// contents are what a stream knows of what its store has of it, but for consumers.
type contents struct {
	settings    Settings
	config      []byte // the front's
	revision    uint64 // of the document with these
	destination string // the store that the stream is to be moved to; empty: it stays
	state       State  // with all that was decided, durable or not
	index       *index
	lastID      []byte // of the last message, empty if it had none
	ids         *ids
	deadlines   *deadlines
	bookmarks   bookmarks
	deltas      uint64 // the last sequence in the log of the index
	noted       uint64 // the last message that noteLast has told of
	logged      int    // bytes in the log of the index
	condensed   int    // that were there when it was last written anew

	checkpoints checkpoints
}

// State is what a stream holds.
type State struct {
	Messages uint64
	Bytes    uint64 // accounted, see Settings.Overhead
	First    uint64 // sequence of the first message; Last+1 if there is none
	Last     uint64 // the highest sequence ever given
	LastTime int64  // of the message with that, nanoseconds since 1970; 0 if there never was one
	Subjects uint64
}

// Name tells whose the stream is.
func (s *Stream) Name() Name { return s.name }

// Created is when the stream was created.
func (s *Stream) Created() time.Time { return s.created }

// State is what is durable of the stream. It does not wait.
func (s *Stream) State() State {
	s.settling.mu.Lock()
	defer s.settling.mu.Unlock()
	return s.settling.committed
}

// Held hands over how many bytes the stream holds, accounted, with all that is on its way to the store. The stream is locked meanwhile, so that
// Front.Admit is not called.
func (s *Stream) Held(use func(bytes int64)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	use(int64(s.state.Bytes))
}

// errCrowded: see storage.Gauge.
var errCrowded = fmt.Errorf("%w: what is left is kept for removing", storage.ErrFull)

// Refusing tells why the stream takes no messages for now, nil if it does.
func (s *Stream) Refusing() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settling.mu.Lock()
	why := cmp.Or(s.stopped, s.settling.failed) // publishers hear of a failure before the stream stops
	s.settling.mu.Unlock()
	if why == nil && s.gauge.Crowded() {
		return errCrowded
	}
	return why
}

// Settings are those in force.
func (s *Stream) Settings() Settings {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.settings
}

// Config is the document that the front gave to Create or Update.
func (s *Stream) Config() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.config
}

// aside has something done that takes long and needs the lock of the stream only now and then.
func (s *Stream) aside(do func(sync.Locker)) { s.engine.tasks.Go(func() { do(&s.mu) }) }

// Adopt gives a stream that was found in a store its front. It serves from then on, without what has expired meanwhile.
func (s *Stream) Adopt(f Front) {
	s.mu.Lock()
	s.front = f
	stopped := s.stopped != nil
	s.resuming = stopped
	if !stopped {
		s.serveConsumersLocked()
	}
	s.mu.Unlock()
	if stopped { // the store cannot be written for now
		s.engine.tasks.Go(s.resume)
		return
	}
	s.mu.Lock()
	s.relocateLocked()
	s.mu.Unlock()
	s.expire(s.engine.running)
	s.engine.tasks.Go(func() { s.checkpoint(s.engine.running) })
}
