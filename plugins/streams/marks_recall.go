package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/highwater"
	"github.com/trellismq/trellis/internal/base/setaside"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// A stream's marks may be lost together with all its copies. So the other servers keep them too, and a server that has
// an only copy or lacks a replica asks for them before it serves any stream.

const (
	marksFetchMethod  = "marks.fetch" // a call that returns all marks
	marksFetchTimeout = 2 * time.Second
)

// savedMarksHandler serves marksFetchMethod until the engine is open, which a server with data does last.
func savedMarksHandler(dir string) transport.Handler {
	return func(context.Context, string, []byte) ([]byte, error) {
		table, _ := highwater.Open(dir) // the mark keeper logs any damage
		return table.All().Encode(), nil
	}
}

// isOnOwnDisks reports whether a stream is meant to be on the disks of its servers, and nowhere else.
func isOnOwnDisks(a *meta.Assignment) bool {
	return a != nil && !a.Deleted && !a.Memory && a.SharedStore == ""
}

// isListed reports whether this server's catalogue has a copy of a stream.
func (k *markKeeper) isListed(a *meta.Assignment) bool {
	_, listed := k.stores.Catalogue().Where(store.StreamID(a.ID).MessageLog())
	return listed
}

// recall implements streamhost.MarkRecall.
func (k *markKeeper) recall(ctx context.Context) error {
	if k.exchange == nil {
		return nil
	}
	group := k.exchange.cluster.Meta
	var own []*meta.Assignment
	for _, a := range group.All() {
		if !isOnOwnDisks(a) || !mayServe(group.Name(), a) {
			continue
		}
		if len(a.Members) == 1 || !k.isListed(a) {
			own = append(own, a)
		}
	}
	if len(own) == 0 {
		return nil
	}
	marks, err := k.exchange.fetch(ctx)
	if err != nil {
		k.log.Warn("Streams wait for the high-water marks of another server; retrying", "error", err)
		return err
	}
	for _, a := range own {
		mark := marks[a.ID]
		if mark.Last <= k.tracker.Get(a.ID).Last { // the catalogue is as recent, and knows what was given up
			continue
		}
		if err := k.setAsideIfLost(a, mark); err != nil {
			k.log.Error("Failed to record a missing stream", "account", a.Account, "stream", a.Name, "error", err)
			continue
		}
		k.tracker.Raise(a.ID, mark)
	}
	k.signal()
	return nil
}

// setAsideIfLost keeps a stream from starting empty if this server has no trace of its only copy.
func (k *markKeeper) setAsideIfLost(a *meta.Assignment, mark highwater.Mark) error {
	if k.isListed(a) || a.Replicated() || a.Restarting {
		return nil
	}
	_, err := k.setAside(a, cmp.Or(a.StoreOn(a.Members[0]), k.stores.LocalNameOf(store.Default)), mark)
	return err
}

// awaitsData implements streamhost.MarkCheck.
func (k *markKeeper) awaitsData(a *meta.Assignment, storeName string) bool {
	mark := k.tracker.Get(a.ID)
	if k.exchange == nil || !isOnOwnDisks(a) || mark.Last == 0 {
		return false
	}
	waits, err := k.setAside(a, storeName, mark)
	if err != nil { // the replica's own state still makes the stream wait
		k.log.Error("Failed to record a missing stream", "account", a.Account, "stream", a.Name, "error", err)
	}
	return waits
}

// setAside records that a stream without any copy waits for the data of a store, and reports whether it has to wait.
func (k *markKeeper) setAside(a *meta.Assignment, storeName string, mark highwater.Mark) (waits bool, err error) {
	if refillsFromOrigin(a, k.exchange.cluster.Meta) {
		k.log.Warn("No copy of a mirror is left, so it copies what its origin still has",
			"account", a.Account, "stream", a.Name, "last", mark.Last)
		return false, nil
	}
	in := k.stores.Store(storeName)
	if in == nil || in.Description().Capabilities&storage.Persistent == 0 {
		return false, nil
	}
	mark = k.withExpiry(a, mark)
	if !a.Replicated() && k.mayResume(a, in, mark) { // the servers of a replicated one must agree first
		k.tracker.Raise(a.ID, mark)
		k.logResumed(a, mark)
		return false, nil
	}
	k.log.Error("No copy of a stream is left, so it stays offline. If its volume is not mounted, mount it "+
		"and restart the server", "account", a.Account, "stream", a.Name, "store", in.Name(), "last", mark.Last)
	note := storage.LogID(append(a.ID[:], setaside.LogNumber))
	return true, k.stores.Catalogue().Place(note, setaside.StorePrefix+in.Name(), "")
}

// fetch returns the highest marks of the connected servers. It fails if some may have marks, and none answers.
func (x *markExchange) fetch(ctx context.Context) (highwater.Marks, error) {
	ctx, cancel := context.WithTimeout(ctx, marksFetchTimeout)
	defer cancel()
	t := x.cluster.Transport
	peers := t.Peers()
	bodies, errs := make([][]byte, len(peers)), make([]error, len(peers))
	var calls sync.WaitGroup
	for i, server := range peers {
		calls.Go(func() { bodies[i], errs[i] = t.Call(ctx, server, marksFetchMethod, nil) })
	}
	calls.Wait()
	answered := func(err error) bool { return err == nil || errors.Is(err, transport.ErrNotSent) } // it may be starting
	if len(peers) > 0 && !slices.ContainsFunc(errs, answered) {
		return nil, fmt.Errorf("server %s: %w", peers[0], errs[0])
	}
	highest := make(highwater.Marks)
	for _, body := range bodies {
		marks, _ := highwater.Decode(body)
		for id, m := range marks {
			if m.Above(highest[id]) {
				highest[id] = m
			}
		}
	}
	return highest, nil
}
