package consumer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/document"
	"github.com/trellismq/trellis/plugins/migration/natsstore"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// Imported is a consumer from the files of nats-server.
type Imported struct {
	stored storedConfig
	from   *natsstore.Consumer
}

// DecodeImported decodes the configuration of a consumer of a stream. It returns nil for the direct consumer of a
// mirror or source, which creates a new one. The limits of the server and the account do not apply.
func DecodeImported(from *natsstore.Consumer, stream *api.StreamConfig) (*Imported, error) {
	var file struct {
		Created time.Time
		Folder  string `json:"Name"`
		api.ConsumerConfig
	}
	if err := document.Decode(from.Config, &file); err != nil {
		return nil, err
	}
	config := &file.ConsumerConfig
	if config.Direct {
		return nil, nil
	}
	config.Name = from.Name
	if config.Replicas > stream.Replicas {
		config.Replicas = 0
	}
	err := errors.Join(document.CheckLevel(config.Metadata), document.CheckStorable(config),
		config.Complete(&api.ConsumerPlace{Stream: stream}, false))
	config.Stamp()
	return &Imported{storedConfig{Created: file.Created.UTC(), Config: *config}, from}, err
}

// Store adds the consumer to a stream that has all its messages and is not served, and verifies its state.
func (c *Imported) Store(ctx context.Context, stream *engine.Stream) error {
	name, settings := c.from.Name, storedSettings(&c.stored.Config)
	if c.from.State == nil {
		// It starts anew. Messages since its creation must not be skipped, as they would be by these policies.
		if settings.Start == engine.StartWithNew || c.from.StateLost && settings.Start == engine.StartWithLast {
			settings.Start, settings.StartTime = engine.StartAtTime, c.stored.Created
		}
		_, err := stream.AddConsumer(ctx, name, settings, c.stored.encode())
		return err
	}
	state := c.state(stream.State().Last)
	added, err := stream.RestoreConsumer(ctx, name, settings, c.stored.encode(), importState(state))
	if err != nil {
		return err
	}
	return verifyState(ctx, stream, added, state, settings.Ack != engine.AckNone)
}

// state returns the acknowledgement state for a stream that ends at lastSeq. After a crash a consumer may be ahead of
// its stream, and would skip the messages that get those sequences again.
func (c *Imported) state(lastSeq uint64) *snapshotState {
	from := c.from.State
	s := &snapshotState{
		Delivered: snapshotPosition(from.Delivered), AckFloor: snapshotPosition(from.Floor),
		Pending: make(map[uint64]snapshotPending), Redelivered: maps.Clone(from.Redelivered),
	}
	if waitsForStart := s.Delivered.Consumer == 0 && c.stored.Config.StartSequence > lastSeq; !waitsForStart {
		s.Delivered.Stream = min(s.Delivered.Stream, lastSeq)
	}
	for seq, p := range from.Pending {
		if seq <= s.Delivered.Stream { // the engine ignores a delivery with an impossible consumer sequence
			s.Delivered.Consumer = max(s.Delivered.Consumer, 1)
			s.Pending[seq] = snapshotPending{min(max(p.Sequence, 1), s.Delivered.Consumer), p.Timestamp}
		}
	}
	return s
}

// verifyState checks that a restored consumer has its position, and every pending message that the stream holds.
func verifyState(
	ctx context.Context, stream *engine.Stream, restored *engine.Consumer, want *snapshotState, acks bool,
) error {
	got := restored.Backup(math.MaxUint64)
	if snapshotPosition(got.Delivered) != want.Delivered {
		return fmt.Errorf("verification failed: its position is %+v instead of %+v", got.Delivered, want.Delivered)
	}
	missing := maps.Clone(want.Pending)
	for _, m := range got.Unsettled {
		if uint64(m.Attempts-1) == want.Redelivered[m.Seq] {
			delete(missing, m.Seq)
		}
	}
	var page storage.Frame
	for seq := range missing {
		_, err := stream.Get(ctx, &engine.Lookup{Select: engine.From, Seq: seq}, &page)
		if err != nil && !errors.Is(err, engine.ErrNotFound) {
			return err
		}
		if acks && err == nil && page.Records[0].Seq == seq {
			return fmt.Errorf("verification failed: pending message %d is missing or has another delivery count", seq)
		}
	}
	return nil
}
