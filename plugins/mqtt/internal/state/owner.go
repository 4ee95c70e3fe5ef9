package state

import (
	"sync"
	"time"
)

// A record has an owner while a process has work left for it: a connection, its disconnect event, or a will that is not
// completely stored. The record then has that will too. If the owner is gone, a sweeper takes the record over, ends the
// connection in it, and publishes the event and the will. A client that connects earlier replaces the record, and with
// it both of those. See also will_late.go and events.go.

const (
	// returnDelay is how long a restarted server waits for clients and subscribers until it publishes wills.
	returnDelay = 5 * time.Second
	// giveUpDelay is how long another server of the cluster must be missing to count as gone.
	giveUpDelay = 10 * time.Second
)

// owner names the process that answers for a record. Its server is the record's Origin.
type owner struct {
	Process string `json:"process"`           // random
	Cluster string `json:"cluster,omitempty"` // see Config.Cluster
	Queue   string `json:"queue,omitempty"`   // see releasePrefix; its subscription shows that the process runs
}

func (a *account) asOwner() *owner {
	m := a.manager
	if m.config.Standalone {
		return &owner{Process: m.process}
	}
	return &owner{Process: m.process, Cluster: m.config.Cluster, Queue: a.releaseQueue}
}

// ownership is what a server knows of a record's owner.
type ownership uint8

const (
	unowned      ownership = iota // also the records of nats-server and of 0.12
	ownedHere                     // by this process
	ownerRunning                  // or it is outside the cluster, where its subscriptions may not be visible
	ownerMissing                  // for less than giveUpDelay
	ownerGone                     // it was this server's earlier process, or is missing for giveUpDelay
)

// ownerWatch follows the other processes of the cluster that own records of an account.
type ownerWatch struct {
	account *account

	mu     sync.Mutex
	others map[owner]*watchedOwner
	seen   map[string]time.Time // by process: the wall time at which it was last seen running
}

type watchedOwner struct {
	server       string    // the hash of its name
	missingSince time.Time // zero while it runs
}

// of returns the ownership of a record that has just been read, and watches its owner from then on.
func (w *ownerWatch) of(r *record) ownership {
	m := w.account.manager
	switch {
	case r.Owner == nil:
		return unowned
	case r.Owner.Process == m.process:
		return ownedHere
	case m.stored(r):
		return ownerGone
	case r.Owner.Cluster == "" || r.Owner.Cluster != m.config.Cluster || !validLiteral(r.Origin):
		return ownerRunning
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.others[*r.Owner] == nil {
		put(&w.others, *r.Owner, &watchedOwner{server: r.Origin})
	}
	return w.checkLocked(*r.Owner)
}

func (w *ownerWatch) checkLocked(o owner) ownership {
	a, watched := w.account, w.others[o]
	now := a.manager.now()
	switch {
	case a.manager.config.Broker.Listens(a.name, releasePrefix+watched.server, o.Queue):
		put(&w.seen, o.Process, a.manager.time.Wall())
		watched.missingSince = time.Time{}
		return ownerRunning
	case watched.missingSince.IsZero():
		watched.missingSince = now
		return ownerMissing
	case now.Sub(watched.missingSince) < giveUpDelay:
		return ownerMissing
	}
	return ownerGone
}

// lastKnown returns the latest time at which the owner of a loaded record is known to have run.
func (w *ownerWatch) lastKnown(r *record) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	if seen := w.seen[r.Owner.Process]; seen.After(r.storedAt) {
		return seen
	}
	return r.storedAt
}

// anyIsMissing reports whether a watched owner is missing or gone. It stops watching those that are gone.
func (w *ownerWatch) anyIsMissing() (isMissing bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for o := range w.others {
		state := w.checkLocked(o)
		if state == ownerGone {
			delete(w.others, o)
		}
		isMissing = isMissing || state != ownerRunning
	}
	return isMissing
}

// doubt restarts the delays after a failed read. This server may be the one that is cut off, and its routes return one
// by one.
func (w *ownerWatch) doubt() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, watched := range w.others {
		watched.missingSince = time.Time{}
	}
}

// release removes the owner from a record, and notes the end of its connection if that is still open. A will that the
// owner has left behind waits for its delay from then on.
func (r *record) release(state ownership, now time.Time) {
	if state == ownerGone && r.OpenWill != nil {
		r.Will = r.OpenWill
		r.Will.Due = now.UTC()
		if r.Disconnected.IsZero() {
			r.Will.Due = r.Will.Due.Add(r.Will.Delay)
		}
	}
	if r.Disconnected.IsZero() {
		r.Disconnected = now.UTC()
		r.Crashed = true
	}
	r.Owner = nil
	r.OpenWill = nil
	r.ReleaseToken = ""
	r.ReleaseQueue = ""
}
