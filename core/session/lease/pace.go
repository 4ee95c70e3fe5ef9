package lease

import "time"

const (
	// maxRenewals is the number of concurrent renewals at a healthy backend.
	maxRenewals = 16
	// The time between two renewals at a paced backend stays within these bounds. Below them the pacing ends.
	minInterval, maxInterval = 10 * time.Millisecond, 2 * time.Second
	// After outageFailures in a row the backend was down and not busy, so renewals resume at recoveryInterval.
	outageFailures   = 6
	recoveryInterval = 100 * time.Millisecond
	// maxRetryAfter bounds the pause that a backend can ask for, during which it revokes nobody.
	maxRetryAfter = 5 * time.Minute
)

// pace adapts the rate of renewals to a backend's answers. The zero value does not limit it.
type pace struct {
	interval time.Duration // between the starts of two renewals; 0 unless paced
	window   int           // concurrent renewals while paced
	epoch    uint64        // counts the slowdowns, so that concurrent failures cause only one
	started  time.Time     // of the latest renewal from the queue
	probed   time.Time     // see backend.probe

	pausedUntil time.Time // as the backend has asked
	yieldsUntil time.Time // to a login

	failures     int // slowdowns since the backend's last answer
	failingSince time.Time
}

func (p *pace) isPaced(now time.Time) bool { return p.interval > 0 || now.Before(p.pausedUntil) }

func (p *pace) concurrency() int {
	if p.interval == 0 {
		return maxRenewals
	}
	return p.window
}

// delay returns the time until the next renewal may start. Logins cannot hold renewals back for good.
func (p *pace) delay(now time.Time) time.Duration {
	yielding := min(p.yieldsUntil.Sub(now), p.started.Add(maxInterval).Sub(now))
	return max(p.started.Add(p.interval).Sub(now), p.pausedUntil.Sub(now), yielding)
}

// noteAnswer records that the backend works.
func (p *pace) noteAnswer() {
	if p.failures >= outageFailures || p.interval == maxInterval {
		p.interval = min(p.interval, recoveryInterval)
	}
	p.failures = 0
}

func (p *pace) speedUp() {
	answersProbe := p.started.Sub(p.probed).Abs() < minInterval
	if answersProbe {
		p.interval = min(p.interval, recoveryInterval)
	}
	p.window = min(p.window+1, maxRenewals)
	p.interval -= p.interval / 10
	if p.interval < minInterval {
		p.interval = 0
	}
}

// slowDown records the failure of a call that began in an epoch, and the pause that the backend has asked for.
func (p *pace) slowDown(now time.Time, epoch uint64, pause time.Duration) {
	if until := now.Add(pause); pause > 0 && until.After(p.pausedUntil) {
		p.pausedUntil = until
	}
	if epoch != p.epoch {
		return
	}
	p.epoch++
	p.window = max(p.concurrency()/2, 1)
	p.interval = min(max(p.interval+p.interval/2, minInterval), maxInterval)
	if p.failures == 0 {
		p.failingSince = now
	}
	p.failures++
}
