package journal

import "slices"

// A released file keeps its groups until the ring overwrites them, and a reused one keeps those beyond its last group.
// To be rid of an erased record, the writer taints all files and rotates. A tainted file is scrubbed as soon as it is
// free, and before it is used again.

// Taint marks all files as holding something that must be erased. Only the writer may call it.
func (r *Ring) Taint() {
	r.dropSuccessor()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range slices.Concat(r.used, r.free) {
		f.tainted = true
	}
}

// Scrub clears the tainted files that are free. It may be called like Trim.
func (r *Ring) Scrub() error {
	for f := r.popTainted(); f != nil; f = r.popTainted() {
		err := r.scrub(f)
		r.putBack(f, err)
		if err != nil {
			return r.wrap(f.id, err)
		}
	}
	return nil
}

func (r *Ring) popTainted() *file {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.IndexFunc(r.free, func(f *file) bool { return f.tainted && f.bad == nil })
	if i < 0 {
		return nil
	}
	f := r.free[i]
	r.free = slices.Delete(r.free, i, i+1)
	return f
}

// maxScrubbed is the most bytes that a scrubbed file keeps. Its blocks let the store remove records on a full disk.
const maxScrubbed = 8 << 20

// scrub zeroes a file after the header of its first group, which LastEpoch reads. The file must be in neither list.
func (r *Ring) scrub(f *file) error {
	before := f.written
	defer func() { r.bytes.Add(f.written - before) }()
	if err := f.shorten(min(before, maxScrubbed)); err != nil {
		return err
	}
	if err := f.fill(Page+HeaderSize, f.written); err != nil {
		return err
	}
	if err := f.sync(); err != nil {
		return err
	}
	f.tainted = false
	return nil
}
