package session

import (
	"cmp"
	"slices"
)

// minCompaction is the number of empty slots that a registry always tolerates.
const minCompaction = 64

// registry lists connections by ID. That is close to their order in memory, which makes a scan fast. The zero value
// is empty.
type registry struct {
	slots []slot
	empty int
}

// slot stays after its connection is removed, until the registry is compacted.
type slot struct {
	id   uint64
	conn *Conn // nil once removed
}

func (r *registry) len() int { return len(r.slots) - r.empty }

func (r *registry) search(id uint64) (at int, found bool) {
	return slices.BinarySearchFunc(r.slots, id, func(s slot, id uint64) int { return cmp.Compare(s.id, id) })
}

// add adds a connection with a new ID.
func (r *registry) add(id uint64, c *Conn) {
	at := len(r.slots)
	if at > 0 && r.slots[at-1].id > id {
		at, _ = r.search(id)
	}
	r.slots = slices.Insert(r.slots, at, slot{id, c})
}

func (r *registry) remove(id uint64) {
	at, found := r.search(id)
	if !found || r.slots[at].conn == nil {
		return
	}
	r.slots[at].conn = nil
	if r.empty++; r.empty > minCompaction && r.empty > len(r.slots)/2 {
		r.slots = slices.Clone(slices.DeleteFunc(r.slots, func(s slot) bool { return s.conn == nil }))
		r.empty = 0
	}
}

// get returns nil for an unknown ID.
func (r *registry) get(id uint64) *Conn {
	if at, found := r.search(id); found {
		return r.slots[at].conn
	}
	return nil
}

func (r *registry) all() []*Conn {
	list := make([]*Conn, 0, r.len())
	for _, s := range r.slots {
		if s.conn != nil {
			list = append(list, s.conn)
		}
	}
	return list
}
