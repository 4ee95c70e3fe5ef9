package delivery

import (
	"time"

	"github.com/trellismq/trellis/internal/core/outbox"
)

// pacing has what the stalls of a source depend on. It also keeps a flood through a blocking transform from overrunning
// its receivers: a source that waits for fewer round trips is faster, so it has a [lookahead] only while they keep up.
//
// The fields describe the current read.
type pacing struct {
	input          int                // bytes of the messages so far
	waited         time.Duration      // for receivers
	afterLookahead bool               // the previous read had a lookahead, so this one may be large
	called         bool               // a blocking publish transform has been called
	lateWrites     int                // writes since that call which have left their receiver behind
	lastLateWrites int                // of the previous read
	stalledRate    outbox.StalledRate // of recent reads
}

// beginRead starts a read.
func (p *pacing) beginRead(afterLookahead, encrypted bool) {
	p.stalledRate.EndRead(p.input, encrypted)
	*p = pacing{lastLateWrites: p.lateWrites, afterLookahead: afterLookahead, stalledRate: p.stalledRate}
}

// noteWrite follows a write to t. If its receiver is behind, the next read has the normal size and single batches.
// A service is exempt, because a client waits for room in its inbox.
func (p *pacing) noteWrite(t *Target) {
	if p.called && t.service == nil && t.out.Behind() {
		p.lateWrites++
	}
}

// allowsLookahead reports whether the receivers kept up with the previous read.
func (p *pacing) allowsLookahead() bool { return p.lastLateWrites == 0 }

// extend returns a stall limit for this read. After a blocking call it is half as long again, so that a receiver does
// not depend on the delay of a round trip, which shrinks as a plugin gets faster.
func (p *pacing) extend(limit time.Duration) time.Duration {
	if p.called {
		return limit + limit/2
	}
	return limit
}
