package engine

import (
	"math"
	"time"
)

// ConsumerSettings are what a consumer hands out and how it is acknowledged.
type ConsumerSettings struct {
	Start     Start
	StartSeq  uint64    // of StartAtSequence
	StartTime time.Time // of StartAtTime
	Filters   []string  // subscriptions, none of which covers another; none: every message

	Ack AckPolicy
	// AckWait is how long a delivered message may stay unacknowledged until it is delivered again; 0 or lower: for ever. Backoff
	// takes its place: the first entry counts after the first delivery, and so on; the last one repeats.
	AckWait    time.Duration
	Backoff    []time.Duration
	MaxDeliver int // deliveries of one message; 0 or lower: no limit
	MaxPending int // messages delivered and not acknowledged, above which no new ones are delivered; 0 or lower: no limit

	Paused      time.Time // until then nothing is delivered
	Volatile    bool      // nothing of it is stored
	Hidden      bool      // it belongs to a copy of the stream: it is not listed
	DeadLetters bool      // what is exhausted or terminated waits for Consumer.Buried
}

// Start says with which message a consumer begins. It counts when the consumer is made.
type Start uint8

// The starts.
const (
	StartWithAll            Start = iota // the first message there is
	StartWithLast                        // the last message that the filters have; without filters, the last sequence
	StartWithNew                         // the next to come
	StartAtSequence                      // ConsumerSettings.StartSeq, also if it is yet to come
	StartAtTime                          // the first message that is not older than ConsumerSettings.StartTime
	StartWithLastPerSubject              // the last message of each subject, then all that come
)

// AckPolicy says what settles a message.
type AckPolicy uint8

// The policies.
const (
	AckExplicit AckPolicy = iota // its own acknowledgement
	AckNone                      // its delivery
	AckAllBelow                  // its own or that of one delivered later
)

// terms are the rules of the ledger.
func (c *ConsumerSettings) terms() terms {
	t := terms{ack: c.Ack, letters: c.DeadLetters}
	switch {
	case len(c.Backoff) > 0:
		t.waits = c.Backoff
	case c.AckWait > 0:
		t.waits = []time.Duration{c.AckWait}
	}
	if c.MaxDeliver > 0 {
		t.maxDeliver = uint32(min(c.MaxDeliver, math.MaxInt32))
	}
	return t
}
