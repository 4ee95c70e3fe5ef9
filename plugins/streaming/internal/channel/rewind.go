package channel

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/plugins/streaming/store"
)

// Replaceable is a [Log] whose stream others can replace, so that its sequences are used again.
type Replaceable interface {
	// Mark returns the present point in the log's history, without blocking. It is zero until the log is ready.
	Mark() store.Mark
	// Rewind takes a position that was reached at a mark of an earlier generation. It returns the position from which
	// the present stream must be read so that none of its new messages is skipped.
	Rewind(ctx context.Context, position uint64, at store.Mark) (uint64, error)
}

// mark returns the present mark of the log, which is zero if that is not replaceable.
func (c *Channel) mark() store.Mark {
	if log, ok := c.log.(Replaceable); ok {
		return log.Mark()
	}
	return store.Mark{}
}

// followLog brings a group to the mark of this round, and reports whether it may be served.
func (d *deliverer) followLog(ctx context.Context, g *group, now store.Mark) bool {
	log, replaceable := d.log.(Replaceable)
	switch {
	case !replaceable:
		return true
	case now.Generation == 0:
		// The log is not ready, and logs the reason itself.
		d.failed = true
		return false
	case now.Generation == g.mark.Generation:
		g.mark = now
		return true
	}
	position, err := log.Rewind(ctx, g.lastSent, g.mark) // only this goroutine writes lastSent
	d.now = d.clock.Steady()
	if err != nil {
		d.noteFailedRead(ctx, g.lastSent, err)
		return false
	}
	g.mark = now
	d.mu.Lock()
	defer d.mu.Unlock()
	g.changed = true // the time of its record must show that the position refers to this stream
	if position < g.lastSent {
		d.shared.Log.Warn(fmt.Sprintf("The stream of channel %q was replaced; a subscription goes back from "+
			"sequence %d to %d", d.name, g.lastSent+1, position+1))
		g.rewind(position)
	}
	return true
}

// rewind forgets the deliveries after a position.
func (g *group) rewind(position uint64) {
	var kept pendingSet
	for p := range g.pending.all {
		p.setLost(false) // the next read tells again
		p.holder.pending--
		if p.seq <= position {
			kept.add(*p)
		}
	}
	g.pending = kept
	g.lastSent = position
}
