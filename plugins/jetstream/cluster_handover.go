package jetstream

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
)

// handOverTimeout bounds each wait for a successor.
const handOverTimeout = 2 * time.Second

// candidateTimeout is how long a candidate for the leadership may take to answer before others are preferred.
const candidateTimeout = 500 * time.Millisecond

// LameDuck passes the leadership of all replicated streams to other servers, now and whenever this server is elected
// again. It does nothing on a single server.
func (js *JetStream) LameDuck() {
	c := js.cluster
	if c == nil {
		return
	}
	contract.Of(js.Broker).Streams().HurryQueues()
	c.flushRecorders()
	c.leaving.Store(true)
	var transfers sync.WaitGroup
	for _, l := range c.localCopies("") {
		if l.Leads() || l.transfers.running.Load() {
			transfers.Go(func() {
				l.HandOver(js.ctx)
				l.transfers.await()
			})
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
// then those that answer, and then those that are not being drained.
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
	suitable = l.preferAnswering(r, suitable)
	suitable = prefer(suitable, func(server string) bool { return server != drained })
	return suitable[rand.IntN(len(suitable))], nil
}

// preferAnswering leaves out candidates that have frozen too recently to count as down, unless none answers.
func (l *localCopy) preferAnswering(r *replica.Replica, candidates []string) []string {
	if len(candidates) == 1 {
		return candidates
	}
	ctx, cancel := l.cluster.withTimeoutFor(l.cluster.js.ctx, candidates, candidateTimeout)
	defer cancel()
	answering := r.Group().Answering(ctx, candidates)
	return prefer(candidates, func(server string) bool { return slices.Contains(answering, server) })
}
