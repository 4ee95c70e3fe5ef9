package delivery

import (
	"time"

	"github.com/trellismq/trellis/internal/core/netio"
)

// pacing keeps a flood through a blocking transform from overrunning its receivers. Stalls are bounded for each write
// and each flush, so they hold a source back less when it has larger reads and waits for fewer round trips. A source
// therefore has a [lookahead] only while its receivers keep up.
//
// The fields describe the current read.
type pacing struct {
	called         bool // a blocking publish transform has been called
	lateWrites     int  // writes since that call which have left their receiver behind
	lastLateWrites int  // of the previous read
	// spare is the stall time that a large read may use beyond the limit of each flush.
	spare time.Duration
}

// beginRead starts a read, which may be large if the previous one had a lookahead.
func (p *pacing) beginRead(large bool) {
	*p = pacing{lastLateWrites: p.lateWrites}
	if large {
		p.spare = (netio.LookaheadReads - 1) * maxStallPerBatch
	}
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

// maxStall returns how long the source may be stalled between two flushes.
func (p *pacing) maxStall() time.Duration { return p.extend(maxStallPerBatch) + p.spare }

// noteFlush takes the time for which the source was stalled since the previous flush.
func (p *pacing) noteFlush(stalled time.Duration) {
	p.spare = min(p.spare, max(p.maxStall()-stalled, 0))
}
