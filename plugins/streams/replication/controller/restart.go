package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// This file has a server's part in restarting a stream whose only copy was on a removed server.

var errAbandoned = errors.New("the stream was restarted on another server when this one was removed")

// prepareRestart runs before the empty copy is created.
func (c *Copy) prepareRestart(ctx context.Context, a *meta.Assignment) error {
	if recall := c.controller.options.RecallMark; recall != nil {
		if err := recall(ctx, a); err != nil {
			return fmt.Errorf("%w for its high-water mark: %w", ErrWaiting, err)
		}
	}
	c.log.Warn("Messages are lost: the only copy of the stream was on a removed server, so it restarts empty",
		"removed", a.Abandoned)
	return nil
}

// noteRestartLocked remembers whether the meta group awaits a report about a stream from this server.
func (f *Feed) noteRestartLocked(a *meta.Assignment) {
	if a.AwaitsRestartOn(f.controller.server) {
		f.restarts[a.ID] = a
	} else {
		delete(f.restarts, a.ID)
	}
}

// settleRestarts reports the streams that this server has restarted, and the abandoned copies that it does not have.
func (f *Feed) settleRestarts() {
	c := f.controller
	f.mu.Lock()
	awaited := slices.Collect(maps.Values(f.restarts))
	f.mu.Unlock()
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	for _, a := range awaited {
		if c.hasSettled(a) && f.meta.SettleRestart(ctx, a.ID) != nil {
			return // the next round tries again
		}
	}
}

func (c *Controller) hasSettled(a *meta.Assignment) bool {
	c.mu.Lock()
	local, stray := c.copies[a.ID], c.strays[a.ID]
	c.mu.Unlock()
	if slices.Contains(a.Members, c.server) {
		return local != nil && local.Leads()
	}
	return local == nil && stray == nil
}
