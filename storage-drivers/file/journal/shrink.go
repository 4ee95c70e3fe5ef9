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

// Rotate switches to another file although the current one has space, so that a checkpoint can release it. It never
// waits for a file. It reports false if none is available, as on a full disk; the ring remains writable then.
//
// The new file begins with a group without batches, so that [LastEpoch] and [Empty] do not depend on the old one.
func (r *Ring) Rotate() (bool, error) {
	f := r.tryFree()
	if f == nil {
		return false, nil
	}
	r.onePageCommits = 0
	if err := r.switchTo(f); err != nil {
		return false, err
	}
	if _, err := r.put(make([]byte, HeaderSize, Page), header{kind: kindFrames}); err != nil {
		return false, err
	}
	return true, r.Sync()
}

// tryFree is await without waiting. Nothing refers to a file that could not be prepared, so that is not a failure.
func (r *Ring) tryFree() *file {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failed != nil || len(r.free) == 0 && len(r.used) >= MaxFiles {
		return nil
	}
	f, _ := r.takeFree(r.at.Epoch, r.at.Number+1)
	return f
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
		// No replay enters a free file, and enter makes the new length durable before the header records it.
		f.bad = f.Truncate(length)
		if f.bad == nil {
			r.bytes.Add(length - f.written)
			f.written = length
			f.durable = min(f.durable, length)
		}
	}
}

// remove deletes a file that no replay needs. If that fails, the next Open finds it.
func (r *Ring) remove(f *file) {
	r.bytes.Add(-f.written)
	if f.Close() == nil {
		_ = r.disk.Remove(fileName(r.dir, f.id))
	}
}
