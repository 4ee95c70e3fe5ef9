package jetstream

import (
	"sync"
	"sync/atomic"
)

// sizeSource is what knows the size of a follower.
type sizeSource uint8

const (
	sizeFromEngine sizeSource = iota // the engine has loaded all that the store has
	sizeFromCopy                     // the replica catches up, and the engine has not loaded the copied records yet
)

// followerUsage is a replica's part of JetStream.streamBytes while no frontend counts it.
type followerUsage struct {
	bytes atomic.Int64

	mu     sync.Mutex // no other lock is taken under it
	source sizeSource
	copied int64 // the bytes in the store, for sizeFromCopy
}

// noteCopied records what the store has of a replica that catches up.
func (u *followerUsage) noteCopied(bytes int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.source = sizeFromCopy
	u.copied = bytes
}

// endCopy records that the engine knows the replica's size again.
func (u *followerUsage) endCopy() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.source = sizeFromEngine
}

// size returns the bytes of a replica of which the engine has loaded so many.
func (u *followerUsage) size(loaded int64) int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.source == sizeFromCopy {
		return u.copied
	}
	return loaded
}

// storeKind says whether uploads can make room for a replica.
type storeKind uint8

const (
	localStore storeKind = iota
	tieredStore
)

// uploadCheck is the state of the test whether a tiered store can upload.
type uploadCheck uint8

const (
	checkNotAsked uploadCheck = iota // none has been needed since the replica was last within its quota
	checkAsked                       // its result counts until the replica is within its quota again
)

// replicaUploads is the help that a replica which exceeds its quota can get from its store.
type replicaUploads struct {
	mu    sync.Mutex
	kind  storeKind // renewed by Sync
	store uploader  // for tieredStore

	checkState uploadCheck
	passed     func() bool // for checkAsked
}

func (u *replicaUploads) setTiered(store uploader) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.kind = tieredStore
	u.store = store
}

func (u *replicaUploads) setLocal() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.kind = localStore
	u.store = nil
}

func (u *replicaUploads) tieredStore() (store uploader, isTiered bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.store, u.kind == tieredStore
}

// check asks the store to try an upload, unless it was asked already. It reports whether an upload has passed that
// check, and does not wait.
func (u *replicaUploads) check(store uploader) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.checkState == checkNotAsked {
		u.checkState = checkAsked
		u.passed = store.CheckUploads()
	}
	return u.passed()
}

// forgetCheck makes the next check ask the store again.
func (u *replicaUploads) forgetCheck() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.checkState = checkNotAsked
}
