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
	timed  *btree.BTreeG[Deadline]
	exempt btree.Set[uint64] // sequences of the messages that never expire
}

// New returns an empty set of deadlines.
func New() *Deadlines { return &Deadlines{timed: newTree()} }

func newTree() *btree.BTreeG[Deadline] {
	less := func(a, b Deadline) bool { return a.At < b.At || a.At == b.At && a.Seq < b.Seq }
	return btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})
}

// Add inserts a deadline.
func (d *Deadlines) Add(deadline Deadline) {
	if deadline.At == 0 {
		d.exempt.Insert(deadline.Seq)
	} else {
		d.timed.Set(deadline)
	}
}

// Len returns the number of deadlines, including stale ones.
func (d *Deadlines) Len() int { return d.timed.Len() + d.exempt.Len() }

// Exempt reports whether a message never expires.
func (d *Deadlines) Exempt(seq uint64) bool { return d.exempt.Contains(seq) }

// Removed drops the exemption of a message that has left the stream.
func (d *Deadlines) Removed(seq uint64) {
	if d.exempt.Len() > 0 {
		d.exempt.Delete(seq)
	}
}

// RemovedBefore is Removed for all messages below a sequence.
func (d *Deadlines) RemovedBefore(end uint64) {
	for seq, ok := d.exempt.Min(); ok && seq < end; seq, ok = d.exempt.Min() {
		d.exempt.PopMin()
	}
}

// Next returns the earliest deadline in Unix nanoseconds, or 0 if there is none.
func (d *Deadlines) Next() int64 {
	first, _ := d.timed.Min()
	return first.At
}

// PopDue removes the deadlines up to now, in Unix nanoseconds, and returns their sequences.
func (d *Deadlines) PopDue(now int64) (seqs []uint64) {
	for first, ok := d.timed.Min(); ok && first.At <= now; first, ok = d.timed.Min() {
		d.timed.PopMin()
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
	if uint64(d.timed.Len()) <= 2*messages.Len()+staleAllowance {
		return
	}
	kept := newTree()
	for deadline := range d.timed.Scan {
		if messages.Contains(deadline.Seq) {
			kept.Load(deadline)
		}
	}
	d.timed = kept
}

// All yields the deadlines of the existing messages: the timed ones by time, then the exemptions by sequence.
func (d *Deadlines) All(messages Messages) iter.Seq[Deadline] {
	return func(yield func(Deadline) bool) {
		for deadline := range d.timed.Scan {
			if messages.Contains(deadline.Seq) && !yield(deadline) {
				return
			}
		}
		d.exempt.Scan(func(seq uint64) bool { return yield(Deadline{Seq: seq}) })
	}
}
