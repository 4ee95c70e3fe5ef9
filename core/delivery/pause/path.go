package pause

import (
	"context"
	"time"

	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/subject"
)

// Path says where a publisher has sent messages.
type Path struct {
	Table      *Table // of the account in which they have left this server; an import may have reached that
	Subject    string
	Via        any  // identifies the leaf node connection that took them, if any
	OwnClients bool // the publisher is in that account itself
}

// Find returns a request that covers the path, or nil. A pause takes precedence over a resumption. It may have expired.
func (p Path) Find() *Entry {
	all := p.Table.entries.Load()
	if all == nil {
		return nil
	}
	var resumption *Entry
	for _, e := range *all {
		applies := (e.backlog == 0 || p.OwnClients) && (e.hub == nil || e.hub == p.Via)
		switch {
		case !applies || !subject.Matches(e.pattern, p.Subject):
		case e.resumed.IsZero():
			return e
		case resumption == nil:
			resumption = e
		}
	}
	return resumption
}

// Delay returns how long a client must wait after a batch of some bytes; it need not unless that is positive. If
// replaced is closed before then, the client must ask again.
func (p Path) Delay(bytes int64, now time.Time) (left time.Duration, replaced <-chan struct{}) {
	for e := p.Find(); e != nil; e = p.Find() {
		if e.until.After(now) {
			return e.nextBatchAt(bytes).Sub(now), e.ended
		}
		p.Table.update(nil, now)
	}
	return 0, nil
}

// AwaitStreams returns when no stream keeps the path paused.
func (p Path) AwaitStreams(ctx context.Context, c *timing.Clock) {
	p.OwnClients = false
	for ctx.Err() == nil {
		e, now := p.Find(), c.Now()
		if e == nil || !e.PausesForStream(now) {
			return
		}
		c.Await(e.until.Sub(now), e.ended, ctx.Done())
	}
}
