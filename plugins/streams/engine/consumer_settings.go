package engine

import (
	"math"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
)

// ConsumerSettings configures a consumer.
type ConsumerSettings struct {
	Start     Start
	StartSeq  uint64    // for StartAtSequence
	StartTime time.Time // for StartAtTime
	Filters   []string  // subject patterns, none of which covers another; none: all subjects

	Ack AckPolicy
	// AckWait is how long a message may stay unacknowledged before it is redelivered; 0 or less: forever. Backoff
	// overrides it: its first entry applies to the first delivery, and so on, and its last entry repeats.
	AckWait    time.Duration
	Backoff    []time.Duration
	MaxDeliver int // deliveries per message; 0 or less: unlimited
	MaxPending int // no new messages are delivered while this many await acknowledgement; 0 or less: unlimited

	Paused      time.Time // nothing is delivered before this time
	Volatile    bool      // the consumer is not stored
	Hidden      bool      // the consumer feeds a mirror or source, and the frontend does not list it
	DeadLetters bool      // exhausted and terminated messages are held until Consumer.DeadLettered
	// Ordered says that the client of a consumer with AckNone recovers from repeated deliveries by itself. The stored
	// position may then be ten seconds old.
	Ordered bool `json:",omitempty"`
	// Selective says that nothing is delivered until [Consumer.SetSelector] has been called.
	Selective bool `json:",omitempty"`
	// Passive says that the consumer retains no message of an interest stream. It gets those that others retain.
	Passive bool `json:",omitempty"`
	// KeptUntil is stored for the frontend, which does not delete the consumer as inactive before. Internal use.
	KeptUntil time.Time `json:",omitzero"`
	// FormerFilters is stored for a frontend that forwards its unacknowledged messages, and needs the filters that have
	// selected them. While there are any, an interest stream keeps those messages. Internal use.
	FormerFilters []string `json:",omitempty"`
}

// Start selects the first message of a new consumer.
type Start uint8

// The start positions.
const (
	StartWithAll            Start = iota // the first message
	StartWithLast                        // the last matching message; without filters, the last sequence
	StartWithNew                         // the next message to arrive
	StartAtSequence                      // ConsumerSettings.StartSeq, even if the stream has not reached it
	StartAtTime                          // the first message at or after ConsumerSettings.StartTime
	StartWithLastPerSubject              // the last message of each subject, and then all new ones
)

// AckPolicy says what acknowledges a message.
type AckPolicy uint8

// The acknowledgement policies.
const (
	AckExplicit AckPolicy = iota // its own acknowledgement
	AckNone                      // its delivery
	AckAllBelow                  // its own acknowledgement, or that of a higher sequence
)

// policy returns the settings that the acknowledgement state needs.
func (c *ConsumerSettings) policy() ackstate.Policy {
	p := ackstate.Policy{DeadLetters: c.DeadLetters}
	switch c.Ack {
	case AckNone:
		p.Mode = ackstate.AckNone
	case AckAllBelow:
		p.Mode = ackstate.AckAll
	}
	switch {
	case len(c.Backoff) > 0:
		p.AckWaits = c.Backoff
	case c.AckWait > 0:
		p.AckWaits = []time.Duration{c.AckWait}
	}
	if c.MaxDeliver > 0 {
		p.MaxDeliver = uint32(min(c.MaxDeliver, math.MaxInt32))
	}
	return p
}

// equal reports whether two settings have the same effect.
func (c *ConsumerSettings) equal(o *ConsumerSettings) bool {
	return c.Start == o.Start && c.StartSeq == o.StartSeq && c.StartTime.Equal(o.StartTime) &&
		slices.Equal(c.Filters, o.Filters) && c.Ack == o.Ack && c.AckWait == o.AckWait &&
		slices.Equal(c.Backoff, o.Backoff) && c.MaxDeliver == o.MaxDeliver && c.MaxPending == o.MaxPending &&
		c.Paused.Equal(o.Paused) && c.Volatile == o.Volatile && c.Hidden == o.Hidden &&
		c.DeadLetters == o.DeadLetters && c.Ordered == o.Ordered && c.Selective == o.Selective &&
		c.Passive == o.Passive && c.KeptUntil.Equal(o.KeptUntil) && slices.Equal(c.FormerFilters, o.FormerFilters)
}

// patterns returns the filters, or only ">" if they exclude nothing.
func (c *ConsumerSettings) patterns() []string {
	if len(c.Filters) == 0 || slices.Contains(c.Filters, ">") {
		return []string{">"}
	}
	return c.Filters
}
