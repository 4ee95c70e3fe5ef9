package engine

import (
	"time"

	"github.com/tidwall/btree"
)

// deadlines say when messages go that have a time to live of their own. Those that go earlier for another reason are found out
// when their time has come.
type deadlines struct {
	due   *btree.BTreeG[deadline]
	never btree.Set[uint64] // messages that do not go for their age
}

type deadline struct {
	at  int64 // nanoseconds since 1970, in whole milliseconds
	seq uint64
}

func newDeadlines() *deadlines {
	return &deadlines{due: btree.NewBTreeGOptions(func(a, b deadline) bool {
		return a.at < b.at || a.at == b.at && a.seq < b.seq
	}, btree.Options{NoLocks: true})}
}

// add notes until when a message that was stored at a time lives.
func (d *deadlines) add(seq uint64, at int64, ttl time.Duration) deadline {
	if ttl == Never {
		d.never.Insert(seq)
		return deadline{seq: seq}
	}
	due := deadline{(endOfLife(at, ttl) + millisecond - 1) / millisecond * millisecond, seq}
	d.due.Set(due)
	return due
}

// next is when the next message goes; 0 if none does.
func (d *deadlines) next() int64 {
	first, _ := d.due.Min()
	return first.at
}

// pop takes out the messages that are due.
func (d *deadlines) pop(now int64) (seqs []uint64) {
	for first, ok := d.due.Min(); ok && first.at <= now; first, ok = d.due.Min() {
		d.due.PopMin()
		seqs = append(seqs, first.seq)
	}
	return seqs
}

// mostGone is how many messages that are gone may be noted besides as many as there are.
const mostGone = 1 << 12

// tidy forgets messages that are gone when they have become many.
func (d *deadlines) tidy(x *index) {
	if d.due.Len() <= 2*int(x.rows.count)+mostGone {
		return
	}
	left := newDeadlines()
	d.due.Scan(func(each deadline) bool {
		if _, ok := x.rows.find(each.seq); ok {
			left.due.Load(each)
		}
		return true
	})
	d.due = left.due
}
