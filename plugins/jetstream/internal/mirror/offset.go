package mirror

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// scanPage is how many sequences scanOffset examines at a time.
const scanPage = 1 << 12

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

// loadOffset returns the upstream sequence after which copying continues, or 0 if nothing was copied.
func (w *worker) loadOffset(ctx context.Context) (uint64, error) {
	if w.isMirror { // a mirror keeps the upstream's sequences
		return w.stream.Engine().State().Last, nil
	}
	if offset, known := w.progress.offset(); known {
		return offset, nil
	}
	stored, err := w.stream.Engine().SourceOffset(ctx, w.offsetName)
	if err == nil && stored.Seq == 0 { // the stream was restored from a snapshot, or had this source before
		stored.Seq, stored.Identity, err = w.scanOffset(ctx)
	}
	if err == nil {
		w.progress.reset(stored.Seq, stored.Identity)
	}
	return stored.Seq, err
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
