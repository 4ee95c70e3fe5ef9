package journal

import (
	"cmp"
	"slices"
)

// Resize changes the size at which the ring switches to another file. It may be called from any goroutine.
func (r *Ring) Resize(size int64) { r.size.Store(size) }

// Usage returns the total length of the files, and how many bytes of batches were written so far. It may be called from
// any goroutine.
func (r *Ring) Usage() (bytes, written int64) { return r.bytes.Load(), r.written.Load() }

// Length returns the length of the current file.
func (r *Ring) Length() int64 { return r.current.written }

// PrepareRotation reports whether Rotate would not have to wait for the disk. Otherwise it prepares a short file in
// the background, and must be called again. The ring must be Unhurried.
func (r *Ring) PrepareRotation() bool {
	next := r.successor
	if next != nil && !next.ready() {
		return false
	}
	if next != nil && next.short && !next.missed(r.at) {
		return true
	}
	r.dropSuccessor()
	r.rotationLead = min(max(2*r.rotationLead, firstRotationLead), r.maxLead())
	r.prepare(r.rotationLead, true)
	return false
}

// Prepared signals when a file that PrepareRotation has asked for is ready.
func (r *Ring) Prepared() <-chan struct{} { return r.prepared }

// Rotate switches to another file although the current one has space, so that a checkpoint can release it. It never
// waits for a file to be released. It reports false if none is available, as on a full disk; the ring remains writable
// then.
//
// The new file begins with a group without batches, so that [LastEpoch] and [Empty] do not depend on the old one. That
// group is synced, unless PrepareRotation has provided the file.
func (r *Ring) Rotate() (bool, error) {
	next := r.successor
	prepared := next != nil && next.short && next.ready() && !next.missed(r.at)
	var f *file
	if prepared {
		f = next.file
		r.successor = nil
	} else {
		r.dropSuccessor()
		f, _ = r.tryFree(r.at.Epoch, r.at.Number+1, anyLength)
	}
	if f == nil { // nothing refers to a file that could not be prepared, so that is not a failure
		return false, nil
	}
	r.onePageCommits = 0
	if err := r.switchTo(f); err != nil {
		return false, err
	}
	if err := r.putEmpty(header{kind: kindFrames}); err != nil {
		return false, err
	}
	if prepared {
		return true, nil
	}
	return true, r.Sync()
}

// Trim removes free files until at most count are left, and truncates those to length bytes. It may be called from any
// goroutine, once the position from Begin has been released.
func (r *Ring) Trim(count int, length int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.free) > count {
		// The newest stay: they may be the only ones that show LastEpoch the epoch before this one.
		slices.SortFunc(r.free, func(a, b *file) int {
			return cmp.Or(cmp.Compare(b.epoch, a.epoch), cmp.Compare(b.entry, a.entry))
		})
		for _, f := range r.free[count:] {
			r.remove(f)
		}
		r.free = slices.Delete(r.free, count, len(r.free))
	}
	length = max(length/Page, 2) * Page
	for _, f := range r.free {
		if f.written <= length || f.bad != nil {
			continue
		}
		before := f.written
		f.bad = f.shorten(length)
		r.bytes.Add(f.written - before)
	}
}

// remove deletes a file that no replay needs. If that fails, the next Open finds it.
func (r *Ring) remove(f *file) {
	r.bytes.Add(-f.written)
	if f.Close() == nil {
		_ = r.disk.Remove(fileName(r.dir, f.id))
	}
}
