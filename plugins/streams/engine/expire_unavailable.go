package engine

import (
	"context"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/metalog"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// The time of an unavailable message cannot be read. It has passed MaxAge for certain once a later message has, or a
// moment at which the stream is known to have had it.

// firstUnexpired is reader.firstSince, but goes past the unavailable messages that are certain to be older than cutoff.
func (x *expirer) firstUnexpired(ctx context.Context, cutoff time.Time) (uint64, error) {
	r := &x.stream.reader
	if first, known := r.knownFirst(); known && !time.Unix(0, first.time).Before(cutoff) {
		return first.seq, nil
	}
	end, err := r.firstSince(ctx, cutoff)
	if _, exact := storeio.UnreadableRange(err); !exact {
		return end, err
	}
	if last, latest := x.latestTime(); latest.Before(cutoff) {
		return last + 1, nil
	}
	return r.searchTime(ctx, cutoff, r.readableTimeFrom)
}

// latestTime returns the last sequence, and a time that no message is newer than.
func (x *expirer) latestTime() (last uint64, latest time.Time) {
	s := x.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.openedAt
	if mark := s.mark(); mark.Last >= s.state.Last {
		known = mark.Time
	}
	return s.state.Last, time.Unix(0, max(known, s.state.LastTime))
}

// readableTimeFrom is timeFrom, but also passes over the messages that the store names as unavailable.
func (r *reader) readableTimeFrom(
	ctx context.Context, from, to uint64, f *storage.Frame,
) (storage.Record, bool, error) {
	for from <= to {
		q := storage.Query{Log: r.stream.id.Log(layout.Messages), From: from, To: to, MaxRecords: 1, TimesOnly: true}
		err := r.stream.store.Read(ctx, &q, f) // readRange needs the index
		unreadable, exact := storeio.UnreadableRange(err)
		switch {
		case exact:
			from = max(from, unreadable.Last) + 1
		case err == nil && len(f.Records) > 0:
			return f.Records[0], true, nil
		case err == nil && f.More:
			from = f.Next
		default:
			return storage.Record{}, false, err
		}
	}
	return storage.Record{}, false, nil
}

// reloadWithoutExpired reloads a stopped stream. It removes the unavailable messages that prevent that, if they have
// expired.
func (x *expirer) reloadWithoutExpired(ctx context.Context, session *storeio.Session) error {
	s := x.stream
	var previous storage.Range
	for {
		failure := s.reload(ctx)
		unavailable, exact := storeio.UnreadableRange(failure)
		unavailable.Last = min(unavailable.Last, s.State().Last)
		if !exact || unavailable == previous || !x.hasExpired(ctx, unavailable) {
			return failure
		}
		remove := storage.Op{Kind: storage.Remove, Log: s.id.Log(layout.Messages), Ranges: []storage.Range{unavailable}}
		if err := session.Apply(ctx, remove); err != nil {
			return err
		}
		s.store.Losses.Forget(unavailable)
		s.logger().Warn("Removed unavailable messages that have passed the stream's maximum age",
			"first", unavailable.First, "last", unavailable.Last)
		previous = unavailable
	}
}

// hasExpired reports whether all messages of a range are certain to have expired. It needs no index.
func (x *expirer) hasExpired(ctx context.Context, messages storage.Range) bool {
	s := x.stream
	s.mu.Lock()
	maxAge := s.settings.MaxAge
	suspended := s.engine.noExpiry || s.settings.Importing || s.sealedLocked() || s.frontend == nil
	cutoff := s.engine.wallTime() - int64(maxAge)
	if s.clock.running { // it must not start before the stream is loaded
		cutoff = s.timeline.StampAt(s.nowLocked() - int64(maxAge))
	}
	s.mu.Unlock()
	if maxAge <= 0 || suspended || messages.First > messages.Last {
		return false
	}
	last, latest := x.latestTime()
	next, found, _ := s.reader.readableTimeFrom(ctx, messages.Last+1, last, new(storage.Frame)) // latest still holds
	if found {
		latest = time.Unix(0, next.Time)
	}
	if latest.UnixNano() > cutoff {
		return false
	}
	exempt, err := x.readExempt(ctx)
	return err == nil && !exempt.Overlaps(messages)
}

// readExempt reads from the metadata log which messages never expire.
func (x *expirer) readExempt(ctx context.Context) (exempt seqset.Set, err error) {
	err = x.stream.eachRecord(ctx, layout.Metadata, 1, func(r *storage.Record) error {
		return metalog.Decode(r.Payload, func(e *metalog.Entry) {
			if e.Kind == metalog.NeverExpires {
				exempt.Add(seqset.One(e.Seq))
			}
		})
	})
	return exempt, err
}
