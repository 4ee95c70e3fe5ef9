package ackstate

import "slices"

// Delivery is a message that was delivered or held back, and is not acknowledged.
type Delivery struct {
	Seq         uint64 // in the stream
	ConsumerSeq uint64 // of its first delivery, or of the last one before it was held back
	Time        int64  // of its last delivery or progress report, in Unix nanoseconds
	Attempts    uint32 // number of deliveries
	Phase       Phase
	aside       bool // see aside.go; it is here and not in entry, where it would need eight bytes
}

// Phase says what an unacknowledged message is waiting for.
type Phase uint8

// The phases. The first three are pending.
const (
	AwaitingAck          Phase = iota // its ack wait is running
	Delayed                           // it was nak'ed with a delay
	Queued                            // it will be redelivered by the next fetch
	Exhausted                         // it will not be redelivered, but a late acknowledgement is accepted
	DeadLetterExhausted               // it was exhausted, and waits to be stored as a dead letter
	DeadLetterTerminated              // it was terminated, and waits to be stored as a dead letter
	Held                              // it is held back, usually before its first delivery; see held.go
)

// Pending reports whether the message can still be redelivered.
func (d *Delivery) Pending() bool { return d.Phase <= Queued }

// open reports whether the message is pending or held back.
func (d *Delivery) open() bool { return d.Pending() || d.Phase == Held }

// DeadLetterPending reports whether the message waits to be stored as a dead letter. Acknowledgements are ignored then.
func (d *Delivery) DeadLetterPending() bool {
	return d.Phase == DeadLetterExhausted || d.Phase == DeadLetterTerminated
}

// slot is the address of an entry in a table. It is valid until the entry is removed; 0 is none.
type slot uint32

// entry is a Delivery with its links.
type entry struct {
	Delivery
	messageTime   int64 // in Unix nanoseconds; 0 unless SetMessageTime was called, since it is not stored
	lower, higher slot  // neighbours by sequence
	prev, next    slot  // neighbours in its list; while Delayed, prev is its position in the delay heap
}

// table holds the unacknowledged messages in sequence order. Insertion and removal take constant time, and a million
// entries take about 80 MB.
type table struct {
	chunks      [][]entry
	used        slot // highest slot ever allocated
	free        slot // head of the free list, linked by next
	bySeq       seqIndex
	first, last slot // lowest and highest sequence
}

const (
	chunkSize  = 32 // entries; small, so that a thousand quiet consumers cost little
	idleChunks = 32 // an empty table with more chunks releases its memory
)

func (t *table) at(s slot) *entry { return &t.chunks[s/chunkSize][s%chunkSize] }

// find returns the slot of a sequence, or 0.
func (t *table) find(seq uint64) slot { return t.bySeq.find(seq) }

// insert adds an entry for a sequence above all others.
func (t *table) insert(seq uint64) (slot, *entry) {
	s := t.free
	if s != 0 {
		t.free = t.at(s).next
	} else {
		t.used++
		if s = t.used; int(s/chunkSize) >= len(t.chunks) {
			t.chunks = append(t.chunks, make([]entry, chunkSize))
		}
	}
	e := t.at(s)
	*e = entry{Seq: seq, lower: t.last}
	if t.last != 0 {
		t.at(t.last).higher = s
	} else {
		t.first = s
	}
	t.last = s
	t.bySeq.add(seq, s)
	return s, e
}

// remove frees an entry that is in no list.
func (t *table) remove(s slot) {
	e := t.at(s)
	t.bySeq.remove(e.Seq)
	if e.lower != 0 {
		t.at(e.lower).higher = e.higher
	} else {
		t.first = e.higher
	}
	if e.higher != 0 {
		t.at(e.higher).lower = e.lower
	} else {
		t.last = e.lower
	}
	if t.first == 0 && len(t.chunks) > idleChunks {
		*t = table{}
		return
	}
	*e = entry{next: t.free}
	t.free = s
}

// list is a doubly linked list of a table's entries. An entry is in at most one list.
type list struct {
	first, last slot
	count       int
}

func (t *table) pushBack(l *list, s slot) {
	e := t.at(s)
	e.prev, e.next = l.last, 0
	if l.last != 0 {
		t.at(l.last).next = s
	} else {
		l.first = s
	}
	l.last = s
	l.count++
}

func (t *table) pushFront(l *list, s slot) {
	e := t.at(s)
	e.prev, e.next = 0, l.first
	if l.first != 0 {
		t.at(l.first).prev = s
	} else {
		l.last = s
	}
	l.first = s
	l.count++
}

func (t *table) unlink(l *list, s slot) {
	e := t.at(s)
	if e.prev != 0 {
		t.at(e.prev).next = e.next
	} else {
		l.first = e.next
	}
	if e.next != 0 {
		t.at(e.next).prev = e.prev
	} else {
		l.last = e.prev
	}
	e.prev, e.next = 0, 0
	l.count--
}

// seqIndex maps sequences to slots. Sequences arrive in ascending order, so a sorted slice suffices, and most
// acknowledgements arrive in that order too, so a lookup usually hits next to the previous one. With many entries
// that is several times as fast as a map.
type seqIndex struct {
	seqs  []uint64
	slots []slot // 0: tombstone
	live  int
	hint  int // position of the last hit
}

// minTombstones is the least number of tombstones that triggers a compaction.
const minTombstones = 64

func (x *seqIndex) add(seq uint64, s slot) {
	for n := len(x.seqs); n > 0 && x.seqs[n-1] >= seq; n-- { // tombstones of rewound deliveries
		x.seqs, x.slots = x.seqs[:n-1], x.slots[:n-1]
	}
	x.seqs, x.slots = append(x.seqs, seq), append(x.slots, s)
	x.live++
}

// position returns the position of a sequence in seqs, or -1.
func (x *seqIndex) position(seq uint64) int {
	for i := x.hint; i < min(x.hint+2, len(x.seqs)); i++ {
		if x.seqs[i] == seq {
			x.hint = i
			return i
		}
	}
	i, found := slices.BinarySearch(x.seqs, seq)
	if !found {
		return -1
	}
	x.hint = i
	return i
}

func (x *seqIndex) find(seq uint64) slot {
	if i := x.position(seq); i >= 0 {
		return x.slots[i]
	}
	return 0
}

// remove leaves a tombstone, and compacts the index when tombstones are the majority.
func (x *seqIndex) remove(seq uint64) {
	x.slots[x.position(seq)] = 0
	if x.live--; len(x.seqs) < 2*x.live+minTombstones {
		return
	}
	kept := 0
	for i, s := range x.slots {
		if s != 0 {
			x.seqs[kept], x.slots[kept] = x.seqs[i], s
			kept++
		}
	}
	x.seqs, x.slots, x.hint = x.seqs[:kept], x.slots[:kept], 0
}
