package decision

import "time"

// A connection may ask questionBurst questions at once, and then one per questionInterval.
const (
	questionBurst    = 4096
	questionInterval = 2 * time.Millisecond
	// catchUp makes pauses longer and rarer, because the server's timers are coarser than questionInterval.
	catchUp = 100 * time.Millisecond
)

// Rate is the token bucket for the questions of one connection. The zero value is full.
type Rate struct {
	debt time.Duration // until the bucket is full again
	last time.Time
}

// Take counts a question, and returns how long it must wait.
func (r *Rate) Take(now time.Time) time.Duration {
	elapsed := max(now.Sub(r.last), 0)
	r.last = now
	r.debt = max(r.debt-elapsed, 0) + questionInterval
	if r.debt > questionBurst*questionInterval {
		return catchUp
	}
	return 0
}
