package jetstream

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// This file keeps the replicas that this server does not lead within its limits.

func (c *cluster) localBytes() meta.LocalBytes {
	return meta.LocalBytes{File: c.js.localBytes(api.FileStorage), Memory: c.js.localBytes(api.MemoryStorage)}
}

// countAsFollower counts a replica in the server's usage unless its frontend does. The caller holds serviceMu.
func (l *localCopy) countAsFollower() {
	l.updateShareLocked()
	r := l.Replica()
	if r == nil {
		l.follower.endCopy()
		l.setFollowerBytes(0)
		return
	}
	l.noteStore(r.Store())
	r.Stream().Held(func(bytes int64) {
		if l.served.Load() != nil {
			l.follower.endCopy() // a rescue may have loaded a partial copy
			l.setFollowerBytes(0)
			return
		}
		l.setFollowerBytes(l.follower.size(bytes))
	})
}

// countBeforeService counts a plain stream that the server has found at its start. All copies start at the same time,
// so a follower could otherwise take the room of those that are not served yet. countAsFollower replaces this count.
func (l *localCopy) countBeforeService() {
	isStarting := l.cluster.controller.Trust() == controller.Unknown
	if e := l.Stream(); e != nil && isStarting && l.Assignment().SharedStore == "" {
		e.Held(l.setFollowerBytes)
	}
}

// endCountBeforeService ends that count for a stream that could not be served, such as one of a removed account.
func (l *localCopy) endCountBeforeService() {
	if l.Replica() != nil || l.follower.bytes.Load() == 0 {
		return
	}
	l.serviceMu.Lock()
	defer l.serviceMu.Unlock()
	l.countAsFollower()
}

func (l *localCopy) noteStore(name string) {
	if store := l.cluster.js.shareRoomWith(name); store != nil && l.storage == api.FileStorage {
		l.uploads.setTiered(store)
	} else {
		l.uploads.setLocal()
	}
}

func (l *localCopy) setFollowerBytes(bytes int64) {
	l.cluster.js.streamBytes[l.storage].Add(bytes - l.follower.bytes.Swap(bytes))
}

// Copied counts what a replica that catches up has in its store. It runs with the engine's stream locked.
func (l *localCopy) Copied(held int64) {
	l.follower.noteCopied(held)
	l.setFollowerBytes(held)
}

// PaceCopy returns the function that a replica which catches up calls before each write.
func (l *localCopy) PaceCopy() func(context.Context, int64) error {
	store, isTiered := l.uploads.tieredStore()
	if !isTiered {
		return func(context.Context, int64) error { return nil }
	}
	fits := func() bool { return !l.exceedsQuota() }
	return (&uploadPacer{js: l.cluster.js, store: store, fits: fits}).wait
}

// exceedsQuota reports whether what the replica lacks fits only with the help of uploads.
func (l *localCopy) exceedsQuota() bool {
	r := l.Replica()
	return r != nil && r.ExceedsQuota()
}

// ShortOfRoom reports whether a few more batches could reach the room that is left to publishers.
func (l *localCopy) ShortOfRoom() bool {
	js := l.cluster.js
	return js.localRoom(l.storage) < js.storageLimit(l.storage)/4+4*pacedBatch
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
	q.Reserve = l.reserve(q.Free)
	q.Pacer = (*entryPacer)(l)
	if !l.exceedsQuota() {
		l.uploads.forgetCheck()
	}
	return q
}

// reserve returns the consensus.Quota.Reserve.
func (l *localCopy) reserve(free int64) int64 {
	store, isTiered := l.uploads.tieredStore()
	if !isTiered {
		return 0 // all that the replica lacks must fit
	}
	room := roomOf(store, free)
	if !room.canMakeRoom(pacedBatch) {
		return 0 // the same holds during an outage, and without the room for one batch
	}
	return room.reserve()
}

// entryPacer is the consensus.Pacer of a follower in a tiered store.
type entryPacer localCopy

// Admit lets the backlog of uploads grow up to the reserve, unlike an uploadPacer. A follower may upload only what a
// checkpoint covers, and writes that with the leader's next batch unless it is ShortOfRoom.
func (p *entryPacer) Admit(bytes int64) bool {
	store, isTiered := p.uploads.tieredStore()
	if !isTiered {
		return false // the replica has just moved
	}
	uploadsWork := p.uploads.check(store)
	if !uploadsWork {
		return false
	}
	room := roomOf(store, p.cluster.js.localRoom(p.storage))
	needed := room.reserve() + bytes
	if room.free < needed {
		store.MakeRoom(needed)
		return false
	}
	return true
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
