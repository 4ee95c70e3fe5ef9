package mirror

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// scanPage is how many sequences scanOffset examines at a time.
const scanPage = 1 << 12

// mirrorOffset names the source offset that has the time of a mirror's position, where its last message does not: there
// has been none, or the upstream's timestamps have gone back.
const mirrorOffset = "mirror"

// lastCopy is the last message that was copied from a source, as a scan or a backup tells.
type lastCopy struct {
	upstreamSeq uint64
	storedAt    int64 // in this stream or, from a backup, in the upstream; Unix ns
}

// covers reports whether an upstream message was copied already, although the upstream has a new identity. That is so
// if it was restored from a backup, which keeps sequences and times. The messages of a recreated one are all newer.
func (c *lastCopy) covers(seq uint64, time int64) bool {
	return c != nil && seq <= c.upstreamSeq && time <= c.storedAt
}

// loadOffset returns the position after which copying continues. It is zero if nothing was copied.
func (w *worker) loadOffset(ctx context.Context) (position, error) {
	if w.isMirror { // a mirror keeps the upstream's sequences and timestamps
		stored, err := w.stream.Engine().SourceOffset(ctx, mirrorOffset)
		state := w.stream.Engine().State()
		return position{state.Last, max(state.LastTime, stored.Time)}, err
	}
	if offset, known := w.progress.offset(); known {
		return offset, nil
	}
	stored, err := w.stream.Engine().SourceOffset(ctx, w.offsetName)
	if err == nil && stored.Seq == 0 { // the stream was restored from a snapshot, or had this source before
		stored, err = w.findOffset(ctx)
	}
	offset := position{stored.Seq, stored.Time}
	if err == nil {
		w.progress.reset(offset, stored.Identity)
	}
	return offset, err
}

// findOffset returns the offset of a source for which the engine has none.
func (w *worker) findOffset(ctx context.Context) (engine.SourceOffset, error) {
	restored, err := readEntry[savedOffset](ctx, w.stream.Engine(), w.offsetName+restoredSuffix)
	if err != nil {
		return engine.SourceOffset{}, err
	}
	seq, identity, err := w.scanOffset(ctx, restored.AsOf+1) // a backup also has copies that were made while it ran
	if err != nil || seq > 0 || restored.Seq == 0 {
		return engine.SourceOffset{Identity: identity, Seq: seq}, err
	}
	w.scanned.Store(&lastCopy{restored.Seq, restored.Time})
	return engine.SourceOffset{Identity: restored.Identity, Seq: restored.Seq, Time: restored.Time}, nil
}

// newEntry returns an additional source offset that stores a value as its identity.
func newEntry(name string, value any) engine.SourceOffset {
	return engine.SourceOffset{Name: name, Identity: string(wire.MustMarshal(value)), Seq: 1}
}

// readEntry returns the value of a [newEntry], or the zero value if the stream has no such entry.
func readEntry[T any](ctx context.Context, stream *engine.Stream, name string) (value T, err error) {
	entry, err := stream.SourceOffset(ctx, name)
	if err != nil {
		return value, err
	}
	return decodeEntry[T](entry)
}

// decodeEntry returns the value of an entry, or the zero value for one that is absent.
func decodeEntry[T any](entry engine.SourceOffset) (value T, err error) {
	if entry.Seq > 0 {
		err = json.Unmarshal([]byte(entry.Identity), &value)
	}
	return value, err
}

// skipTo advances a mirror over the sequences that its consumer does not deliver.
func (w *worker) skipTo(ctx context.Context, from position, seq uint64) error {
	stream := w.stream.Engine()
	if from.seq == 0 && seq > 0 {
		err := stream.SetSourceOffsets(ctx, []engine.SourceOffset{{Name: mirrorOffset, Seq: seq, Time: beforeAll}})
		if err != nil {
			return err
		}
	}
	return stream.Skip(ctx, seq)
}

// scanOffset searches the stream backwards, down to the sequence first, for the last message copied from this source.
// It returns that message's upstream sequence and the upstream's identity, if recorded.
func (w *worker) scanOffset(ctx context.Context, first uint64) (offset uint64, identity string, err error) {
	stream := w.stream.Engine()
	state := stream.State()
	first = max(first, state.First)
	var page storage.Frame
	for end := state.Last; end >= first && end > 0 && offset == 0; {
		start := max(first, end-min(end, scanPage)+1)
		for next := start; next <= end; {
			_, err := stream.Get(ctx, &engine.Lookup{Select: engine.From, Seq: next, Messages: scanPage}, &page)
			if errors.Is(err, engine.ErrNotFound) {
				break
			}
			if lost, ok := engine.LostRange(err); ok { // if it was the last copy, it is copied again
				next = lost.Last + 1
				continue
			}
			if err != nil {
				return 0, "", err
			}
			next = page.Records[len(page.Records)-1].Seq + 1
			for i := range page.Records {
				if r := &page.Records[i]; r.Seq <= end {
					if seq, id, ok := w.parseSourceHeader(r.Header); ok {
						offset, identity = seq, id
						w.scanned.Store(&lastCopy{seq, r.Time})
					}
				}
			}
		}
		end = start - 1
	}
	return offset, identity, nil
}
