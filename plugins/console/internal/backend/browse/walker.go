package browse

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	allSubjects = ">"

	// A page makes at most about maxRequests, reads at most about maxBytes, and after minRequests takes at most about
	// maxDuration.
	maxBytes    = 16 << 20
	minRequests = 500
	maxRequests = 5000
	maxDuration = time.Second

	// Consecutive messages are requested ahead, up to these bounds.
	maxAhead      = 16
	maxAheadBytes = 2 << 20

	// missesPerCheck is the number of "not found" responses after which the last match may have been removed.
	missesPerCheck = 64
)

// walker visits the messages on a subject filter.
type walker struct {
	stream      *Stream
	filter      string
	first, last uint64 // no match lies outside
	lastIsExact bool
	unreadable  error // the first ErrUnreadable
	outage      error // of the object store; it ends the page

	started          time.Time
	requests, misses int
	ahead            int // requests to send at once
	largest, read    int // bytes of a message, and of all
}

func newWalker(ctx context.Context, s *Stream, filter string) (w *walker, err error) {
	w = &walker{stream: s, filter: filter, first: max(s.Info.State.FirstSeq, 1), started: time.Now(), ahead: 1}
	w.largest = int(min(s.Info.State.Bytes/max(s.Info.State.Messages, 1), maxBytes))
	w.last, w.lastIsExact, err = s.lastMatch(ctx, filter)
	return w, err
}

func (w *walker) exhausted() bool {
	return w.mustStop() || w.read >= maxBytes || w.requests >= minRequests && time.Since(w.started) >= maxDuration
}

func (w *walker) mustStop() bool { return w.requests >= maxRequests || w.outage != nil }

// fetch returns the next match at or after each of n sequences. It is nil where there is none, or it is withheld.
func (w *walker) fetch(ctx context.Context, from uint64, n int) ([]*api.StoredMsg, error) {
	messages, errs := make([]*api.StoredMsg, n), make([]error, n)
	var gets sync.WaitGroup
	for i := range n {
		request := api.MsgGetRequest{Seq: from + uint64(i), NextFor: w.filter}
		gets.Go(func() { messages[i], errs[i] = w.stream.Get(ctx, request) })
	}
	gets.Wait()
	w.requests += n
	for i, err := range errs {
		switch {
		case messages[i] != nil:
			size := len(messages[i].Header) + len(messages[i].Data)
			w.largest = max(w.largest, size)
			w.read += size
			continue
		case err != nil && !errors.Is(err, ErrUnreadable):
			return nil, err
		case isOutage(err):
			w.outage = err
		case w.unreadable == nil:
			w.unreadable = err
		}
		w.misses++
	}
	return messages, w.checkLast(ctx)
}

// checkLast lowers last if messages were removed meanwhile, as they are from a work queue.
func (w *walker) checkLast(ctx context.Context) error {
	if w.misses < missesPerCheck || !w.lastIsExact {
		return nil
	}
	w.misses = 0
	last, exact, err := w.stream.lastMatch(ctx, w.filter)
	if err == nil {
		w.last = min(w.last, last)
		w.lastIsExact = exact
	}
	return err
}

// walk visits the matches from one sequence up to another, until visit returns false or stop returns true. It returns
// the first sequence that it has not covered.
func (w *walker) walk(
	ctx context.Context, from, to uint64, stop func() bool, visit func(*api.StoredMsg) (bool, error),
) (next uint64, err error) {
	for next = from; next <= min(to, w.last); {
		if stop() {
			return next, nil
		}
		start := next
		messages, err := w.fetch(ctx, start, int(min(uint64(w.ahead), min(to, w.last)-start+1)))
		if err != nil {
			return 0, err
		}
		w.ahead = max(min(2*w.ahead, maxAhead, maxAheadBytes/max(w.largest, 1)), 1)
		for i, m := range messages {
			if start+uint64(i) < next { // an earlier response has covered it
				continue
			}
			if m == nil || m.Seq < next {
				next++
				continue
			}
			if m.Seq > next { // a gap, in which several requests find the same message
				w.ahead = 1
			}
			if m.Seq > to {
				return to + 1, nil
			}
			next = m.Seq + 1
			if more, err := visit(m); err != nil || !more {
				return next, err
			}
		}
	}
	return to + 1, nil
}

var errTooManyWithheld = errors.New("too many messages are withheld to search by time; start from a sequence instead")

// seek returns the sequence that separates the matches before a time from the others. It bisects, because a get by
// time cannot tell a withheld message from none.
func (w *walker) seek(ctx context.Context, t time.Time) (uint64, error) {
	low, high := w.first, max(w.last+1, w.first)
	for low < high {
		middle := low + (high-low)/2
		var found *api.StoredMsg
		w.ahead = 1
		next, err := w.walk(ctx, middle, high-1, w.mustStop, func(m *api.StoredMsg) (bool, error) {
			found = m
			return false, nil
		})
		switch {
		case err != nil:
			return 0, err
		case w.outage != nil:
			return 0, w.outage
		case found == nil && next < high:
			return 0, errTooManyWithheld
		case found != nil && found.Time.Before(t):
			low = found.Seq + 1
		default:
			high = middle
		}
	}
	return low, nil
}
