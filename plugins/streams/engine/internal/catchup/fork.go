package catchup

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// A message has the time at which its leader took it, in nanoseconds. So two copies that have an equal message share
// their history up to it, and two that have different ones under one sequence have forked.

// Fork is the result of a comparison with the source.
type Fork struct {
	// Common is the sequence of a message that both have, or 0. Only the local messages after it are in doubt.
	Common uint64
	// Conflict is set if a sequence has different messages.
	Conflict bool
}

// FindFork compares the local messages up to last with the source's. That takes one request if the local copy merely
// lags, and otherwise a binary search.
func (c *Copier) FindFork(ctx context.Context, last uint64) (fork Fork, err error) {
	open := storage.Range{First: 1, Last: last}
	for probe := last; open.First <= open.Last; probe = open.First + (open.Last-open.First)/2 {
		theirs, err := c.fetchNewest(ctx, storage.Range{First: open.First, Last: probe})
		if err != nil {
			return Fork{}, err
		}
		if theirs == nil {
			open.First = probe + 1
			continue
		}
		own, err := c.NewestReadable(ctx, storage.Range{First: theirs.Seq, Last: theirs.Seq})
		if err != nil {
			return Fork{}, err
		}
		if own != nil && equalRecords(own, theirs) {
			fork.Common = theirs.Seq
			open.First = probe + 1
		} else {
			fork.Conflict = fork.Conflict || own != nil
			open.Last = theirs.Seq - 1
		}
	}
	return fork, nil
}

// fetchNewest returns the source's newest message in a range, or nil.
func (c *Copier) fetchNewest(ctx context.Context, r storage.Range) (*storage.Record, error) {
	in, err := c.call(ctx, c.Fetch, &request{kind: askNewest, span: r})
	if err != nil {
		return nil, err
	}
	in.Uint() // its first sequence
	newest := readRecords(in)
	if len(newest) > 0 && !r.Contains(newest[0].Seq) {
		in.Fail()
	}
	if err := finish(in); err != nil || len(newest) == 0 {
		return nil, err
	}
	return &newest[0], nil
}

// FetchEnd returns the source's last sequence, and the document of its stream.
func (c *Copier) FetchEnd(ctx context.Context) (last uint64, stream *storage.Document, err error) {
	q := request{kind: askManifest, copied: [...]uint64{layout.MaxSequence, layout.MaxSequence}}
	in, err := c.call(ctx, c.Fetch, &q)
	if err != nil {
		return 0, nil, err
	}
	m := readManifest(in)
	if finish(in) != nil || len(m.documents) == 0 {
		return 0, nil, ErrMalformed
	}
	return m.messages.Last, &m.documents[len(m.documents)-1], nil
}

// AnswerComparison is Answer for the requests of FindFork and FetchEnd alone. It needs only ID and Store, and so works
// for a stream that is not replicated. key is that of the stream's document.
func (s *Source) AnswerComparison(ctx context.Context, encoded, key []byte) ([]byte, error) {
	q, err := decodeRequest(encoded)
	response := new(Status).append(nil)
	switch {
	case err != nil:
		return nil, err
	case q.kind == askNewest:
		return s.appendNewest(ctx, response, q.span)
	case q.kind != askManifest:
		return nil, ErrMalformed
	}
	state, err := logState(ctx, s.Store, s.ID.Log(layout.Messages))
	if err != nil {
		return nil, err
	}
	stream, err := storeio.Document(ctx, s.Store, key)
	if stream == nil {
		return nil, errors.Join(errors.New("cannot read the stream's document"), err)
	}
	m := manifest{messages: storage.Range{First: state.First, Last: state.Last}, documents: []storage.Document{*stream}}
	return m.append(response), nil
}

// NewestReadable returns the newest local message in a range that is not damaged, or nil.
func (c *Copier) NewestReadable(ctx context.Context, r storage.Range) (*storage.Record, error) {
	for r.First <= r.Last {
		var f storage.Frame
		q := storage.Query{
			Log: c.log(), From: r.First, To: r.Last, Reverse: true, MaxRecords: 1, Fields: storage.AllFields,
		}
		err := c.Store.Read(ctx, &q, &f)
		if damage, damaged := DamageIn(err); damaged {
			r.Last = min(damage.Range.First, r.Last) - 1
			continue
		}
		if err != nil || len(f.Records) == 0 {
			return nil, err
		}
		return &f.Records[0], nil
	}
	return nil, nil
}

// CopyReadable appends the local messages in a range to another log of the store, without the damaged ones. They become
// durable with the next durable write. It fails rather than use the reserve of the disk that gauge describes.
func (c *Copier) CopyReadable(ctx context.Context, r storage.Range, to storage.LogID, gauge storage.Gauge) error {
	for r.First <= r.Last {
		err := storage.EachRecord(ctx, c.Store, c.log(), r, func(page []storage.Record) error {
			if gauge.Crowded() {
				return errors.New("the disk has no room for them")
			}
			r.First = page[len(page)-1].Seq + 1
			return c.writeRecords(ctx, storage.Op{Kind: storage.Append, Log: to, Records: page})
		})
		damage, damaged := DamageIn(err)
		if !damaged || damage.Range.Last < r.First || damage.Range.First > r.Last {
			return err
		}
		before := storage.Range{First: r.First, Last: damage.Range.First - 1}
		if err := c.CopyReadable(ctx, before, to, gauge); err != nil {
			return err
		}
		r.First = min(damage.Range.Last, r.Last) + 1
	}
	return nil
}
