package intake

import (
	"fmt"
	"sync"

	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Route is the way by which a message enters a stream.
type Route uint8

// The routes.
const (
	Published Route = iota // by a client, alone or in a batch; also dead letters and republished messages
	Sourced                // copied from a source
	Mirrored               // copied from the upstream of a mirror
	Scheduled              // produced by a message schedule
)

// ErrDropped is the outcome of a copied or scheduled message that an ingest transform dropped. The message counts as
// processed and is not retried.
var ErrDropped = fmt.Errorf("dropped by a transform: %w", engine.ErrOmitted)

var batches = sync.Pool{New: func() any { return new(engine.Batch) }}

// NewBatch returns an empty write batch from the pool.
func NewBatch() *engine.Batch { return batches.Get().(*engine.Batch) }

// Recycle returns a committed write batch to the pool. Its messages must not be used afterwards.
func Recycle(b *engine.Batch) {
	b.Reset()
	batches.Put(b)
}

// Offline is the engine's frontend for a stream that is not served. It rejects messages and ignores events.
type Offline struct{}

func (Offline) Admit(_, _ int64) error                 { return api.ErrStreamOffline }
func (Offline) Shrunk(int64)                           {}
func (Offline) Settled([]*engine.Batch)                {}
func (Offline) Marker(_, _ []byte) ([]byte, bool)      { return nil, false }
func (Offline) Ready(*engine.Consumer, *runqueue.Turn) {}
func (Offline) Happened(engine.Event)                  {}

// Retried is the tag of a message that the server offers again until it is stored. Its methods are
// called by the goroutine that appends the message.
type Retried interface {
	runner.Retry
	// NoteRejected makes WasRejected true for the later attempts.
	NoteRejected()
}
