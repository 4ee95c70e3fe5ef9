package controller

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
)

// A healthy server adds to the fault tolerance of every group that it belongs to, so an operator may stop the next one.

// startGrace is how long the copies of a new stream may take to start and to elect a leader.
const startGrace = 10 * time.Second

// Health returns why the server is no working member of its cluster, or nil. It does not look at the copies.
func (f *Feed) Health() error {
	status := f.meta.Status()
	switch {
	case f.meta.Removed():
		return errors.New("is disabled: this server was removed from the cluster; restart it to join again")
	case f.meta.Leader() == "":
		const text = "has not established contact with a meta leader"
		if refusal := f.meta.Refusal(); refusal != nil {
			return fmt.Errorf("%s: this server %w", text, refusal)
		}
		if obstacle := f.meta.Obstacle(); obstacle != nil {
			return fmt.Errorf("%s: the meta group %w", text, obstacle)
		}
		return errors.New(text)
	case !f.meta.Current() || f.controller.Trust() != Confirmed:
		return healing(f.meta.Leader(), "is not current with the meta leader")
	case !f.meta.Observer() && !f.controller.votes(&status):
		return healing(f.meta.Leader(), "is not yet a voter of the meta group")
	}
	return f.awaitedCopies()
}

// Health returns why the copy is not a working one, or nil.
func (c *Copy) Health() error {
	if err := c.Err(); err != nil {
		return err
	}
	return c.dataHealth()
}

// Starting reports whether the copy belongs to a stream that has just been created, and has neither worked nor failed
// yet. It has nothing to lose or to catch up on, so its [Copy.Health] says nothing about the server.
func (c *Copy) Starting() bool {
	if end := c.graceEnd.Load(); end == nil || time.Now().After(*end) {
		return false
	}
	if r := c.Replica(); r != nil && r.Group().Status().Err != nil {
		return false
	}
	err := c.Err()
	return err == nil || errors.Is(err, ErrWaiting)
}

func (c *Copy) dataHealth() error {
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
	case status.Leader == "":
		return withoutLeader(r)
	case status.CatchingUp:
		return withCause(healing(status.Leader, "it is catching up from server "+status.Leader), r)
	case !status.Current:
		return healing(status.Leader, "it lags behind its leader, server "+status.Leader)
	case c.Assignment().Role(c.controller.server) == meta.Member && !c.controller.votes(&status):
		return healing(status.Leader, "it is not yet a voter of its group")
	}
	return nil
}

// AwaitsStores reports whether the whole stream is offline, because its data may be only in stores that are missing or
// were set aside.
func (c *Copy) AwaitsStores() bool {
	r := c.Replica()
	if r == nil {
		return false
	}
	status := r.Group().Status()
	replacesOnlyCopy := !c.controller.replicated(c.Assignment()) && status.Recovery.History == recovery.SetAside
	return status.Leader == "" && (replacesOnlyCopy || r.Group().AwaitsStores())
}

func healing(from, summary string) *diagnosis.Condition {
	return &diagnosis.Condition{State: diagnosis.Healing, On: "server " + from, Summary: summary}
}

func withoutLeader(r *replica.Replica) error {
	condition := r.Group().Obstacle()
	if condition == nil {
		condition = &diagnosis.Condition{State: diagnosis.Waiting, On: "an election", Summary: "waits for an election"}
	}
	return fmt.Errorf("it has no leader, and %w", withCause(condition, r))
}

// withCause adds why a replica cannot read its messages, if that is so.
func withCause(condition *diagnosis.Condition, r *replica.Replica) *diagnosis.Condition {
	if err := r.Stream().Unavailable(); err != nil && condition.Cause == nil {
		condition.Summary += ": " + diagnosis.Of(err).Summary
		condition.Cause = err
	}
	return condition
}

// votes reports whether a replica is a voter in the committed membership, and has replaced its server's earlier one.
func (c *Controller) votes(status *consensus.Status) bool {
	isVoter := func(m consensus.MemberStatus) bool { return m.Member == status.Self && m.Voter }
	isEarlier := func(m consensus.MemberStatus) bool { return m.Server == c.server && m.Member != status.Self }
	return slices.ContainsFunc(status.Members, isVoter) && !slices.ContainsFunc(status.Members, isEarlier) ||
		c.options.Mistakes.Has(HealthyAsLearner)
}
