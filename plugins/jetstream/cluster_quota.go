package jetstream

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/streams/replication/consensus"
	"github.com/trellismq/trellis/internal/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// This file keeps the replicas that this server does not lead within its limits.

// followerUsage is a replica's part of JetStream.streamBytes while no frontend counts it.
type followerUsage struct {
	bytes atomic.Int64
	// copied is what the store has of a replica that catches up, which the engine has not loaded yet. Otherwise it is
	// nil.
	copied  atomic.Pointer[int64]
	store   atomic.Pointer[uploader] // nil unless the replica is in a tiered store; renewed by Sync
	waiting atomic.Pointer[sizeAt]   // when it last began to wait for uploads; nil before that
}

func (c *cluster) localBytes() meta.LocalBytes {
	return meta.LocalBytes{File: c.js.localBytes(api.FileStorage), Memory: c.js.localBytes(api.MemoryStorage)}
}

// countAsFollower counts a replica in the server's usage unless its frontend does. The caller holds serviceMu.
func (l *localCopy) countAsFollower() {
	l.updateShareLocked()
	r := l.Replica()
	if r == nil {
		l.follower.copied.Store(nil)
		l.setFollowerBytes(0)
		return
	}
	l.noteStore(r.Store())
	r.Stream().Held(func(bytes int64) {
		switch copied := l.follower.copied.Load(); {
		case l.served.Load() != nil:
			l.follower.copied.Store(nil) // a rescue may have loaded a partial copy
			bytes = 0
		case copied != nil:
			bytes = *copied
		}
		l.setFollowerBytes(bytes)
	})
}

func (l *localCopy) noteStore(name string) {
	if store := l.cluster.js.uploaderOf(name); store != nil && l.storage == api.FileStorage {
		l.follower.store.Store(&store)
	} else {
		l.follower.store.Store(nil)
	}
}

func (l *localCopy) setFollowerBytes(bytes int64) {
	l.cluster.js.streamBytes[l.storage].Add(bytes - l.follower.bytes.Swap(bytes))
}

// Copied counts what a replica that catches up has in its store. It runs with the engine's stream locked.
func (l *localCopy) Copied(held int64) {
	l.follower.copied.Store(&held)
	l.setFollowerBytes(held)
}

// PaceCopy returns the function that a replica which catches up calls before each write.
func (l *localCopy) PaceCopy() func(context.Context) {
	store := l.follower.store.Load()
	if store == nil {
		return func(context.Context) {}
	}
	pacer := uploadPacer{js: l.cluster.js, store: *store}
	return func(ctx context.Context) {
		_ = pacer.wait(ctx) // on a full server, the quota ends the copy unless its group needs the overdraft
	}
}

// ReserveDownload is that of the stream.
func (l *localCopy) ReserveDownload(e *engine.Stream, uploaded int64) error {
	return l.cluster.js.reserveDownload(e, l.storage, uploaded)
}

// minOverdraft is the least by which a follower may exceed its server's limit to keep its group's majority.
const minOverdraft = 16 << 20

// Quota implements controller.Limited.
func (l *localCopy) Quota() consensus.Quota {
	js := l.cluster.js
	q := consensus.Quota{Size: l.follower.bytes.Load(), Free: math.MaxInt64}
	if s := l.served.Load(); s != nil {
		q.Size = s.accountedBytes.Load()
	}
	limit := js.storageLimit(l.storage)
	if limit < 0 {
		return q
	}
	q.Free = js.localRoom(l.storage)
	q.Overdraft = max(limit/8, minOverdraft)
	switch store := l.follower.store.Load(); {
	case store == nil:
		// All that the replica lacks must fit.
	case l.follower.copied.Load() != nil || q.Free >= js.roomForPublishers() || !(*store).Uploading():
		// There is nothing to wait for, or the replica is being copied, which waits for the uploads by itself.
		q.MaxLocalGrowth = 1
	case l.follower.unchangedFor(q.Size, js.Clock.Now()) < followerPatience:
		// A follower that is far behind waits for the uploads.
		q.MaxLocalGrowth = js.roomForPublishers()
	default:
		// The uploads may be waiting for the follower: its messages leave only once a checkpoint covers them, and it
		// can write that only with the leader's next batch.
		q.MaxLocalGrowth = 1
		q.Free += q.Overdraft
		q.Overdraft = 0
	}
	return q
}

// followerPatience is how long a follower waits for uploads before it takes further batches.
const followerPatience = 5 * time.Second

// sizeAt is a size, and when it was first seen.
type sizeAt struct {
	size int64
	time time.Time
}

// unchangedFor returns for how long the calls have had this size.
func (u *followerUsage) unchangedFor(size int64, now time.Time) time.Duration {
	seen := u.waiting.Load()
	if seen == nil || seen.size != size {
		u.waiting.Store(&sizeAt{size, now})
		return 0
	}
	return now.Sub(seen.time)
}

// moveCheck asks a server whether its copy of a stream fits into the store of a configuration.
type moveCheck struct {
	ID   meta.ID           `json:"id"`
	Next *api.StreamConfig `json:"next"`
}

// checkMove returns why the copy does not fit, or "".
func (c *cluster) checkMove(_ context.Context, q *moveCheck) string {
	l := c.localCopy(q.ID)
	if l == nil || q.Next == nil {
		return ""
	}
	e := l.Stream()
	if e == nil {
		return ""
	}
	if err := c.js.checkRoomForMove(e, q.Next); err != nil {
		return err.Error()
	}
	return ""
}

// checkRoomOnMembers refuses a move between stores for which a server that keeps the stream has no room. One that does
// not answer checks that when its turn comes.
func (c *cluster) checkRoomOnMembers(ctx context.Context, a *meta.Assignment, next *api.StreamConfig) error {
	staying := c.onlineOf(a.Members)
	switch placement := placementOf(next.Placement); {
	case !placement.Equal(a.Placement) && !placement.Equal(meta.Placement{}):
		return nil // any of them may leave
	case next.Replicas < a.Replicas:
		staying = []string{c.name} // only the leader is sure to stay
	}
	slices.Sort(staying)
	ctx, cancel := c.withTimeoutFor(ctx, staying, offlineCheckTimeout)
	defer cancel()
	refusals := make([]string, len(staying))
	var calls sync.WaitGroup
	for i, server := range staying {
		calls.Go(func() { refusals[i], _ = c.calls.checkMove.Call(ctx, server, &moveCheck{a.ID, next}) })
	}
	calls.Wait()
	for i, refusal := range refusals {
		if refusal != "" {
			return api.ErrStreamUpdate.With(fmt.Sprintf("on %s, %s", staying[i], refusal))
		}
	}
	return nil
}
