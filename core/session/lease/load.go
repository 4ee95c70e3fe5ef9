package lease

import "time"

const (
	// firstRenewals is the number of concurrent renewals with which an idle backend starts.
	firstRenewals = 2
	// maxAddedLatency is how much longer than a single renewal concurrent ones may take. Logins wait as long.
	maxAddedLatency = 250 * time.Millisecond
)

// load limits concurrent renewals by their latency. A backend with few workers queues calls without any failure, and
// logins would time out behind the renewals.
type load struct {
	limit    int
	baseline time.Duration // of the latest renewal that has started alone
}

// noteStart records the start of a renewal. running includes it.
func (l *load) noteStart(running int) {
	if running == 1 {
		l.limit = min(l.limit, firstRenewals)
	}
}

// noteLatency records a renewal that all backends have answered. running is as it was at its start.
func (l *load) noteLatency(running int, latency time.Duration) {
	if running == 1 {
		l.baseline = latency
	}
	if latency-l.baseline > maxAddedLatency {
		l.limit = min(l.limit, running-1)
	} else {
		l.limit = max(l.limit, running+1)
	}
}
