package ttl

import (
	"iter"
	"math"
	"time"

	"github.com/tidwall/btree"
)

// Never is the TTL of a message that is exempt from expiry, including the stream's maximum age.
const Never time.Duration = math.MaxInt64

// maxLifetime caps lifetimes, so that adding one to a time in Unix nanoseconds cannot overflow.
const maxLifetime = 100 * 365 * 24 * time.Hour

// ExpiresAt returns the end of a lifetime that starts at a time. Both times are in Unix nanoseconds.
func ExpiresAt(start int64, lifetime time.Duration) int64 {
	return start + int64(min(lifetime, maxLifetime))
}

// Deadline is the expiry time of one message.
type Deadline struct {
	At  int64 // Unix nanoseconds, in whole milliseconds; 0: the message never expires
	Seq uint64
}

// NewDeadline returns the deadline of a message that was stored at a time, in Unix nanoseconds.
func NewDeadline(seq uint64, stored int64, ttl time.Duration) Deadline {
	if ttl == Never {
		return Deadline{Seq: seq}
	}
	const millisecond = int64(time.Millisecond)
	return Deadline{(ExpiresAt(stored, ttl) + millisecond - 1) / millisecond * millisecond, seq}
}

// Deadlines orders the deadlines of one stream. The deadline of a message that is removed for another reason stays
// until it is due or until Compact drops it. Deadlines is not safe for concurrent use.
type Deadlines struct {
	timed  any // see timedOf
	exempt any // sequences of the messages that never expire; see exemptOf
}

// Every importer would compile the methods of a generic field again, so only these functions name the types.

func timedOf(d *Deadlines) *btree.BTreeG[Deadline] { return d.timed.(*btree.BTreeG[Deadline]) }
func exemptOf(d *Deadlines) *btree.Set[uint64]     { return d.exempt.(*btree.Set[uint64]) }

// New returns an empty set of deadlines.
func New() *Deadlines { return &Deadlines{timed: newTree(), exempt: new(btree.Set[uint64])} }

func newTree() *btree.BTreeG[Deadline] {
	less := func(a, b Deadline) bool { return a.At < b.At || a.At == b.At && a.Seq < b.Seq }
	return btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})
}

// Add inserts a deadline.
func (d *Deadlines) Add(deadline Deadline) {
	if deadline.At == 0 {
		exemptOf(d).Insert(deadline.Seq)
	} else {
		timedOf(d).Set(deadline)
	}
}

// Len returns the number of deadlines, including stale ones.
func (d *Deadlines) Len() int { return timedOf(d).Len() + exemptOf(d).Len() }

// Exempt reports whether a message never expires.
func (d *Deadlines) Exempt(seq uint64) bool { return exemptOf(d).Contains(seq) }

// Removed drops the exemption of a message that has left the stream.
func (d *Deadlines) Removed(seq uint64) {
	if exemptOf(d).Len() > 0 {
		exemptOf(d).Delete(seq)
	}
}

// RemovedBefore is Removed for all messages below a sequence.
func (d *Deadlines) RemovedBefore(end uint64) {
	for seq, ok := exemptOf(d).Min(); ok && seq < end; seq, ok = exemptOf(d).Min() {
		exemptOf(d).PopMin()
	}
}

// Next returns the earliest deadline in Unix nanoseconds, or 0 if there is none.
func (d *Deadlines) Next() int64 {
	first, _ := timedOf(d).Min()
	return first.At
}

// PopDue removes the deadlines up to now, in Unix nanoseconds, and returns their sequences.
func (d *Deadlines) PopDue(now int64) (seqs []uint64) {
	for first, ok := timedOf(d).Min(); ok && first.At <= now; first, ok = timedOf(d).Min() {
		timedOf(d).PopMin()
		seqs = append(seqs, first.Seq)
	}
	return seqs
}

// Messages is the view of a stream that tells which deadlines are stale.
type Messages interface {
	Len() uint64
	Contains(seq uint64) bool
}

// staleAllowance is how many deadlines Compact tolerates beyond twice the number of messages.
const staleAllowance = 1 << 12

// Compact drops the deadlines of removed messages once they outnumber the stream's messages.
func (d *Deadlines) Compact(messages Messages) {
	if uint64(timedOf(d).Len()) <= 2*messages.Len()+staleAllowance {
		return
	}
	kept := newTree()
	for deadline := range timedOf(d).Scan {
		if messages.Contains(deadline.Seq) {
			kept.Load(deadline)
		}
	}
	d.timed = kept
}

// All yields the deadlines of the existing messages: the timed ones by time, then the exemptions by sequence.
func (d *Deadlines) All(messages Messages) iter.Seq[Deadline] {
	return func(yield func(Deadline) bool) {
		for deadline := range timedOf(d).Scan {
			if messages.Contains(deadline.Seq) && !yield(deadline) {
				return
			}
		}
		exemptOf(d).Scan(func(seq uint64) bool { return yield(Deadline{Seq: seq}) })
	}
}
