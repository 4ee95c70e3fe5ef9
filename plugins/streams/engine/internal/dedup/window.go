package dedup

import (
	"encoding/binary"
	"iter"
	"math"
	"time"

	"github.com/dchest/siphash"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/hashtable"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
)

// Hash stands in for a message ID: its 128-bit SipHash, keyed with the stream ID. Hashes are stored.
type Hash [2]uint64

// Entry is one remembered message ID.
type Entry struct {
	Hash Hash
	Seq  uint64 // of the message that carried the ID
	Time int64  // of that message, in Unix nanoseconds, rounded down to a millisecond
}

// Window is a FIFO queue of message IDs with a hash table over it. An ID takes about 36 bytes. It is not safe for
// concurrent use.
type Window struct {
	key     [2]uint64
	table   hashtable.Table // a reference is 1 + chunk number * chunkSize + position in the chunk
	chunks  []*chunk        // by chunk number; nil if free
	queue   []uint32        // numbers of the chunks in use, oldest first
	free    []uint32        // numbers of the free chunks
	expired int             // entries at the start of the oldest chunk that have expired
	count   int
}

// chunk holds consecutive entries of the queue.
type chunk struct {
	slots   []slot
	offsets []uint32 // time of each slot, in milliseconds after base
	base    int64    // Unix nanoseconds
}

type slot struct {
	hash Hash
	seq  uint64
}

const (
	chunkSize   = 1 << 10 // entries
	millisecond = int64(time.Millisecond)
)

// NewWindow returns an empty window for a stream.
func NewWindow(stream layout.StreamID) *Window {
	var key [16]byte
	copy(key[:], stream[:])
	w := &Window{key: [2]uint64{binary.LittleEndian.Uint64(key[:]), binary.LittleEndian.Uint64(key[8:])}}
	w.table.Hash = func(ref uint32) uint64 { return w.slot(ref).hash[0] }
	return w
}

func (w *Window) slot(ref uint32) *slot {
	ref--
	return &w.chunks[ref/chunkSize].slots[ref%chunkSize]
}

func (c *chunk) time(i int) int64 { return c.base + int64(c.offsets[i])*millisecond }

// Hash returns the hash of a message ID.
func (w *Window) Hash(id []byte) Hash {
	low, high := siphash.Hash128(w.key[0], w.key[1], id)
	return Hash{low, high}
}

// Find returns the sequence of the message that carried an ID, or 0.
func (w *Window) Find(hash Hash) uint64 {
	if ref := w.find(hash); ref != 0 {
		return w.slot(ref).seq
	}
	return 0
}

func (w *Window) find(hash Hash) uint32 {
	return w.table.Find(hash[0], func(ref uint32) bool { return w.slot(ref).hash == hash })
}

// Add appends an ID that is not in the window. Its time must not precede those of the other entries.
func (w *Window) Add(e Entry) {
	at := e.Time / millisecond * millisecond
	var c *chunk
	if last := len(w.queue) - 1; last >= 0 {
		c = w.chunks[w.queue[last]]
	}
	if c == nil || len(c.slots) == chunkSize || (at-c.base)/millisecond >= math.MaxUint32 {
		c = w.addChunk(at)
	}
	c.slots = append(c.slots, slot{e.Hash, e.Seq})
	c.offsets = append(c.offsets, uint32(max(at-c.base, 0)/millisecond))
	w.table.Add(e.Hash[0], w.queue[len(w.queue)-1]*chunkSize+uint32(len(c.slots)))
	w.count++
}

// Replay is Add for an entry read from the store. If the ID is already present, its earlier use must have expired
// before this entry was written, and so must all older entries.
func (w *Window) Replay(e Entry) {
	for w.find(e.Hash) != 0 {
		w.dropOldest()
	}
	w.Add(e)
}

func (w *Window) addChunk(base int64) *chunk {
	number := uint32(len(w.chunks))
	if last := len(w.free) - 1; last >= 0 {
		number, w.free = w.free[last], w.free[:last]
	} else {
		w.chunks = append(w.chunks, nil)
	}
	c := &chunk{base: base}
	if w.count >= chunkSize { // the chunk will fill up, and append would over-allocate it by a third
		c.slots, c.offsets = make([]slot, 0, chunkSize), make([]uint32, 0, chunkSize)
	}
	w.chunks[number] = c
	w.queue = append(w.queue, number)
	return c
}

// Expire drops the entries whose time is at or before upTo, in Unix nanoseconds.
func (w *Window) Expire(upTo int64) {
	for w.count > 0 && w.chunks[w.queue[0]].time(w.expired) <= upTo {
		w.dropOldest()
	}
}

// Newest returns the time of the newest entry, or 0.
func (w *Window) Newest() int64 {
	if w.count == 0 {
		return 0
	}
	c := w.chunks[w.queue[len(w.queue)-1]]
	return c.time(len(c.slots) - 1)
}

// Len returns the number of entries.
func (w *Window) Len() int { return w.count }

// CountAfter returns an upper bound, at most one chunk too high, for the entries that Expire(upTo) would keep.
func (w *Window) CountAfter(upTo int64) int {
	count, start := w.count, w.expired
	for _, number := range w.queue {
		c := w.chunks[number]
		if c.time(len(c.slots)-1) > upTo {
			break
		}
		count, start = count-(len(c.slots)-start), 0
	}
	return count
}

func (w *Window) dropOldest() {
	number := w.queue[0]
	c := w.chunks[number]
	w.table.Remove(c.slots[w.expired].hash[0], number*chunkSize+uint32(w.expired)+1)
	w.count--
	if w.expired++; w.expired == len(c.slots) {
		w.chunks[number] = nil
		w.free = append(w.free, number)
		w.queue, w.expired = w.queue[1:], 0
	}
}

// All yields the entries, oldest first.
func (w *Window) All() iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		start := w.expired
		for _, number := range w.queue {
			c := w.chunks[number]
			for i := start; i < len(c.slots); i++ {
				if !yield(Entry{c.slots[i].hash, c.slots[i].seq, c.time(i)}) {
					return
				}
			}
			start = 0
		}
	}
}
