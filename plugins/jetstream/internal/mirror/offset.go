package mirror

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// scanPage is how many sequences scanOffset examines at a time.
const scanPage = 1 << 12

// mirrorOffset names the source offset that has the time of a mirror's position, where its last message does not: there
// has been none, or the upstream's timestamps have gone back.
const mirrorOffset = "mirror"

// lastCopy is the last message that a scan found to be copied from a source.
type lastCopy struct {
	upstreamSeq uint64
	storedAt    int64 // in this stream, Unix ns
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
		stored.Seq, stored.Identity, err = w.scanOffset(ctx)
	}
	offset := position{stored.Seq, stored.Time}
	if err == nil {
		w.progress.reset(offset, stored.Identity)
	}
	return offset, err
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

// scanOffset searches the stream backwards for the last message copied from this source. It returns that message's
// upstream sequence and the upstream's identity, if recorded.
func (w *worker) scanOffset(ctx context.Context) (offset uint64, identity string, err error) {
	stream := w.stream.Engine()
	state := stream.State()
	var page storage.Frame
	for end := state.Last; end >= state.First && end > 0 && offset == 0; {
		start := max(state.First, end-min(end, scanPage)+1)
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
