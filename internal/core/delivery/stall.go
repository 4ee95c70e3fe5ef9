package delivery

import (
	"time"

	"github.com/trellismq/trellis/internal/core/outbox"
)

// Limits on how long a producer is held back.
const (
	stallCongested   = outbox.StallPerMessage
	stallFull        = 5 * time.Millisecond
	maxStallPerBatch = outbox.StallPerRead
	maxStallPerWrite = 40 * time.Millisecond
	// maxPause is longer than the time slice for which another process may hold the receiver's processor.
	maxPause = 8 * time.Millisecond
)

const minFraming = len("PUB  0\r\n\r\n")

// firstRoom is how many bytes a receiver may have to read before the kernel reports room in its socket.
const firstRoom = 1600 << 10

// canStall reports whether congested receivers may hold the source back.
func (o *output) canStall() bool {
	return o.source.kind == KindClient || o.source.peer != nil || o.source.replays
}

// Stall implements outbox.Producer. The wait may use what is left of the batch's limit, or of the input's allowance.
func (o *output) Stall(gate <-chan struct{}, c outbox.Congestion) {
	if o.pacing.stalledRate.IsFutile(c, o.source.peer != nil) {
		return
	}
	step := o.pacing.extend(stallCongested)
	if c.Full {
		step = o.pacing.extend(stallFull)
	}
	forMessages := step
	if c.Reading(firstRoom*o.stallPerByte()) && o.source.peer == nil {
		forMessages *= time.Duration(max(c.Write.Messages, 1))
	}
	withinBatch := min(step, o.pacing.extend(maxStallPerBatch)-o.stalled)
	withinInput := min(forMessages, o.stallAllowance(), maxStallPerWrite)
	o.stalls.Add(1)
	o.source.dispatcher.stalls.Add(1)
	o.wait(gate, max(withinBatch, withinInput))
}

// stallAllowance returns the unused stall time for the input of this read. Another server has none, because all its
// publishers would wait, except to make up for a lookahead.
func (o *output) stallAllowance() time.Duration {
	if o.source.peer != nil && !o.pacing.afterLookahead {
		return 0
	}
	return time.Duration(o.pacing.input)*o.stallPerByte() - o.pacing.waited
}

func (o *output) stallPerByte() time.Duration { return outbox.StallPerByte(o.source.link.Encrypted()) }

// Pause implements outbox.Producer.
func (o *output) Pause(drained <-chan struct{}) { o.wait(drained, maxPause-o.stalled) }

func (o *output) wait(done <-chan struct{}, limit time.Duration) {
	if limit <= 0 {
		return
	}
	o.source.link.Detach()
	clock := o.source.dispatcher.config.Clock
	start := clock.Now()
	timeout, release := clock.After(limit)
	select {
	case <-done:
	case <-timeout:
	}
	release()
	waited := clock.Now().Sub(start)
	o.stalled += waited
	o.pacing.waited += waited
}

// Hold implements outbox.Producer.
func (o *output) Hold(gate <-chan struct{}) {
	o.source.link.Detach()
	o.source.dispatcher.config.Clock.Await(holdPoll, gate, nil)
}

// holdPoll is how often a held source checks the receiver's queue.
const holdPoll = 5 * time.Millisecond
