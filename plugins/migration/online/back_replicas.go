package online

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// This file makes sure that each replica of a copy has all messages. See "Going back" in doc.go.

const (
	// catchUpDelay is how long after a restore a follower has asked for the messages. Its first request is often lost,
	// and it repeats that after 5 s. A change of leader before that would interrupt it.
	catchUpDelay = 6 * time.Second
	// electionTime exceeds the 9 s that a group needs for an election if the preferred server does not take the lead.
	electionTime = 12 * time.Second
)

// checkReplicas fails while a leader reports that a replica of the copy is missing or behind.
func (s *backStream) checkReplicas(v view) error {
	if !s.hasAllReplicas(v.stream.Cluster) {
		return errors.New("on nats-server, it does not have all its replicas yet")
	}
	groups := []*group{v.stream.Cluster}
	for _, i := range v.consumers {
		groups = append(groups, i.Cluster)
	}
	for _, g := range groups {
		if g == nil {
			continue
		}
		if g.Desired != nil {
			return errors.New("nats-server is still changing its replicas")
		}
		for _, r := range g.Replicas {
			if !r.Current || r.Lag > 0 {
				return fmt.Errorf("on nats-server, a replica on %q is not current", r.Name)
			}
		}
	}
	return nil
}

func (s *backStream) hasAllReplicas(g *group) bool {
	return s.config.Replicas <= 1 || g != nil && len(g.Replicas)+1 >= s.config.Replicas
}

// defersRetention reports whether the copy must begin with limits retention. After a restore, a cluster assigns the
// consumers one by one. With interest retention, a follower that has only the first removes what the others need. And
// the leader removes a placeholder before the followers have it.
func (s *backStream) defersRetention() bool {
	if s.config.Retention != api.InterestRetention || s.config.Replicas <= 1 {
		return false
	}
	consumers := len(s.original.consumers)
	return consumers > 1 || consumers == 1 && len(s.sources.placeholders) > 0
}

// restoreRetention gives the closed copy its interest retention, once all consumers are assigned. An ephemeral consumer
// has one replica until then. nats-server adds the others before the new retention takes effect.
func (s *backStream) restoreRetention(ctx context.Context) error {
	copied, err := s.look(ctx, s.account.to)
	if err != nil {
		return err
	}
	for _, original := range s.original.consumers {
		i := copied.consumer(original.Name)
		isEphemeral := original.config.Durable == ""
		if i == nil || !isEphemeral && !s.hasAllReplicas(i.Cluster) {
			return fmt.Errorf("on nats-server, consumer %q does not have all its replicas yet", original.Name)
		}
	}
	if err := s.checkReplicas(copied); err != nil {
		return err
	}
	return s.account.to.call(ctx, "STREAM.UPDATE."+s.name, s.closedConfig(), nil)
}

// verifyReplicas compares each replica of a closed copy with the original. A replica that differs stays the leader, so
// the next run replaces the copy.
func (s *backStream) verifyReplicas(ctx context.Context) error {
	if s.standing == moved {
		return nil
	}
	return s.onEachReplica(ctx, s.awaitEqual)
}

// awaitRestored waits until the leader of the copy has reached the last sequence and reports current replicas. It
// returns what that leader has described.
func (s *backStream) awaitRestored(ctx context.Context) (copied *streamInfo, err error) {
	err = s.persist(ctx, func(ctx context.Context) (err error) {
		copied, err = s.account.to.info(ctx, s.name)
		if err != nil {
			return err
		}
		if copied.State.LastSeq < s.original.stream.State.LastSeq {
			return fmt.Errorf("on nats-server, its replica on %q is still catching up", copied.leader())
		}
		return s.checkReplicas(view{stream: copied})
	})
	return copied, err
}

// onEachReplica lets each replica of a replicated copy lead once. check returns the description that it has checked,
// which must list all replicas.
func (s *backStream) onEachReplica(ctx context.Context, check func(context.Context) (*streamInfo, error)) error {
	if s.config.Replicas <= 1 {
		return nil
	}
	if !wait.Sleep(ctx, time.Until(s.restoredAt.Add(catchUpDelay))) {
		return context.Cause(ctx)
	}
	verified := make(map[string]bool)
	for {
		copied, err := check(ctx)
		if err != nil {
			return err
		}
		verified[copied.leader()] = true
		var next string
		for _, r := range copied.Cluster.Replicas {
			if !verified[r.Name] {
				next = r.Name
			}
		}
		if next == "" {
			return nil
		}
		if err := s.persist(ctx, func(ctx context.Context) error { return s.transferLead(ctx, next) }); err != nil {
			return err
		}
	}
}

// transferLead makes a server the leader of the copy. A follower that is still catching up does not take the lead.
func (s *backStream) transferLead(ctx context.Context, server string) error {
	to := s.account.to
	copied, err := to.info(ctx, s.name)
	if err != nil {
		return err
	}
	if copied.leader() == server {
		return nil
	}
	if err := s.checkReplicas(view{stream: copied}); err != nil {
		return err
	}
	request := map[string]any{"placement": map[string]string{"preferred": server}}
	if err := to.call(ctx, "STREAM.LEADER.STEPDOWN."+s.name, request, nil); err != nil {
		return err
	}
	// The whole time is waited out, because changes of leader in quick succession would keep a follower behind.
	backoff := wait.Backoff{First: 10 * time.Millisecond, Limit: 500 * time.Millisecond}
	for start := time.Now(); time.Since(start) < electionTime; {
		if !wait.Sleep(ctx, backoff.Next()) {
			return context.Cause(ctx)
		}
		copied, err := s.infoDuringElection(ctx)
		if err == nil && copied.leader() == server {
			return nil
		}
	}
	return fmt.Errorf("on nats-server, its replica on %q does not take the lead, so it may lack messages", server)
}

// infoDuringElection describes the copy, and gives up early, because no server may answer.
func (s *backStream) infoDuringElection(ctx context.Context) (*streamInfo, error) {
	ctx, stop := context.WithTimeout(ctx, time.Second)
	defer stop()
	return s.account.to.info(ctx, s.name)
}
