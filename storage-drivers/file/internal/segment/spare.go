package segment

import (
	"fmt"
	"slices"
)

// The life cycle of a file: Take assigns it to a segment, and Recycle returns it. It then becomes a spare that Take
// assigns again, or is removed. Files also tracks the lengths of the files.

// spare is a free file that waits for reuse.
type spare struct {
	id  uint64
	age int // calls of Expire since the file became a spare
}

// takeSpareLocked removes the newest spare of a kind, if there is one.
func (f *Files) takeSpareLocked(shortLived bool) (id uint64, ok bool) {
	for i, s := range slices.Backward(f.spares) {
		if f.shortLived[s.id] == shortLived {
			f.spares = slices.Delete(f.spares, i, i+1)
			return s.id, true
		}
	}
	return 0, false
}

// Take assigns a file to a new segment: a spare if there is one, otherwise a new ID. It does not access the disk.
func (f *Files) Take() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	id, ok := f.takeSpareLocked(false)
	if !ok {
		id = f.next
		f.next++
	}
	if f.trial != nil {
		f.trial = append(f.trial, id)
	}
	return id
}

// TakeLinked is Take, but prefers a file that was created ahead to a new ID. It must not be called during Try.
func (f *Files) TakeLinked() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if id, ok := f.takeSpareLocked(false); ok {
		return id
	}
	return f.takeNewLocked()
}

// TakeShortLived is TakeLinked for a small segment that will probably be removed before it has to be durable. Only Sync
// syncs such files. They are reused among themselves, because overwriting cached pages costs less than new ones.
func (f *Files) TakeShortLived() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	id, ok := f.takeSpareLocked(true)
	if !ok {
		id = f.takeNewLocked()
	}
	f.shortLived[id] = true
	return id
}

// TakeNew is Take for a small segment, which would waste most of a spare. It must not be called during Try.
func (f *Files) TakeNew() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.takeNewLocked()
}

func (f *Files) takeNewLocked() uint64 {
	if id, ok := f.takeAheadLocked(); ok {
		return id
	}
	f.next++
	return f.next - 1
}

// Try begins an attempt that may be abandoned. undo removes the files that are taken from now on, unless Confirm was
// called first.
func (f *Files) Try() (undo func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.trial = []uint64{}
	return func() {
		defer f.unlink()
		f.mu.Lock()
		defer f.mu.Unlock()
		for _, id := range f.trial {
			f.remove(id)
		}
		f.trial = nil
	}
}

// Confirm declares that a checkpoint may refer to any file that was taken.
func (f *Files) Confirm() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.trial = nil
}

// Known reserves the ID of a file that a segment refers to, even if the file is missing.
func (f *Files) Known(id uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.next = max(f.next, id+1)
}

// Spend marks a file to be removed when it is recycled, instead of becoming a spare.
func (f *Files) Spend(id uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.discard[id] = true
}

// Recycle frees files. Once they have no readers they become spares, or are removed if there are enough spares.
func (f *Files) Recycle(ids []uint64) {
	defer f.unlink()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.recycle(ids)
}

func (f *Files) recycle(ids []uint64) {
	for _, id := range ids {
		if file := f.open[id]; file != nil && file.users > 0 {
			file.retired = true
			continue
		}
		f.release(id)
	}
}

// release makes a file a spare, or removes it. A file that is much longer than a segment is not kept: the next segment
// would leave the rest of it unused.
func (f *Files) release(id uint64) {
	if file := f.open[id]; file != nil {
		file.retired = false
		file.dirty = false
	}
	size := f.sizes[id]
	reserved := f.spareBytesLocked(id)
	for _, s := range f.spares {
		reserved += f.spareBytesLocked(s.id)
	}
	if f.discard[id] || size > f.size+f.size/8+2*Page || reserved > f.keep {
		f.remove(id)
		return
	}
	f.spares = append(f.spares, spare{id: id})
}

// spareBytesLocked returns what a file counts for as a spare.
func (f *Files) spareBytesLocked(id uint64) int64 {
	if f.shortLived[id] {
		return max(f.sizes[id], Page)
	}
	return f.size
}

// mayStayUnsyncedLocked reports whether a file may be freed before it has to be durable.
func (f *Files) mayStayUnsyncedLocked(id uint64) bool { return f.discard[id] || f.shortLived[id] }

// Resize changes the size of a full segment, and how many bytes of spares are kept from now on.
func (f *Files) Resize(size, keep int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.size = size
	f.keep = keep
}

// Shrink removes all spares, and the files that were created ahead.
func (f *Files) Shrink() { f.Expire(0) }

// DiscardSpares ensures that no file that has been recycled is reused. The next Recycle unlinks them.
func (f *Files) DiscardSpares() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.spares {
		f.remove(s.id)
	}
	f.spares = f.spares[:0]
	for id, file := range f.open {
		if file.retired {
			f.discard[id] = true
		}
	}
}

// Expire removes the spares that have not been taken during the last maxAge calls.
func (f *Files) Expire(maxAge int) {
	defer f.unlink()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ahead.demand = 0
	if maxAge == 0 {
		f.removeAheadLocked()
	}
	for i := range f.spares {
		f.spares[i].age++
	}
	f.spares = slices.DeleteFunc(f.spares, func(s spare) bool {
		if s.age <= maxAge {
			return false
		}
		f.remove(s.id)
		return true
	})
}

// remove closes a file and leaves it to unlink. One that is in use stays, and is found again by Retain.
func (f *Files) remove(id uint64) {
	delete(f.discard, id)
	delete(f.shortLived, id)
	delete(f.linked, id)
	if file := f.open[id]; file != nil {
		file.dirty = false
		if file.users > 0 || f.close(file) != nil {
			return
		}
	}
	f.removed[id] = true
}

// unlink deletes the removed files from the disk. It releases mu for that, since unlinking a large file is slow.
func (f *Files) unlink() {
	f.unlinking.Lock()
	defer f.unlinking.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	for id := range f.removed {
		f.mu.Unlock()
		_ = f.disk.Remove(f.name(id)) // a file that stays is found again by Retain
		f.mu.Lock()
		delete(f.removed, id)
		f.bytes -= f.sizes[id]
		delete(f.sizes, id)
	}
}

// Retain declares which files are in use, and recycles all others in the directory. Nothing may be written meanwhile.
func (f *Files) Retain(used map[uint64]bool) error {
	defer f.unlink()
	f.unlinking.Lock() // a file that is being unlinked must not become a spare
	defer f.unlinking.Unlock()
	entries, err := f.disk.List(f.dir)
	if err != nil {
		return fmt.Errorf("segments: %w", err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.sizes)
	f.bytes = 0
	var ids []uint64
	for _, entry := range entries {
		id, ok := fileID(entry.Name)
		if !ok {
			continue
		}
		f.sizes[id] = entry.Size
		f.bytes += entry.Size
		if !used[id] && !f.removed[id] {
			ids = append(ids, id)
		}
	}
	f.ahead = ahead{}
	f.spares = f.spares[:0] // no file may be listed twice
	f.recycle(ids)
	return nil
}

// Size returns the length of a file in bytes, or 0 if it has not been written.
func (f *Files) Size(id uint64) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.sizes[id]
}

// Usage returns the length of all files together, and how many of them are not spares.
func (f *Files) Usage() (bytes int64, inUse int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.bytes, len(f.sizes) - len(f.spares)
}

// WriteAt implements io.WriterAt, and counts the growth of the file.
func (file *File) WriteAt(p []byte, off int64) (int, error) {
	file.extendTo(off + int64(len(p)))
	return file.File.WriteAt(p, off)
}

// extendTo counts a write that ends at an offset, and returns by how many bytes it lengthens the file.
func (file *File) extendTo(end int64) (growth int64) {
	f := file.files
	f.mu.Lock()
	defer f.mu.Unlock()
	growth = max(end-f.sizes[file.ID], 0)
	if growth > 0 {
		f.sizes[file.ID] += growth
		f.bytes += growth
	}
	return growth
}

// Truncate sets the length of the file, and counts the change.
func (file *File) Truncate(size int64) error {
	if err := file.File.Truncate(size); err != nil {
		return err
	}
	f := file.files
	f.mu.Lock()
	defer f.mu.Unlock()
	f.bytes += size - f.sizes[file.ID]
	f.sizes[file.ID] = size
	return nil
}
