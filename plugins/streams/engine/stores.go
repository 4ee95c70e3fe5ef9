package engine

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// Stores gives the engine access to the configured stores, and to the catalogue that records which store has which log.
type Stores interface {
	// Open starts a session of a store. Each session has its own epoch and batch numbers, so the failure of one does
	// not stop another.
	Open(ctx context.Context, store string) (Session, error)
	// Names lists the stores that may hold streams.
	Names() []string
	// Place durably records the store and the label of a log. It is called before the log is created.
	Place(id storage.LogID, store, label string) error
	// Where returns the store that Place recorded for a log, or "".
	Where(id storage.LogID) string
	// Placed visits the catalogue. The label of an encrypted log is its [LabelHash], or empty.
	Placed(visit func(id storage.LogID, store, label string))
	// Forget removes a log from the catalogue.
	Forget(id storage.LogID) error
}

// Session is one stream's connection to a store.
type Session struct {
	storage.Store
	Opening     storage.Opening
	Description storage.Description
	// BatchTime, if set, returns how long the store has lately taken for a batch. Without it, all commits may wait.
	BatchTime func() time.Duration
}

// numbered returns the session, ready for its first batch.
func numbered(s *Session) storeio.Session {
	return storeio.Session{Store: s.Store, Epoch: s.Opening.Epoch}
}

// maxBatchBytes bounds the messages in one write batch, unless the store's limit is lower. The writes of other streams
// cannot pass a batch that has begun.
const maxBatchBytes = 4 << 20

// streamStore is the store that holds a stream. Stream.mu guards everything outside the Handle.
type streamStore struct {
	storeio.Handle
	closed     atomic.Bool
	name       string
	persistent bool           // its contents survive the process
	erases     bool           // it can overwrite removed messages
	shared     atomic.Bool    // other servers can open it
	remote     bool           // it moves old messages to an object store
	objects    storage.Remote // nil unless remote
	removeGate func()         // nil until the stream has had a gate
	limits     storage.Limits
	gauge      storage.Gauge
	batchBytes int                  // a write batch holds at most this many bytes of messages, or a single larger one
	batchTime  func() time.Duration // see Session.BatchTime; never nil
}

// open starts the session of a new or recovered stream. If the store is read-only, the stream begins stopped.
func (st *streamStore) open(ctx context.Context, s *Stream, name string) error {
	session, err := s.engine.stores.Open(ctx, name)
	if err != nil {
		return fmt.Errorf("stream %q: %w", s.name.Stream, err)
	}
	st.Session = numbered(&session)
	st.OnMissingLog = func() { s.engine.tasks.Go(s.recovery.probe) }
	st.Replicated = s.replica != nil
	st.Losses.OnFailure = s.rechecker.report
	st.describe(s.engine, name, &session)
	if err := session.Opening.Unwritable; err != nil {
		s.stopped = fmt.Errorf("%w: %w", ErrStopped, err)
	}
	return nil
}

// describe takes over the properties of a store.
func (st *streamStore) describe(e *Engine, name string, session *Session) {
	st.name, st.limits, st.gauge = name, session.Description.Limits, session.Opening.Gauge
	st.persistent = session.Description.Capabilities&storage.Persistent != 0 || e.treatAllPersistent
	st.shared.Store(session.Description.Capabilities&(storage.Persistent|storage.Local) == storage.Persistent)
	st.erases = session.Description.Capabilities&storage.Erases != 0
	st.remote = session.Opening.Remote != nil
	st.objects = session.Opening.Remote
	st.batchTime = session.BatchTime
	if st.batchTime == nil {
		st.batchTime = func() time.Duration { return math.MaxInt64 }
	}
	st.batchBytes = maxBatchBytes
	for _, limit := range [...]int{st.limits.Batch / 2, session.Opening.BatchBytes} {
		if limit > 0 {
			st.batchBytes = min(st.batchBytes, limit)
		}
	}
}

// clearUploadGate removes the stream's gate from its store.
func (st *streamStore) clearUploadGate() {
	if st.removeGate != nil {
		st.removeGate()
	}
}

func (st *streamStore) close(ctx context.Context) error {
	st.closed.Store(true)
	st.clearUploadGate()
	return storeio.Close(ctx, st.Store)
}

// logState returns the state of one of a stream's logs.
func (st *streamStore) logState(ctx context.Context, s *Stream, log layout.Log) (storage.LogState, error) {
	state, err := storeio.LogState(ctx, st, s.id.Log(log))
	if err != nil {
		return storage.LogState{}, err
	}
	if state == nil {
		return storage.LogState{}, fmt.Errorf("%w: %s", storage.ErrNoLog, s.name.label(log))
	}
	return *state, nil
}
