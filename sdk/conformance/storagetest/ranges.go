package storagetest

import (
	"context"

	"github.com/trellismq/trellis/sdk/storage"
)

// knownPages holds pages that a store has returned for ranges of one unchanging log.
type knownPages map[pageKey]*storage.Frame

// pageKey is a query without the bound at which its range ends.
type pageKey struct {
	start                uint64
	reverse              bool
	fields               storage.Fields
	maxRecords, maxBytes int
}

// rangeMargin is how many pages at the start of a range, and records at its end, always come from the store.
const rangeMargin = 2

// readsRange is like reads, for one of many overlapping ranges. It reads both ends of the range from the store, and the
// pages between them unless an earlier range has had them.
func (s *session) readsRange(q storage.Query, known knownPages) {
	s.t.Helper()
	left := len(s.model.Logs[q.Log].Answer(&q))
	s.readsFrom(&rangeReader{Reader: s.store, known: known, left: left}, q)
}

// rangeReader serves the pages of one range.
type rangeReader struct {
	storage.Reader
	known knownPages
	pages int // served so far
	left  int // records that the model still expects
}

func (r *rangeReader) Read(ctx context.Context, q *storage.Query, frame *storage.Frame) error {
	key := pageKey{q.From, q.Reverse, q.Fields, q.MaxRecords, q.MaxBytes}
	if q.Reverse {
		key.start = q.To
	}
	page := r.known[key]
	if page != nil && r.pages >= rangeMargin && r.left-len(page.Records) >= rangeMargin {
		*frame = *clonedPage(page)
	} else if err := r.Reader.Read(ctx, q, frame); err != nil {
		return err
	}
	r.pages++
	r.left -= len(frame.Records)
	if page == nil && r.left >= rangeMargin { // nearer to the end, a page depends on the bound
		r.known[key] = clonedPage(frame)
	}
	return nil
}

func clonedPage(frame *storage.Frame) *storage.Frame {
	page := &storage.Frame{More: frame.More, Next: frame.Next}
	for _, r := range frame.Records {
		page.Records = append(page.Records, cloned(r))
	}
	return page
}
