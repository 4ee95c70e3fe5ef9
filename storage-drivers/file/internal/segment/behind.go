package segment

import "errors"

const (
	// syncBehindBytes is how many bytes are written before SyncBehind syncs them.
	syncBehindBytes = 16 << 20
	// writebackBytes is how many are written before it passes them to the disk. A sync that had to write all of
	// syncBehindBytes would hold up the journal's syncs, and so every acknowledgement, for 10 to 30 ms.
	writebackBytes = 256 << 10
	// minWriteback is the least that is worth a writeback of one file. Its last page is written again later.
	minWriteback = 64 << 10
)

// byteTrigger fires each time that a number of bytes has been added.
type byteTrigger struct {
	step, added int
	fired       chan struct{}
}

func newByteTrigger(step int) byteTrigger {
	return byteTrigger{step: step, fired: make(chan struct{}, 1)}
}

func (t *byteTrigger) add(bytes int) {
	t.added += bytes
	if t.added < t.step {
		return
	}
	t.added = 0
	select {
	case t.fired <- struct{}{}:
	default: // the work that is already requested covers these bytes
	}
}

// Wrote records that bytes were written to a file, which must therefore be synced.
func (f *Files) Wrote(file *File, bytes int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	file.dirty = true
	file.pending += bytes
	f.syncDue.add(bytes)
	if f.EarlyWriteback {
		f.writebackDue.add(bytes)
	}
}

// SyncBehind syncs the files whenever enough has been written, until stop is closed or a sync fails. It passes the
// error to failed. This leaves little for a Sync that a caller waits for, and never keeps the disk busy for long.
// It also serves the requests of Linkable.
func (f *Files) SyncBehind(stop <-chan struct{}, failed func(error)) {
	for {
		var err error
		select {
		case <-stop:
			return
		case <-f.syncDue.fired:
			err = f.sync(false)
		case <-f.writebackDue.fired:
			err = f.startWriteback()
		case <-f.linkWanted:
			err = f.syncDirAhead()
		}
		if err != nil {
			failed(err)
			return
		}
	}
}

// startWriteback passes the new bytes to the disk, except those that sync(false) would leave out.
func (f *Files) startWriteback() (err error) {
	var files []*File
	f.mu.Lock()
	for _, file := range f.open {
		if file.dirty && file.pending >= minWriteback && !f.mayStayUnsyncedLocked(file.ID) {
			file.pending = 0
			f.useLocked(file)
			files = append(files, file)
		}
	}
	f.mu.Unlock()
	for _, file := range files {
		file.Hasten(0, f.Size(file.ID))
		err = errors.Join(err, f.Done(file))
	}
	return err
}
