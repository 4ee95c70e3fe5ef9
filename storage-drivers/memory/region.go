package memory

import "slices"

// regionSize is the size of one mapping, in bytes.
const regionSize = 2 << 20

// region is memory outside the heap for several chunks of the largest size. It is prefaulted, because page faults would
// otherwise take most of a writer's time.
type region struct {
	memory []byte
	free   [][]byte // pieces of largestChunk bytes, not zeroed
}

// regions holds a store's regions. The store's lock guards it.
type regions struct {
	open  []*region    // those with free pieces
	ahead chan *region // delivers the next region; nil if none is being prepared
	spent [][]byte     // memory of empty regions, until unmapSpent
}

// take returns memory for a chunk and its region, or nil if the system has no regions.
func (rs *regions) take() ([]byte, *region) {
	if len(rs.open) == 0 {
		r := rs.another()
		if r == nil {
			return nil, nil
		}
		rs.open = append(rs.open, r)
	}
	last := len(rs.open) - 1
	r := rs.open[last]
	page := r.free[0]
	r.free = r.free[1:]
	if len(r.free) == 0 {
		rs.open = rs.open[:last]
	}
	return page, r
}

// another returns a new region, and prepares the next one on another goroutine.
func (rs *regions) another() *region {
	var r *region
	if rs.ahead != nil {
		r = <-rs.ahead
	} else {
		r = newRegion()
	}
	rs.ahead = nil
	if r != nil {
		ahead := make(chan *region, 1)
		go func() { ahead <- newRegion() }()
		rs.ahead = ahead
	}
	return r
}

func newRegion() *region {
	memory := mapRegion()
	if memory == nil {
		return nil
	}
	return &region{memory, slices.Collect(slices.Chunk(memory, largestChunk))}
}

// empty reports whether no chunk uses the region.
func (r *region) empty() bool { return len(r.free) == regionSize/largestChunk }

// give returns a piece to its region. One empty region is kept for reuse.
func (rs *regions) give(page []byte, r *region) {
	if len(r.free) == 0 {
		rs.open = append(rs.open, r)
	}
	r.free = append(r.free, page)
	if r.empty() && len(rs.open) > 1 {
		at := slices.Index(rs.open, r)
		rs.open = slices.Delete(rs.open, at, at+1)
		rs.spent = append(rs.spent, r.memory)
	}
}

// unmapAtOnce is the most regions that are unmapped synchronously. Each takes about 0.2 ms.
const unmapAtOnce = 4

// unmapSpent unmaps the empty regions, in the background if there are many, as after a purge.
func (rs *regions) unmapSpent() {
	spent := rs.spent
	if len(spent) == 0 {
		return
	}
	rs.spent = nil
	unmap := func() {
		for _, memory := range spent {
			unmapRegion(memory)
		}
	}
	if len(spent) > unmapAtOnce {
		go unmap()
	} else {
		unmap()
	}
}

// close unmaps all regions. None may be in use.
func (rs *regions) close() {
	if rs.ahead != nil {
		if r := <-rs.ahead; r != nil {
			rs.open = append(rs.open, r)
		}
	}
	for _, r := range rs.open {
		unmapRegion(r.memory)
	}
	rs.unmapSpent()
	*rs = regions{}
}
