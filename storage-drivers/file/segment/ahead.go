package segment

import "github.com/trellismq/trellis/storage-drivers/file/disk"

// Link syncs the directory for each new file, and all writers of the store wait for that. A Raft log takes a small file
// every few megabytes, so one sync also covers empty files that are created ahead for TakeNew.

// aheadFactor files are created ahead for each recent one but the first, and at most maxAhead.
const aheadFactor, maxAhead = 4, 64

// ahead is the files that were created ahead. Files.mu guards it.
type ahead struct {
	ready  []uint64        // not taken yet
	linked map[uint64]bool // taken, and not yet passed to Link
	demand int             // calls of TakeNew since the last Expire
}

// takeAheadLocked returns a file that was created ahead, if there is one.
func (f *Files) takeAheadLocked() (id uint64, ok bool) {
	a := &f.ahead
	a.demand++
	if len(a.ready) == 0 {
		return 0, false
	}
	id = a.ready[0]
	a.ready = a.ready[1:]
	if a.linked == nil {
		a.linked = make(map[uint64]bool)
	}
	a.linked[id] = true
	return id, true
}

// wasLinkedAhead reports, once, that a file's directory entry is durable already.
func (f *Files) wasLinkedAhead(id uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	linked := f.ahead.linked[id]
	delete(f.ahead.linked, id)
	return linked
}

// syncDirAhead is syncDir, and first creates files ahead if they have run out.
func (f *Files) syncDirAhead() error {
	f.mu.Lock()
	first, count := f.next, 0
	if a := &f.ahead; len(a.ready) == 0 && a.demand > 1 {
		count = min(aheadFactor*(a.demand-1), maxAhead)
		f.next += uint64(count)
	}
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
	f.dirDirty = f.dirDirty || len(created) > 0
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
