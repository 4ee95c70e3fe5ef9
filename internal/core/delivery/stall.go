package delivery

import "time"

// Limits on how long a producer is held back.
const (
	stallCongested   = 2 * time.Millisecond
	stallFull        = 5 * time.Millisecond
	maxStallPerBatch = 10 * time.Millisecond
	// maxPause is longer than the time slice for which another process may hold the receiver's processor.
	maxPause = 8 * time.Millisecond
)

// canStall reports whether congested receivers may hold the source back.
func (o *output) canStall() bool {
	return o.source.kind == KindClient || o.source.peer != nil || o.source.replays
}

// Stall implements outbox.Producer.
func (o *output) Stall(gate <-chan struct{}, full bool) {
	limit := stallCongested
	if full {
		limit = stallFull
	}
	o.stalls.Add(1)
	o.source.dispatcher.stalls.Add(1)
	o.wait(gate, o.pacing.extend(limit))
}

// Pause implements outbox.Producer.
func (o *output) Pause(drained <-chan struct{}) { o.wait(drained, maxPause-o.stalled) }

func (o *output) wait(done <-chan struct{}, limit time.Duration) {
	limit = min(limit, o.pacing.maxStall()-o.stalled)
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
	o.stalled += clock.Now().Sub(start)
}

// Hold implements outbox.Producer.
func (o *output) Hold(gate <-chan struct{}) {
	o.source.link.Detach()
	awaitFor(o.source.dispatcher.config.Clock, holdPoll, gate, nil)
}

// holdPoll is how often a held source checks the receiver's queue.
const holdPoll = 5 * time.Millisecond
