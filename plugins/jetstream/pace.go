package jetstream

import (
	"time"

	"github.com/trellismq/trellis/plugins/engine"
)

// pace says how fast a consumer sends: at most so many bytes per second, and old messages no faster than they once came.
type pace struct {
	rate  int64 // bytes per second; 0: no limit
	burst int64 // bytes that may go at once after a time of rest
	spare int64 // of these, what may go now
	since int64 // when spare was right, Unix ns

	replayed uint64 // up to this sequence messages keep their distances in time; 0: there are none
	sent     int64  // when the last one was sent, Unix ns; 0: never
	stored   int64  // when that one was stored

	rest int64 // a message was held back until then, Unix ns; 0: none is
}

// limit changes the rate. Bits per second, as configured.
func (p *pace) limit(bits uint64, burst int64) {
	p.rate, p.burst = int64(bits/8), burst
	p.spare = min(p.spare, burst)
	if p.since == 0 {
		p.spare = burst
	}
}

// due is when a message may be sent, given when it was stored. One that is larger than the burst waits for all of that.
func (p *pace) due(seq uint64, size int, stored, now int64) int64 {
	at := now
	if p.rate > 0 {
		p.refill(now)
		if missing := min(int64(size), p.burst) - p.spare; missing > 0 {
			at += int64(float64(missing) / float64(p.rate) * float64(time.Second))
		}
	}
	if seq > p.replayed {
		p.replayed = 0
	} else if p.sent != 0 {
		at = max(at, p.sent+stored-p.stored)
	}
	return at
}

// went notes that a message was sent.
func (p *pace) went(size int, stored, now int64) {
	p.spare -= int64(size)
	p.sent, p.stored = now, stored
}

func (p *pace) refill(now int64) {
	if elapsed := now - p.since; p.since != 0 && elapsed > 0 {
		gained := float64(elapsed) / float64(time.Second) * float64(p.rate)
		if gained < 1 {
			return // not lost: since stays
		}
		p.spare = int64(min(float64(p.spare)+gained, float64(p.burst)))
	}
	p.since = now
}

// slow reports whether messages have to be looked at one by one.
func (p *pace) slow() bool { return p.rate > 0 || p.replayed > 0 }

// admits reports whether a message may be sent now, and then counts it as sent.
func (p *pace) admits(d *engine.Delivery, size int, now int64) bool {
	if due := p.due(d.Seq, size, d.Time, now); due > now {
		p.rest = due
		return false
	}
	p.went(size, d.Time, now)
	return true
}

// tick ends a rest that is over, and returns when one that is not will be.
func (p *pace) tick(now int64) int64 {
	if p.rest > now {
		return p.rest
	}
	p.rest = 0
	return never
}

// most is how many messages are worth taking.
func (p *pace) most() int {
	switch {
	case p.rest != 0:
		return 0
	case p.slow():
		return 1
	}
	return pageMessages
}
