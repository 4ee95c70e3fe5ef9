package engine

import (
	"encoding/binary"

	"github.com/dchest/siphash"
)

// ids are the ids of messages that were appended lately, each as a hash of 128 bits under a key of the stream. One takes about
// 36 bytes.
type ids struct {
	key    [2]uint64
	table  table
	chunks []*idChunk
	order  []uint32 // the chunks in use, the oldest first
	spare  []uint32 // those that are free
	gone   int      // entries of the oldest chunk that were forgotten
	count  int
}

// idChunk is a row of ids. Their times rise.
type idChunk struct {
	entries []idEntry
	after   []uint32 // milliseconds after since
	since   int64    // nanoseconds since 1970
}

type idEntry struct {
	hash [2]uint64
	seq  uint64 // of the message
}

const (
	idsChunk    = 1 << 10
	millisecond = 1e6
)

func newIDs(id identity) *ids {
	var key [16]byte
	copy(key[:], id[:])
	i := &ids{key: [2]uint64{binary.LittleEndian.Uint64(key[:]), binary.LittleEndian.Uint64(key[8:])}}
	i.table.hash = func(number uint32) uint64 { return i.entry(number).hash[0] }
	return i
}

// entry is that of a number.
func (i *ids) entry(number uint32) *idEntry {
	number--
	return &i.chunks[number/idsChunk].entries[number%idsChunk]
}

// hash is what is known of an id.
func (i *ids) hash(id []byte) [2]uint64 {
	low, high := siphash.Hash128(i.key[0], i.key[1], id)
	return [2]uint64{low, high}
}

// find returns the sequence of the message that had an id, or 0.
func (i *ids) find(hash [2]uint64) uint64 {
	number := i.number(hash)
	if number == none {
		return 0
	}
	return i.entry(number).seq
}

func (i *ids) number(hash [2]uint64) uint32 {
	return i.table.find(hash[0], func(number uint32) bool { return i.entry(number).hash == hash })
}

// renew is add for an id that may be there from an earlier message. Then it had been forgotten, and so had all before it.
func (i *ids) renew(hash [2]uint64, seq uint64, at int64) {
	for i.number(hash) != none {
		i.forgetOldest()
	}
	i.add(hash, seq, at)
}

// add notes an id that is not there. Its time is not before that of the others.
func (i *ids) add(hash [2]uint64, seq uint64, at int64) {
	at = at / millisecond * millisecond
	var c *idChunk
	if last := len(i.order) - 1; last >= 0 {
		c = i.chunks[i.order[last]]
	}
	if c == nil || len(c.entries) == idsChunk || (at-c.since)/millisecond >= far {
		c = i.extend(at)
	}
	c.entries = append(c.entries, idEntry{hash, seq})
	c.after = append(c.after, uint32(max(at-c.since, 0)/millisecond))
	i.table.add(hash[0], i.order[len(i.order)-1]*idsChunk+uint32(len(c.entries)))
	i.count++
}

// extend begins a chunk.
func (i *ids) extend(at int64) *idChunk {
	number := uint32(len(i.chunks))
	if last := len(i.spare) - 1; last >= 0 {
		number = i.spare[last]
		i.spare = i.spare[:last]
	} else {
		i.chunks = append(i.chunks, nil)
	}
	c := &idChunk{since: at}
	if i.count >= idsChunk { // it will be filled, and growing would make it a third too large
		c.entries, c.after = make([]idEntry, 0, idsChunk), make([]uint32, 0, idsChunk)
	}
	i.chunks[number] = c
	i.order = append(i.order, number)
	return c
}

// forget forgets the ids of messages up to a time.
func (i *ids) forget(upTo int64) {
	for i.count > 0 {
		if c := i.chunks[i.order[0]]; c.since+int64(c.after[i.gone])*millisecond > upTo {
			return
		}
		i.forgetOldest()
	}
}

func (i *ids) forgetOldest() {
	number := i.order[0]
	c := i.chunks[number]
	i.table.remove(c.entries[i.gone].hash[0], number*idsChunk+uint32(i.gone)+1)
	i.count--
	if i.gone++; i.gone == len(c.entries) {
		i.chunks[number] = nil
		i.spare = append(i.spare, number)
		i.order = i.order[1:]
		i.gone = 0
	}
}

// each hands over all ids, the oldest first.
func (i *ids) each(use func(e *idEntry, at int64)) {
	gone := i.gone
	for _, number := range i.order {
		c := i.chunks[number]
		for k := gone; k < len(c.entries); k++ {
			use(&c.entries[k], c.since+int64(c.after[k])*millisecond)
		}
		gone = 0
	}
}
