package jetstream

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/internal/replication/meta"
	"github.com/trellismq/trellis/internal/replication/replica"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	// handOverTimeout bounds the transfer of all leaderships.
	handOverTimeout = 2 * time.Second
	// drainTime is how long a leader that steps down still stores the messages that other servers have sent to it.
	drainTime = 20 * time.Millisecond
	// maxInboxDrain bounds the wait for the inbox of a leader that steps down, and inboxPoll is its polling interval.
	maxInboxDrain, inboxPoll = 500 * time.Millisecond, 2 * time.Millisecond
)

// LameDuck passes the leadership of all replicated streams to other servers, now and whenever this server is elected
// again. It does nothing on a single server.
func (js *JetStream) LameDuck() {
	c := js.cluster
	if c == nil {
		return
	}
	c.leaving.Store(true)
	ctx, cancel := context.WithTimeout(js.ctx, handOverTimeout)
	defer cancel()
	var transfers sync.WaitGroup
	for _, l := range c.localCopies("") {
		if l.Leads() {
			transfers.Go(func() { l.HandOver(ctx) })
		}
	}
	transfers.Wait()
}

// HandOver transfers the leadership to another replica, if one is able to take it.
func (l *localCopy) HandOver(ctx context.Context) {
	r := l.Replica()
	if r == nil {
		return
	}
	successor, err := l.successor(r, api.Placement{})
	if err != nil {
		return
	}
	if err := l.transfer(ctx, r, successor); err != nil {
		l.env.Log.Debug("Failed to transfer the leadership of a stream", "error", err)
	}
}

// othersCanStore reports whether this server leads a stream whose messages its store or its storage limit refuses,
// although a majority of the replicas could take them. Without such a majority the leader stays, so that the stream can
// still be purged.
func (l *localCopy) othersCanStore() bool {
	r := l.Replica()
	refuses := l.unwritable() || l.cluster.js.storageFull(l.storage, 0)
	return refuses && r != nil && l.Leads() && len(l.membersWithRoom(r)) > len(l.Assignment().Members)/2
}

// membersWithRoom returns the other members that can store further messages of a stream that this server leads.
func (l *localCopy) membersWithRoom(r *replica.Replica) []string {
	members := l.Assignment().Members
	if l.storage == api.FileStorage {
		members = l.cluster.writableMembers(l.Assignment())
	}
	return slices.DeleteFunc(r.Group().FollowersWithRoom(), func(server string) bool {
		return !slices.Contains(members, server)
	})
}

// writableMembers returns the other members of a stream with file storage that are online and can store its messages.
func (c *cluster) writableMembers(a *meta.Assignment) (writable []string) {
	for _, s := range c.Meta.Servers() {
		if s.Name != c.name && s.Online && s.CanWrite(a.StoreOn(s.Name)) && slices.Contains(a.Members, s.Name) {
			writable = append(writable, s.Name)
		}
	}
	return writable
}

// successor chooses the next leader. It prefers replicas that are current, that stay, and whose stores have room,
// and then those that are not being drained.
func (l *localCopy) successor(r *replica.Replica, p api.Placement) (string, error) {
	members, best := l.membersWithRoom(r), make(map[string]bool)
	var voters []string
	for _, m := range r.Group().Status().Members {
		if m.Voter {
			voters = append(voters, m.Server)
			best[m.Server] = m.Current && slices.Contains(members, m.Server)
		}
	}
	suitable, err := l.cluster.Meta.Successors(l.cluster.name, voters, p.Preferred, placementOf(&p))
	if err != nil {
		return "", err
	}
	if suitable[0] == p.Preferred {
		return p.Preferred, nil
	}
	if connected := l.connectedOf(suitable); len(connected) > 0 {
		suitable = connected
	} else if l.mustMigrate() && !l.cluster.leaving.Load() {
		return "", meta.StepDownError("no replacement peer connected")
	}
	drained := l.drained.get(l.env.Clock.Now())
	suitable = prefer(suitable, func(server string) bool { return best[server] })
	suitable = prefer(suitable, func(server string) bool { return server != drained })
	return suitable[rand.IntN(len(suitable))], nil
}

// transfer passes the leadership on. It stops listening first, because a publish that is on its way when the leadership
// ends gets no response. Later ones find no responders, which clients retry much sooner.
func (l *localCopy) transfer(ctx context.Context, r *replica.Replica, successor string) error {
	s := l.leader()
	if s == nil {
		return r.Transfer(ctx, successor)
	}
	s.unsubscribeSubjects()
	wait.SleepOn(ctx, l.env.Clock, drainTime) // Transfer reports the end of ctx
	s.awaitEmptyInbox(ctx)
	err := r.Transfer(ctx, successor)
	if err != nil {
		l.serviceMu.Lock()
		defer l.serviceMu.Unlock()
		if l.served.Load() == s {
			if err := s.start(); err != nil {
				l.env.Log.Error("Failed to resume a stream after a failed step-down", "error", err)
			}
		}
	}
	return err
}

// awaitEmptyInbox waits until the stream has handled the messages in its inbox, for at most maxInboxDrain.
func (s *stream) awaitEmptyInbox(ctx context.Context) {
	deadline := s.Clock.Now().Add(maxInboxDrain)
	for s.service.Target().Pending() > 0 && s.Clock.Now().Before(deadline) && ctx.Err() == nil {
		wait.SleepOn(ctx, s.Clock, inboxPoll)
	}
}

func (s *stream) unsubscribeSubjects() {
	for _, subject := range s.Config().Subjects {
		_ = s.service.Unsubscribe(s.Account, subject, "") // fails only if the account or the service is gone
	}
}
