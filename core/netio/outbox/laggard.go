package outbox

import "time"

// The stalls of nats-server: this long for each message to a congested receiver, up to a limit for each read. The
// units are the bytes of its largest reads.
const (
	StallPerMessage = 2 * time.Millisecond
	StallPerRead    = 10 * time.Millisecond

	stallUnit    = 64 << 10
	stallUnitTLS = 16 << 10
)

// StallPerByte returns the longest stall for each byte of a flood.
func StallPerByte(encrypted bool) time.Duration {
	if encrypted {
		return StallPerRead / stallUnitTLS
	}
	return StallPerRead / stallUnit
}

// LaggardRule says whether a laggard stalls producers. That is a congested receiver which reads, but has been behind
// for longer than Limits.Deadline. Stalls can tie producers to its rate for ever. Without them, it stays until its
// queue overflows.
type LaggardRule uint8

// The rules.
const (
	LaggardStalls        LaggardRule = iota // like any other receiver
	LaggardStallsIfSaved                    // only producers whose stalls would save it on nats-server
	LaggardNeverStalls
)

// savedAbove is how many times as fast as its stalled producer a laggard must be. nats-server counts a backlog against
// max_pending until all of it is written, so the last quarter must last while three quarters are read. That makes 3,
// less a margin for stalls that end late.
const savedAbove = 3 / 1.25

// slowReader is the rate, in bytes per second, below which the default limits make a congested receiver a laggard.
const slowReader = 5e6

// laggardRateLocked returns the bytes per second that a laggard has read since its oldest byte was queued, and 0 for
// any other receiver.
func (o *Outbox) laggardRateLocked(now time.Time, lag time.Duration) float64 {
	deadline := o.limits.Deadline
	if o.limits.Laggard == LaggardStalls || deadline == 0 || lag == 0 {
		return 0
	}
	rate := float64(o.mu.written-o.mu.queue[0].writtenBefore) / lag.Seconds()
	// With a small MaxPending, stalls keep the lag of even a slow receiver below the deadline.
	staysSlow := rate < slowReader && now.Sub(o.mu.backlogBegan) > deadline
	if lag > deadline || staysSlow {
		return rate
	}
	return 0
}

// StalledRate estimates the rate to which nats-server's stalls would slow a producer. Ours are shorter for a client
// that sends little, so its real rate would not tell.
type StalledRate struct {
	read           Traffic // written to congested receivers during the current read
	bytes, seconds float32 // of recent reads with such writes; each counts for less than the next
}

// EndRead follows a read with that many bytes of messages.
func (r *StalledRate) EndRead(input int, encrypted bool) {
	if r.read.Bytes == 0 {
		return
	}
	const decay = 7.0 / 8
	limit := max(StallPerRead, time.Duration(input)*StallPerByte(encrypted))
	stall := min(StallPerMessage*time.Duration(r.read.Messages), limit)
	r.bytes = decay*r.bytes + float32(min(r.read.Bytes, int64(input))) // several receivers get the same bytes
	r.seconds = decay*r.seconds + float32(stall.Seconds())
	r.read = Traffic{}
}

// IsFutile counts a write, and reports whether it is to a laggard that stalls would not save. They save none from the
// messages of another server, which nats-server does not stall.
func (r *StalledRate) IsFutile(c Congestion, fromServer bool) bool {
	r.read.Add(Traffic{Messages: c.Write.Messages, Bytes: c.size})
	isTooSlow := c.laggardRate*float64(r.seconds) < savedAbove*float64(r.bytes)
	return c.laggardRate > 0 && (isTooSlow || fromServer)
}
