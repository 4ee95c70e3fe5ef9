package engine

import (
	"bytes"
	"cmp"
	"context"
	"iter"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// ReplicaSummary describes a stored replica. Internal use: only the server's replication needs it.
type ReplicaSummary struct {
	Created  time.Time
	Settings Settings
	Config   []byte
	// Stored and Logged are the results of [Replica.LastSequences].
	Stored, Logged uint64
}

// InspectReplica describes a replica that is not attached, as it will be after batches that it has not followed. With
// contiguous, their messages count only up to the first gap. Internal use, like ReplicaSummary.
func InspectReplica(
	ctx context.Context, store storage.Reader, stream [15]byte, batches iter.Seq2[[]storage.Op, error], contiguous bool,
) (ReplicaSummary, error) {
	id := layout.StreamID(stream)
	stored, err := storeio.Document(ctx, store, id.ReplicaKey())
	if stored == nil {
		return ReplicaSummary{}, cmp.Or(err, ErrIncomplete)
	}
	messages, err := storeio.LogState(ctx, store, id.Log(layout.Messages))
	if messages == nil {
		return ReplicaSummary{}, cmp.Or(err, ErrIncomplete)
	}
	logged := messages.Last
	for ops, err := range batches {
		if err != nil {
			return ReplicaSummary{}, err
		}
		logged = lastAfter(id, ops, logged, contiguous)
		for i := range ops {
			if op := &ops[i]; op.Kind == storage.Put && bytes.Equal(op.Document.Key, stored.Key) {
				stored.Value = bytes.Clone(op.Document.Value)
			}
		}
	}
	d, err := decodeDocument[streamDocument](stored)
	summary := ReplicaSummary{
		Created: d.Created, Settings: d.Settings, Config: d.Config, Stored: messages.Last, Logged: logged,
	}
	return summary, err
}
