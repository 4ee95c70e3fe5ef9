package leaderqueue

import "time"

const (
	// maxLeaderWait is how long clients wait in one outage of a stream. It covers an election, and is shorter than the
	// flush timeout of client libraries.
	maxLeaderWait = 5 * time.Second
	// leaderWaitWindow is how long a client must not have waited before it may wait for maxLeaderWait again. Otherwise
	// the waits for the streams of one dead server would add up.
	leaderWaitWindow = 30 * time.Second
	// Poll is how often a waiting client checks for a leader.
	Poll = 10 * time.Millisecond
)

// Wait is how long a client has recently waited for leaders. The zero value has not waited.
type Wait struct {
	total time.Duration
	last  int64 // in Unix nanoseconds
}

// Spend counts one interval of [Poll]. It reports false if the client has waited enough, or the stream has been without
// a leader for too long.
func (w *Wait) Spend(stream *Subject, at time.Time) bool {
	if stream.alone.Load() && !stream.Stopped() { // no election will bring a leader for a single replica
		return false
	}
	now := at.UnixNano()
	stream.leaderlessSince.CompareAndSwap(0, now)
	if since := stream.leaderlessSince.Load(); since != 0 && now-since >= int64(maxLeaderWait) {
		return false
	}
	if now-w.last > int64(leaderWaitWindow) {
		w.total = 0
	}
	if w.total >= maxLeaderWait {
		return false
	}
	w.total += Poll
	w.last = now
	return true
}
