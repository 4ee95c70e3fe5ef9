package memory

import "slices"

// regionSize is how much memory the system is asked for at a time, in bytes.
const regionSize = 2 << 20

// region is memory for several chunks of the largest size. It lies outside the heap and was used before a chunk gets it: memory that is used
// for the first time is slow, and took more of the time of writers than all the rest.
type region struct {
	memory []byte
	free   [][]byte // pieces of largestChunk bytes, with whatever they held
}

// regions are what a store has of them. The store's lock guards them.
type regions struct {
	open  []*region    // that have free pieces
	ahead chan *region // brings the region that will be wanted next; nil: nobody prepares one
	spent [][]byte     // memory of empty regions, until unmapSpent
}

// take returns memory for a chunk and the region that it lies in, nil if the system has no regions.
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
	if r.free = r.free[1:]; len(r.free) == 0 {
		rs.open = rs.open[:last]
	}
	return page, r
}

// another returns a new region, and has the one behind it prepared by another goroutine.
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

// empty reports whether nothing lies in the region.
func (r *region) empty() bool { return len(r.free) == regionSize/largestChunk }

// give takes memory back that lay in a region. One region is kept though nothing is in it.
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

// unmapAtOnce is how many regions are given back while the store waits. Each takes about 0.2 ms.
const unmapAtOnce = 4

// unmapSpent gives the system the empty regions back: in the background if they are many, as after a purge.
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

// close gives the system everything back. Nothing may lie in the regions any more.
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
