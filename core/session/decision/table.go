package decision

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
)

// The limits of one connection. An answer counts once for each bytesPerAnswer of its subject and queue group.
const (
	// defaultMaxAnswers limits the positive answers beside those that subscriptions need.
	defaultMaxAnswers = 4096
	maxDenials        = 256
	bytesPerAnswer    = 256
	// spared is the number of newest permits that an eviction takes last.
	spared = 128
)

// DenialLifetime is how long a no applies to later operations.
const DenialLifetime = time.Second

// Key identifies an operation.
type Key struct {
	Action         auth.Action
	Subject, Queue string
}

func (k Key) size() int { return 1 + (len(k.Subject)+len(k.Queue))/bytesPerAnswer }

// Permit is a remembered yes.
type Permit struct {
	Key
	LeaseID uint64
	Answer  atomic.Pointer[Answer] // the latest; never nil
	// Pinned is set for a will, and for a subscription that is about to be made. Such a permit is never evicted.
	Pinned atomic.Bool
}

// Table holds the answers for one login of a connection. The zero value is empty. It is safe for concurrent use.
type Table struct {
	mu      sync.Mutex // guards all below
	permits map[Key]*Permit
	size    int // of permits
	needed  int // the part of size that the last eviction had to keep

	// The denials expire together.
	denials      map[Key]State
	denialsSize  int
	denialsSince time.Time
}

// Permit returns the permit for an operation, or nil.
func (t *Table) Permit(k Key) *Permit {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.permits[k]
}

// Permits returns all permits.
func (t *Table) Permits() []*Permit {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.AppendSeq(make([]*Permit, 0, len(t.permits)), maps.Values(t.permits))
}

// Has reports whether a permit is still in the table.
func (t *Table) Has(p *Permit) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.permits[p.Key] == p
}

// Allow remembers a yes, in place of any earlier one.
func (t *Table) Allow(k Key, answer *Answer, leaseID uint64) *Permit {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.permits == nil {
		t.permits = make(map[Key]*Permit)
	}
	if t.permits[k] == nil {
		t.size += k.size()
	}
	p := &Permit{Key: k, LeaseID: leaseID}
	p.Answer.Store(answer)
	t.permits[k] = p
	return p
}

// Remove forgets a permit, unless another has replaced it.
func (t *Table) Remove(p *Permit) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.permits[p.Key] == p {
		delete(t.permits, p.Key)
		t.size -= p.size()
	}
}

// Evict makes room in a full table, and returns the permits that it has removed: a sixteenth of those that no
// subscription needs. maxAnswers may be 0 for the default. It calls subscribed only if the table is full.
//
// It chooses at random. For a client that uses more subjects in turn than fit, the least recently used is always the
// next one needed. It spares the newest, whose operations may still be waiting for their turn.
func (t *Table) Evict(maxAnswers int, subscribed func() map[Key]bool) (evicted []*Permit) {
	t.mu.Lock()
	defer t.mu.Unlock()
	limit := cmp.Or(maxAnswers, defaultMaxAnswers)
	if t.size-t.needed < limit {
		return nil
	}
	var idle []*Permit
	inUse := subscribed()
	t.needed = 0
	for k, p := range t.permits {
		if inUse[k] || p.Pinned.Load() {
			t.needed += k.size()
		} else {
			idle = append(idle, p)
		}
	}
	slices.SortFunc(idle, func(a, b *Permit) int { return cmp.Compare(a.LeaseID, b.LeaseID) })
	older := len(idle) - min(spared, len(idle)/2)
	rand.Shuffle(older, func(i, j int) { idle[i], idle[j] = idle[j], idle[i] })
	for _, p := range idle {
		if t.size-t.needed < limit-limit/16 {
			break
		}
		delete(t.permits, p.Key)
		t.size -= p.size()
		evicted = append(evicted, p)
	}
	return evicted
}

// Deny remembers the state Denied or Unavailable, for at most a second.
func (t *Table) Deny(k Key, state State, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.denialsExpiredLocked(now) || t.denialsSize >= maxDenials {
		t.denials = make(map[Key]State)
		t.denialsSize = 0
		t.denialsSince = now
	}
	t.denials[k] = state
	t.denialsSize += k.size()
}

// Denial returns the state that Deny has remembered, or Undecided.
func (t *Table) Denial(k Key, now time.Time) State {
	t.mu.Lock()
	defer t.mu.Unlock()
	if state, found := t.denials[k]; found && !t.denialsExpiredLocked(now) {
		return state
	}
	return Undecided
}

func (t *Table) denialsExpiredLocked(now time.Time) bool {
	return t.denials == nil || now.Sub(t.denialsSince).Abs() >= DenialLifetime // the clock may have been set back
}
