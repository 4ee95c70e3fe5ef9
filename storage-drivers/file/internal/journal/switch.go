package journal

// The header of a file must be durable before a file switch names it, and it records the number of the first group in
// the file. To prepare a file in the background, an Unhurried ring therefore chooses that number in advance. It
// switches when the chain reaches the number. If the current file is full earlier, groups without batches use up the
// numbers in between.

const (
	// leadPart is the ratio of a file's size to the most that groups without batches may take of it.
	leadPart = 32
	// firstRotationLead is how many groups can be written while the file for a rotation is prepared. The lead doubles
	// each time that it was too short.
	firstRotationLead = 16
)

// successor is the next file of the chain.
type successor struct {
	entry uint64        // number of its first group
	short bool          // it is for a rotation, so it is no longer than a new file
	done  chan struct{} // closed when the fields below are set
	file  *file         // nil if none was available, or after an error
	err   error
}

func (s *successor) ready() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// missed reports whether the chain has passed the group that had to be the file switch.
func (s *successor) missed(at Position) bool { return at.Number >= s.entry }

// maxLead returns the most groups that may lie between the preparation of a file and the switch to it.
func (r *Ring) maxLead() int64 { return max(r.size.Load()/Page/leadPart, 2) }

// prepare begins to prepare the file to which the chain switches after lead more groups.
func (r *Ring) prepare(lead int64, short bool) {
	next := &successor{entry: r.at.Number + uint64(lead) + 1, short: short, done: make(chan struct{})}
	r.successor = next
	epoch, length := r.at.Epoch, int64(anyLength)
	if short {
		length = Page + fillStep
	}
	r.working.Go(func() {
		next.file, next.err = r.tryFree(epoch, next.entry, length)
		close(next.done)
		if short {
			select {
			case r.prepared <- struct{}{}:
			default:
			}
		}
	})
}

// prepareIfDue prepares the next file once the current one is half full, and the groups that are expected to fill it
// are few enough. end is where the next group ends.
func (r *Ring) prepareIfDue(end int64) {
	size := r.size.Load()
	if r.successor != nil || end < size/2 {
		return
	}
	meanGroup := (end - Page) / int64(r.at.Number-r.at.Entry+1)
	expected := max(size-end, 0)/meanGroup + 1
	if expected <= r.maxLead() {
		r.prepare(expected, false)
	}
}

// dropSuccessor waits for the file that is being prepared, if any, and frees it.
func (r *Ring) dropSuccessor() {
	next := r.successor
	if next == nil {
		return
	}
	r.successor = nil
	<-next.done
	if next.file != nil {
		r.putBack(next.file, nil)
	}
}

// Quiesce waits for the goroutines that the writer has started, and frees a file that they have prepared.
func (r *Ring) Quiesce() {
	r.dropSuccessor()
	r.working.Wait()
}

// fits reports whether a group may end at an offset. It must leave a page for each group up to the file switch, and in
// an Unhurried ring one for the marker after that.
func (r *Ring) fits(end int64) bool {
	pages := int64(1)
	if next := r.successor; next != nil {
		pages = max(int64(next.entry-r.at.Number)-1, 1)
	}
	if r.Unhurried {
		pages++
	}
	return end+pages*Page <= r.size.Load()
}

// makeRoom switches to another file if that is due before a group of the given size. It waits only if the current file
// is full and the next one is not ready.
func (r *Ring) makeRoom(bytes int64) error {
	full := r.at.Offset > Page && !r.fits(r.at.Offset+bytes)
	f, err := r.takeSuccessor(full)
	if err == nil && f == nil && full {
		f, err = r.await()
	}
	if err == nil && f != nil {
		err = r.switchTo(f)
	}
	if err == nil && r.Unhurried {
		r.prepareIfDue(r.at.Offset + bytes)
	}
	return err
}

// takeSuccessor returns the prepared file if the chain has to enter it now, or else nil.
func (r *Ring) takeSuccessor(full bool) (*file, error) {
	next := r.successor
	if next == nil || !full && !next.ready() {
		return nil, nil
	}
	<-next.done
	switch {
	case next.err != nil && !next.short:
		r.dropSuccessor()
		return nil, next.err
	case next.missed(r.at), next.file == nil && (full || !next.short): // Rotate must learn that there is no file
		r.dropSuccessor()
		return nil, nil
	case full, !next.short && r.at.Number+1 == next.entry:
		r.successor = nil
		return next.file, nil
	}
	return nil, nil
}

// switchTo continues the chain in a file from takeFree. The last group of the old file names the new one. Unless the
// ring is Unhurried, the old file is durable before the new one is written.
func (r *Ring) switchTo(f *file) error {
	if err := r.leaveFor(f); err != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.used = append(r.used, f) // enough of the group may be on disk for a replay to enter the file
		return err
	}
	r.enter(f, r.at)
	return nil
}

// leaveFor ends the current file.
func (r *Ring) leaveFor(f *file) error {
	for r.at.Number+1 < f.entry {
		if err := r.putEmpty(header{kind: kindFrames}); err != nil {
			return err
		}
	}
	if err := r.putEmpty(header{kind: kindSwitch, first: f.id}); err != nil {
		return err
	}
	if !r.Unhurried {
		return r.Sync()
	}
	if missing := r.at.Offset + Page - r.current.written; missing > 0 { // for the marker
		if err := r.current.grow(r.at.Offset + Page); err != nil {
			return r.fail(err)
		}
		r.bytes.Add(missing)
	}
	r.left = append(r.left, r.target())
	return nil
}

// putEmpty writes a group without a body.
func (r *Ring) putEmpty(h header) error {
	_, err := r.put(make([]byte, HeaderSize, Page), h)
	return err
}

// exhausted reports whether a file must be released before the chain can enter another. The caller holds mu.
func (r *Ring) exhausted() bool { return len(r.free) == 0 && len(r.used) >= MaxFiles }

// await waits for a free file.
func (r *Ring) await() (*file, error) {
	r.mu.Lock()
	for r.exhausted() && r.failed == nil {
		r.released.Wait()
	}
	failed := r.failed
	r.mu.Unlock()
	if failed != nil {
		return nil, failed
	}
	return r.takeFree(r.at.Epoch, r.at.Number+1, anyLength) // the file switch itself is a group of the old file
}

// tryFree is takeFree if that needs no file to be released. Otherwise it returns nil.
func (r *Ring) tryFree(epoch, number uint64, length int64) (*file, error) {
	r.mu.Lock()
	unavailable := r.failed != nil || r.exhausted()
	r.mu.Unlock()
	if unavailable {
		return nil, nil
	}
	return r.takeFree(epoch, number, length)
}
