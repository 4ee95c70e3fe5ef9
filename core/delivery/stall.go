package delivery

import (
	"time"

	"github.com/trellismq/trellis/core/delivery/internal/pacing"
	"github.com/trellismq/trellis/core/netio/outbox"
)

const minFraming = len("PUB  0\r\n\r\n")

// Stall implements outbox.Producer.
func (o *output) Stall(gate <-chan struct{}, c outbox.Congestion) {
	from := pacing.Publisher{IsServer: o.from.isPeer(), Encrypted: o.from.link.Encrypted()}
	limit, futile := o.pacing.StallLimit(c, from)
	if futile {
		return
	}
	o.stalls.Add(1)
	o.from.dispatcher.stalls.Add(1)
	o.wait(gate, limit)
}

// Pause implements outbox.Producer.
func (o *output) Pause(drained <-chan struct{}) { o.wait(drained, o.pacing.PauseLimit()) }

func (o *output) wait(done <-chan struct{}, limit time.Duration) {
	if limit <= 0 {
		return
	}
	o.from.beginWait()
	clock := o.from.dispatcher.config.Clock
	start := clock.Now()
	clock.Await(limit, done, nil)
	o.pacing.NoteWait(clock.Now().Sub(start))
}

// Hold implements outbox.Producer.
func (o *output) Hold(gate <-chan struct{}) {
	o.from.beginWait()
	o.from.dispatcher.config.Clock.Await(holdPoll, gate, nil)
}

// holdPoll is how often a held source checks the receiver's queue.
const holdPoll = 5 * time.Millisecond
