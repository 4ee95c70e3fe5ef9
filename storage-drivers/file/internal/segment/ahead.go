package segment

import (
	"slices"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

// Link syncs the directory for a new file, and all writers of the store wait for that. A Raft log takes a small file
// every few megabytes, so one sync also covers empty files that are created ahead for TakeNew. A writer that must not
// wait asks Linkable first, which leaves that sync to SyncBehind.

// aheadFactor files are created ahead for each that was recently needed, and at most maxAhead.
const aheadFactor, maxAhead = 4, 64

// ahead is the files that were created ahead. Files.mu guards it.
type ahead struct {
	ready  []uint64 // not taken yet
	demand int      // files that were taken or that Linkable has refused, since the last Expire
}

// wanted returns how many files should be ready.
func (a *ahead) wanted() int { return min(aheadFactor*a.demand, maxAhead) }

// takeAheadLocked returns a file that was created ahead, if there is one.
func (f *Files) takeAheadLocked() (id uint64, ok bool) {
	a := &f.ahead
	a.demand++
	if len(a.ready) == 0 {
		return 0, false
	}
	id = a.ready[0]
	a.ready = a.ready[1:]
	return id, true
}

// isLinked reports whether a file's directory entry is durable.
func (f *Files) isLinked(id uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.linked[id]
}

// Linkable reports whether Link needs no sync for the given files, and for so many more from TakeNew or TakeLinked. If
// it does, or few files are left, SyncBehind provides for later calls.
func (f *Files) Linkable(ids []uint64, more int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	a := &f.ahead
	left := len(a.ready) - more
	linkable := left >= 0 && !slices.ContainsFunc(ids, func(id uint64) bool { return !f.linked[id] })
	if !linkable {
		a.demand += more
	}
	if !linkable || left < a.wanted()/2 {
		select {
		case f.linkWanted <- struct{}{}:
		default:
		}
	}
	return linkable
}

// syncDirAhead is syncDir, and first creates the files that should be ready.
func (f *Files) syncDirAhead() error {
	f.mu.Lock()
	first, count := f.next, max(f.ahead.wanted()-len(f.ahead.ready), 0)
	f.next += uint64(count)
	f.mu.Unlock()
	var created []uint64
	for id := first; id < first+uint64(count); id++ {
		file, err := f.disk.Open(f.name(id), disk.Create)
		if err != nil || file.Close() != nil {
			break // the write that needs a file reports the cause
		}
		created = append(created, id)
	}
	f.mu.Lock()
	for _, id := range created {
		f.created(id)
	}
	f.mu.Unlock()
	if err := f.syncDir(); err != nil {
		return err // Retain finds the files
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ahead.ready = append(f.ahead.ready, created...)
	return nil
}

// removeAheadLocked gives up the files that were created ahead.
func (f *Files) removeAheadLocked() {
	for _, id := range f.ahead.ready {
		f.remove(id)
	}
	f.ahead.ready = nil
}
