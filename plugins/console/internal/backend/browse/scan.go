package browse

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// maxWindow is the most sequences that a backward scan reads at once.
const maxWindow = 32

// Query selects a page.
type Query struct {
	// Subject is a valid filter, or empty for all.
	Subject string
	// Oldest reads forwards instead of backwards.
	Oldest bool
	// The page starts at Seq, or else at Time, or else at the end of the stream that the order implies.
	Seq   uint64
	Time  time.Time
	Limit int
}

// Page is the result of a scan.
type Page[R any] struct {
	Rows []R `json:"rows"`
	// Next is the sequence at which to continue, or 0 at the end. A page that has used its budget may be short.
	Next uint64 `json:"next,omitempty"`
	// Examined counts the messages that were read.
	Examined int `json:"examined"`
	// Unreadable is the reason for a message that a transform has rejected, or that has failed.
	Unreadable string `json:"unreadable,omitempty"`
}

// Converter returns the row of a message, or nil to leave it out. A row should not retain a large message.
type Converter[R any] func(*api.StoredMsg) (*R, error)

// Scan reads one page.
func Scan[R any](ctx context.Context, s *Stream, q Query, convert Converter[R]) (*Page[R], error) {
	w, err := newWalker(ctx, s, cmp.Or(q.Subject, allSubjects))
	if err != nil {
		return nil, err
	}
	start, err := w.start(ctx, q)
	if err != nil {
		return nil, err
	}
	scan := scanner[R]{walker: w, convert: convert, limit: q.Limit, page: &Page[R]{Rows: []R{}}}
	if q.Oldest {
		err = scan.forward(ctx, max(start, w.first))
	} else {
		err = scan.backward(ctx, min(start, w.last))
	}
	if reason := cmp.Or(w.outage, w.unreadable); reason != nil {
		scan.page.Unreadable = reason.Error()
	}
	if len(scan.page.Rows) == 0 { // or else the browser would search on through the outage
		err = cmp.Or(err, w.outage)
	}
	return scan.page, err
}

// start returns the sequence at which a page begins.
func (w *walker) start(ctx context.Context, q Query) (uint64, error) {
	switch {
	case q.Seq > 0:
		return q.Seq, nil
	case q.Time.IsZero() && q.Oldest:
		return w.first, nil
	case q.Time.IsZero():
		return w.last, nil
	case q.Oldest:
		return w.seek(ctx, q.Time)
	}
	later, err := w.seek(ctx, q.Time.Add(time.Nanosecond))
	return later - 1, err
}

// scanner fills one page.
type scanner[R any] struct {
	*walker
	convert Converter[R]
	limit   int
	page    *Page[R]
}

func (s *scanner[R]) full() bool { return len(s.page.Rows) >= s.limit }

// window returns the number of sequences to read at once, which is lower for large messages.
func (s *scanner[R]) window() uint64 {
	return uint64(max(min(maxBytes/max(s.largest, 1), maxWindow), 1))
}

func (s *scanner[R]) forward(ctx context.Context, from uint64) error {
	next, err := s.walk(ctx, from, s.last, s.exhausted, func(m *api.StoredMsg) (bool, error) {
		s.page.Examined++
		row, err := s.convert(m)
		if row != nil {
			s.page.Rows = append(s.page.Rows, *row)
		}
		return !s.full(), err
	})
	if next <= s.last {
		s.page.Next = next
	}
	return err
}

// backward reads the matches at and below high, the newest first.
func (s *scanner[R]) backward(ctx context.Context, high uint64) (err error) {
	for span := s.window(); err == nil && high >= s.first && !s.full() && !s.exhausted(); {
		low := high + 1 - min(span, high+1-s.first)
		if span > s.window() {
			high, span, err = s.probe(ctx, low, high)
			continue
		}
		examined := s.page.Examined
		high, err = s.readWindow(ctx, low, high)
		if s.page.Examined == examined {
			span *= 2
		}
	}
	if high >= s.first {
		s.page.Next = high
	}
	return err
}

// probe looks for a match in a range that is too long to read. It returns the end and the length of the next range.
func (s *scanner[R]) probe(ctx context.Context, low, high uint64) (nextHigh, span uint64, err error) {
	found, err := s.fetch(ctx, low, 1)
	switch {
	case err != nil:
		return 0, 0, err
	case found[0] == nil: // withheld, so only a full read tells what the range holds
		return high, s.window(), nil
	case found[0].Seq > high:
		return low - 1, 2 * (high - low + 1), nil
	}
	return high, max((high-max(found[0].Seq, low)+1)/2, s.window()), nil
}

// readWindow adds the rows of a range, the newest first, and returns the highest sequence that is left.
func (s *scanner[R]) readWindow(ctx context.Context, low, high uint64) (uint64, error) {
	type numbered struct {
		seq uint64
		row *R
	}
	var rows []numbered
	never := func() bool { return false }
	_, err := s.walk(ctx, low, high, never, func(m *api.StoredMsg) (bool, error) {
		s.page.Examined++
		row, err := s.convert(m)
		if row != nil {
			rows = append(rows, numbered{m.Seq, row})
		}
		return true, err
	})
	for _, r := range slices.Backward(rows) {
		if s.full() {
			return r.seq, err
		}
		s.page.Rows = append(s.page.Rows, *r.row)
	}
	return low - 1, err
}
