package controller

import (
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/replication/consensus"
	"github.com/trellismq/trellis/internal/replication/meta"
)

// A healthy server adds to the fault tolerance of every group that it belongs to, so an operator may stop the next one.

// Health returns why the server is no working member of its cluster, or nil. It does not look at the copies.
func (f *Feed) Health() error {
	status := f.meta.Status()
	switch {
	case f.meta.Removed():
		return errors.New("is disabled: this server was removed from the cluster")
	case f.meta.Leader() == "":
		return errors.New("has not established contact with a meta leader")
	case !f.meta.Current() || f.controller.Trust() != Confirmed:
		return errors.New("is not current with the meta leader")
	case !f.meta.Observer() && !f.controller.votes(&status):
		return errors.New("is not yet a voter of the meta group")
	}
	return nil
}

// Health returns why the copy is not a working one, or nil.
func (c *Copy) Health() error {
	if err := c.Err(); err != nil {
		return err
	}
	r := c.Replica()
	if r == nil && c.Leads() {
		return nil
	}
	if r == nil {
		return errors.New("it has not started")
	}
	switch status := r.Group().Status(); {
	case status.Err != nil:
		return status.Err
	case status.SetAside && status.Leader == "":
		return fmt.Errorf("it has no leader, and unless other servers return, %w", consensus.ErrSetAside)
	case len(status.AwaitedStores) > 0 && status.Leader == "":
		return fmt.Errorf("it has no leader: %w", consensus.WaitForStores(status.AwaitedStores))
	case status.CatchingUp:
		if err := r.Stream().Unavailable(); err != nil {
			return fmt.Errorf("it is catching up: %w; if no replica can ever lead, run `trellis cluster rescue`", err)
		}
		return errors.New("it is catching up")
	case status.Leader == "":
		return errors.New("it has no leader")
	case !status.Current:
		return errors.New("it lags behind its leader")
	case c.Assignment().Role(c.controller.server) == meta.Member && !c.controller.votes(&status):
		return errors.New("it is not yet a voter of its group")
	}
	return nil
}

// votes reports whether a replica is a voter in the committed membership, and has replaced its server's earlier one.
func (c *Controller) votes(status *consensus.Status) bool {
	isVoter := func(m consensus.MemberStatus) bool { return m.Member == status.Self && m.Voter }
	isEarlier := func(m consensus.MemberStatus) bool { return m.Server == c.server && m.Member != status.Self }
	return slices.ContainsFunc(status.Members, isVoter) && !slices.ContainsFunc(status.Members, isEarlier) ||
		c.options.Mistakes.Has(HealthyAsLearner)
}
