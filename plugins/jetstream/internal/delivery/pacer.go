package delivery

import (
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// pacer delays deliveries for two reasons: a rate limit, which is a token bucket of bytes, and the replay policy
// "original", which keeps the intervals at which messages were stored.
type pacer struct {
	rate       int64 // bytes per second; 0 means no limit
	burst      int64 // capacity of the bucket, in bytes
	tokens     int64 // bytes that may be sent now; negative after a message larger than the burst
	refilledAt int64

	replayUntil  uint64 // last stream sequence to replay at its original interval; 0 when the replay is over
	lastSentAt   int64  // 0 before the first message
	lastStoredAt int64  // timestamp of the message sent last

	blockedUntil int64 // 0 unless a message is being held back
}

// setRate changes the rate limit, which the configuration gives in bits per second.
func (p *pacer) setRate(bits uint64, burst int64) {
	p.rate, p.burst = int64(bits/8), burst
	p.tokens = min(p.tokens, burst)
	if p.refilledAt == 0 {
		p.tokens = burst
	}
}

// active reports whether messages have to be paced one by one.
func (p *pacer) active() bool { return p.rate > 0 || p.replayUntil > 0 }

// batchSize returns how many messages are worth reading from the stream.
func (p *pacer) batchSize() int {
	switch {
	case p.blockedUntil != 0:
		return 0
	case p.active():
		return 1
	}
	return MaxBatch
}

// allow reports whether a message may be sent now, and if so counts it as sent.
func (p *pacer) allow(d *engine.Delivery, size int, now int64) bool {
	if due := p.due(d.Seq, size, d.Time, now); due > now {
		p.blockedUntil = due
		return false
	}
	p.sent(size, d.Time, now)
	return true
}

// due returns the earliest time to send a message. One larger than the burst waits for a full bucket.
func (p *pacer) due(seq uint64, size int, storedAt, now int64) int64 {
	due := now
	if p.rate > 0 {
		p.refill(now)
		if missing := min(int64(size), p.burst) - p.tokens; missing > 0 {
			due += int64(float64(missing) / float64(p.rate) * float64(time.Second))
		}
	}
	if seq > p.replayUntil {
		p.replayUntil = 0
	} else if p.lastSentAt != 0 {
		due = max(due, p.lastSentAt+storedAt-p.lastStoredAt)
	}
	return due
}

func (p *pacer) sent(size int, storedAt, now int64) {
	p.tokens -= int64(size)
	p.lastSentAt, p.lastStoredAt = now, storedAt
}

func (p *pacer) refill(now int64) {
	if elapsed := now - p.refilledAt; p.refilledAt != 0 && elapsed > 0 {
		gained := float64(elapsed) / float64(time.Second) * float64(p.rate)
		if gained < 1 {
			return // keep refilledAt, so that the fraction accumulates
		}
		p.tokens = int64(min(float64(p.tokens)+gained, float64(p.burst)))
	}
	p.refilledAt = now
}

// tick lifts a block that has ended, and otherwise returns when it will.
func (p *pacer) tick(now int64) int64 {
	if p.blockedUntil > now {
		return p.blockedUntil
	}
	p.blockedUntil = 0
	return nanotime.Never
}
