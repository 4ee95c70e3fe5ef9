package engine

import (
	"cmp"
	"context"
	"math/rand/v2"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/epochs"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
)

// beginEpochLocked is called for each write batch that assigns sequences. The first one of a writer stores its epoch,
// unless no other server can have a copy of the stream.
func (w *writer) beginEpochLocked() {
	s := w.stream
	if s.ownsEpoch {
		return
	}
	f, ok := s.frontend.(contestedFrontend)
	mayHaveCopies := s.replica != nil || len(s.epochs) > 0 || ok && f.Contested()
	if !mayHaveCopies {
		return
	}
	s.epochs = s.epochs.Begin(newEpoch(w.submitted.Last + 1))
	s.ownsEpoch = true
	s.documentDue = true
}

func newEpoch(first uint64) epochs.Epoch { return epochs.Epoch{ID: rand.Uint32(), First: first} }

// storeEpochs replaces the epochs of a replica that gets messages without following their batches.
func (r *Replica) storeEpochs(ctx context.Context, list epochs.List) error {
	d, err := storeio.Document(ctx, r.local, r.stream.id.ReplicaKey())
	if d == nil {
		return cmp.Or(err, ErrIncomplete)
	}
	return editDocument(ctx, r.local, d, func(document *streamDocument) { document.Epochs = list })
}
