package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// resumeTimeout bounds the search of resumeAt. A mirror or source waits ten seconds for its consumer, and starts by
// sequence only if the response says that the search has failed.
const resumeTimeout = 8 * time.Second

var errSlowSearch = errors.New("the store is too slow for a search by time")

// resumeAt is firstSince for a mirror or source, which asks at each reconnection and is usually near the end. Copying
// must not depend on older messages, which may be in a slow or unreachable tier.
func (r *reader) resumeAt(ctx context.Context, t time.Time) (uint64, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, resumeTimeout, errSlowSearch)
	defer cancel()
	first, err := r.searchTimeFromEnd(ctx, t)
	if err != nil && context.Cause(ctx) == errSlowSearch {
		return 0, errSlowSearch
	}
	return first, err
}

// searchTimeFromEnd is an exponential search. It reads at most twice as far back as its result lies.
func (r *reader) searchTimeFromEnd(ctx context.Context, t time.Time) (uint64, error) {
	state := r.stream.State()
	low, high := state.First, state.Last+1
	if state.LastTime != 0 && time.Unix(0, state.LastTime).Before(t) {
		return high, nil
	}
	var f storage.Frame
	for step := uint64(1); low+step < high; step *= 2 {
		probe, ok, err := r.timeFrom(ctx, high-step, high-1, &f)
		if err != nil {
			return 0, fmt.Errorf("searching for the first message since %v: %w", t, err)
		}
		if ok && time.Unix(0, probe.Time).Before(t) {
			low = probe.Seq + 1
			break
		}
		high -= step
	}
	return bisectTime(ctx, t, r.timeFrom, low, high)
}
