package hostservice

import (
	"hash/maphash"
	"slices"
	"sync"
	"time"
)

const (
	// maxReads is the number of keys and buckets above which any change counts as one of a key that was read.
	maxReads = 256
	// changePause is the shortest time between two reports of changes. Each costs a pass over all connections.
	changePause = 100 * time.Millisecond
	// anyKey stands for all keys of a bucket.
	anyKey = ">"
)

// keyID is a hash of a key with its bucket. A key may be a secret, and a collision costs only a re-check.
type keyID uint64

var keySeed = maphash.MakeSeed()

func idOf(account, bucket, key string) keyID {
	return keyID(maphash.Comparable(keySeed, [...]string{account, bucket, key}))
}

// Reads is a set of keys that were looked up, found or not. The zero value is empty. It is safe for concurrent use.
type Reads struct {
	mu  sync.Mutex // guards ids
	ids []keyID    // only appended to
}

func (r *Reads) add(ids ...keyID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range ids {
		if len(r.ids) <= maxReads && !slices.Contains(r.ids, id) {
			r.ids = append(r.ids, id)
		}
	}
}

// list returns the keys, which must not be modified. r may be nil.
func (r *Reads) list() []keyID {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ids
}

// Changes is a set of keys for which a look-up may now have another result. It is immutable.
type Changes struct{ ids map[keyID]struct{} }

// Affect reports whether one of the keys in r has changed. r may be nil.
func (c Changes) Affect(r *Reads) bool {
	ids := r.list()
	return len(ids) > maxReads || slices.ContainsFunc(ids, func(id keyID) bool {
		_, changed := c.ids[id]
		return changed
	})
}

// changeLog collects changes, and reports them in batches. It is safe for concurrent use.
type changeLog struct {
	report func(Changes)

	mu        sync.Mutex // guards all below
	pending   map[keyID]struct{}
	scheduled bool // a flush is due or running
}

func (l *changeLog) add(id keyID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pending == nil {
		l.pending = make(map[keyID]struct{})
	}
	l.pending[id] = struct{}{}
	if !l.scheduled {
		l.scheduled = true
		go l.flush()
	}
}

func (l *changeLog) flush() {
	l.mu.Lock()
	changed := l.pending
	l.pending = nil
	l.scheduled = changed != nil
	l.mu.Unlock()
	if changed != nil {
		l.report(Changes{changed})
		time.AfterFunc(changePause, l.flush)
	}
}
