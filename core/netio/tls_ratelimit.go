package netio

import (
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
)

// HandshakeLimiter limits the TLS handshakes that one listener starts per second. It is safe for concurrent use.
type HandshakeLimiter struct {
	network *Network
	report  clock.Timer // armed while rejections wait to be logged

	mu       sync.Mutex
	since    time.Time // start of the current second
	admitted int
	rejected int
}

// NewHandshakeLimiter returns a limiter that logs its rejections once per second.
func (n *Network) NewHandshakeLimiter() *HandshakeLimiter { return &HandshakeLimiter{network: n} }

// Allow reports whether a handshake may start. A limit of 0 allows any number.
func (l *HandshakeLimiter) Allow(limit int) bool {
	if limit <= 0 {
		return true
	}
	now := l.network.clock.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.since) >= time.Second {
		l.since, l.admitted = now, 0
	}
	if l.admitted < limit {
		l.admitted++
		return true
	}
	if l.rejected++; l.rejected == 1 {
		l.network.clock.Arm(&l.report, time.Second, l.logRejections)
	}
	return false
}

func (l *HandshakeLimiter) logRejections(time.Time) {
	l.mu.Lock()
	n := l.rejected
	l.rejected = 0
	l.mu.Unlock()
	l.network.log.Warnf("Rejected %d connections due to TLS rate limiting", n)
}
