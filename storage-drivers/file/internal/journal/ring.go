package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

// MaxFiles is how many files a ring has before its writer waits for one to be released.
const MaxFiles = 4

// Position is a point between two groups: where the next group goes, and the header fields that make it the successor.
type Position struct {
	File     uint64
	Offset   int64
	Epoch    uint64
	Number   uint64
	Entry    uint64 // number of the chain's first group in the file
	Previous uint32 // checksum of the previous header; 0 for the first group of an epoch
}

// Ring is the files of a journal, open for writing.
type Ring struct {
	disk  disk.Disk
	dir   string
	store Store

	next uint64 // ID of the next new file; owned by takeFree

	size    atomic.Int64 // bytes at which the ring switches to another file
	bytes   atomic.Int64 // total length of all files
	written atomic.Int64 // total bytes of the groups with batches written so far

	// Elsewhere, if set, makes durable the data that groups refer to but do not contain. It is the last step of each
	// sync, so its writes overlap with the journal's.
	Elsewhere func() error
	// Unhurried means that groups are acknowledged before they are synced. The writer then does not wait for the disk:
	// a file grows without a sync, the next one is prepared in the background, and the chain enters that without a
	// sync. The caller syncs with BeginSync.
	Unhurried bool

	durable   atomic.Uint64  // number of the last group that was synced
	hastening atomic.Bool    // a goroutine is starting a writeback
	working   sync.WaitGroup // the goroutines that the writer has started
	prepared  chan struct{}  // see Prepared

	// Owned by the writing goroutine.
	current        *file
	at             Position
	lease          *lease       // of current
	unsynced       bool         // a group was written since the last sync began
	left           []syncTarget // the files that the chain has left since then
	lastSync       *PendingSync
	successor      *successor // nil unless the next file is being prepared, or is ready
	rotationLead   int64      // of the last attempt to rotate out of current, or 0
	hastened       int64      // offset up to which the writeback of current was started
	onePageCommits int        // consecutive commits of one page, up to throughFrom
	marked         uint64     // at.Number when Mark last wrote a marker
	last           header     // of the last group
	lastOffset     int64      // of the last group
	headerBuf      []byte     // for Append

	mu       sync.Mutex
	released sync.Cond // signals a change of the fields below
	used     []*file   // in chain order; the last is current
	free     []*file
	begun    *file // where the chain began, if nothing has been released since
	failed   error // set by Fail: no file will be released
}

// Open opens the files of a journal for writing. It ignores files with an invalid header.
func Open(d disk.Disk, dir string, store Store, size int64) (*Ring, error) {
	r := &Ring{disk: d, dir: dir, store: store, next: 1, prepared: make(chan struct{}, 1)}
	r.size.Store(size)
	r.released.L = &r.mu
	entries, err := d.List(dir)
	if err != nil {
		return nil, fmt.Errorf("journal: %w", err)
	}
	for _, entry := range entries {
		id, ok := fileID(entry.Name)
		if !ok {
			continue
		}
		r.next = max(r.next, id+1)
		f, err := openFile(d, dir, store, id, disk.Existing)
		if errors.Is(err, errIdentity) {
			continue
		}
		if err != nil {
			return nil, errors.Join(r.wrap(id, err), r.Close())
		}
		r.free = append(r.free, f)
		r.bytes.Add(f.written)
	}
	if err := d.SyncDir(dir); err != nil {
		return nil, errors.Join(fmt.Errorf("journal: %w", err), r.Close())
	}
	return r, nil
}

func (r *Ring) wrap(id uint64, err error) error {
	return fmt.Errorf("journal file %s: %w", r.disk.Place(fileName(r.dir, id)), err)
}

// Begin starts a new chain of groups at the start of a file. The files that were in use, and the replayed ones, stay
// unchanged until the new position is in a checkpoint and Release is called with it, however often a chain begins
// meanwhile.
func (r *Ring) Begin(epoch, number uint64, replayed []uint64) (Position, error) {
	r.Quiesce()
	r.keep(replayed)
	f, err := r.takeFree(epoch, number, anyLength)
	if err != nil {
		return Position{}, err
	}
	r.enter(f, Position{Epoch: epoch, Number: number})
	r.durable.Store(number - 1)
	r.unsynced = false
	r.left = nil
	r.lastSync = nil
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed = nil
	r.begun = f
	return r.at, nil
}

// keep puts the replayed files into use, and frees the file of a chain that no checkpoint has recorded.
func (r *Ring) keep(replayed []uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	move := func(from, to *[]*file, those func(*file) bool) {
		for _, f := range *from {
			if those(f) {
				*to = append(*to, f)
			}
		}
		*from = slices.DeleteFunc(*from, those)
	}
	needed := func(f *file) bool { return slices.Contains(replayed, f.id) }
	move(&r.used, &r.free, func(f *file) bool { return f == r.begun && !needed(f) })
	move(&r.free, &r.used, needed)
}

// dropBad closes free files that have failed. They stay on disk, because their content may still be needed; the next
// Open checks whether they are usable.
func (r *Ring) dropBad() error {
	var err error
	r.free = slices.DeleteFunc(r.free, func(f *file) bool {
		if f.bad != nil {
			err = errors.Join(err, f.Close())
			r.bytes.Add(-f.written)
		}
		return f.bad != nil
	})
	return err
}

// anyLength is the length for takeFree that truncates no file.
const anyLength = math.MaxInt64

// takeFree takes a free file or creates one, for a chain that enters it with the given group. It truncates the file to
// length bytes. Calls must not overlap.
func (r *Ring) takeFree(epoch, number uint64, length int64) (*file, error) {
	f, err := r.popFree()
	if err == nil && f == nil {
		f, err = r.create()
	}
	if err != nil {
		return nil, err
	}
	if f.tainted {
		err = r.scrub(f)
	}
	if before := f.written; err == nil && before > length {
		err = f.shorten(length)
		r.bytes.Add(f.written - before)
	}
	if err == nil {
		err = f.enter(r.store, epoch, number)
	}
	if err != nil {
		r.putBack(f, err)
		return nil, r.wrap(f.id, err)
	}
	return f, nil
}

// popFree removes the first usable file from the free ones. It returns nil if there is none.
func (r *Ring) popFree() (*file, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.dropBad(); err != nil || len(r.free) == 0 {
		return nil, err
	}
	f := r.free[0]
	r.free = slices.Delete(r.free, 0, 1)
	return f, nil
}

// putBack frees a file that was taken and that nothing refers to. bad is its failure, if any.
func (r *Ring) putBack(f *file, bad error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f.bad = bad
	r.free = slices.Insert(r.free, 0, f)
	r.released.Broadcast()
}

// create adds a file to the directory.
func (r *Ring) create() (*file, error) {
	f, err := createFile(r.disk, r.dir, r.store, r.next, r.size.Load())
	if err != nil {
		_ = r.disk.Remove(fileName(r.dir, r.next)) // if this fails, the next attempt overwrites the partial file
		return nil, r.wrap(r.next, err)
	}
	r.next++
	r.bytes.Add(f.written)
	return f, nil
}

// enter makes a file the current one.
func (r *Ring) enter(f *file, at Position) {
	at.File = f.id
	at.Offset = Page
	at.Entry = at.Number
	r.current = f
	r.lease = newLease(f)
	r.at = at
	r.hastened = 0
	r.rotationLead = 0
	r.mu.Lock()
	defer r.mu.Unlock()
	f.lease = r.lease
	r.used = append(r.used, f)
}

// Position returns where the next group goes.
func (r *Ring) Position() Position { return r.at }

// Write writes a group without syncing it. The buffer has HeaderSize bytes of space, and then one frame for each of the
// batches, which are numbered from first. Write returns the buffer, which may have grown by the padding.
func (r *Ring) Write(group []byte, first uint64, batches int) ([]byte, error) {
	r.onePageCommits = 0
	group, err := r.write(group, first, batches)
	if err == nil {
		r.startWriteback()
	}
	return group, err
}

// Commit is Write followed by Sync, and faster for small groups.
func (r *Ring) Commit(group []byte, first uint64, batches int) ([]byte, error) {
	r.onePageCommits = min(r.onePageCommits+1, throughFrom)
	if len(group) > Page {
		r.onePageCommits = 0
	}
	group, err := r.write(group, first, batches)
	if err != nil {
		return group, err
	}
	return group, r.Sync()
}

// throughFrom is the number of consecutive one-page commits from which they bypass the page cache. Larger groups are
// faster through the cache, which keeps its memory in large units as long as no write bypasses it.
const throughFrom = 32

// writePages writes whole pages at the current position.
func (r *Ring) writePages(p []byte) (err error) {
	if r.onePageCommits == throughFrom {
		_, err = r.current.WriteThrough(p, r.at.Offset)
	} else {
		_, err = r.current.WriteAt(p, r.at.Offset)
	}
	return err
}

func (r *Ring) write(group []byte, first uint64, batches int) ([]byte, error) {
	length := len(group) - HeaderSize
	if err := r.makeRoom(padded(length)); err != nil {
		return group, err
	}
	r.written.Add(padded(length))
	return r.put(group, header{
		kind: kindFrames, first: first, length: uint32(length), batches: uint32(batches),
		bodySum: crc32.Checksum(group[HeaderSize:], castagnoli),
	})
}

// Frames returns the frames of a group that Write has written.
func Frames(group []byte) []byte {
	return group[HeaderSize:][:binary.LittleEndian.Uint32(group[atLength:])]
}

// put writes a group at the current position.
func (r *Ring) put(group []byte, h header) ([]byte, error) {
	end := r.at.Offset + padded(len(group)-HeaderSize)
	if before := r.current.written; end >= before {
		defer func() { r.bytes.Add(r.current.written - before) }()
	}
	if err := r.extend(end); err != nil {
		return group, r.fail(err)
	}
	h.epoch = r.at.Epoch
	h.number = r.at.Number
	h.previous = r.at.Previous
	h.durable = r.durable.Load()
	h.pages = uint32(r.current.durable.Load() / Page)
	sum := h.put(group)
	group = append(group, zeros[:end-r.at.Offset-int64(len(group))]...)
	if err := r.writePages(group); err != nil {
		return group, r.fail(err)
	}
	r.current.written = max(r.current.written, end)
	r.last = h
	r.lastOffset = r.at.Offset
	r.at.Offset = end
	r.at.Previous = sum
	r.at.Number++
	r.unsynced = true
	return group, nil
}

// extend fills the file with zeros after a group that would reach its end. The new length is durable before a group
// records it. The group thus begins within the old length, where a replay finds it even if the file is cut back to
// that. If syncs are rare, the zeros would not make them faster, and the file grows by a hole instead.
func (r *Ring) extend(end int64) error {
	to := min(end+fillStep, r.size.Load())
	if end < r.current.written || to <= end {
		return nil
	}
	if r.Unhurried {
		return r.current.grow(to)
	}
	if err := r.current.fill(end, to); err != nil {
		return err
	}
	return r.syncGroups()
}

// syncGroups makes all groups durable.
func (r *Ring) syncGroups() error {
	if err := r.current.sync(); err != nil {
		return err
	}
	if r.Elsewhere != nil {
		if err := r.Elsewhere(); err != nil {
			return err
		}
	}
	r.durable.Store(r.at.Number - 1)
	r.unsynced = false
	return nil
}

// Sync makes all written groups durable. It must not be called again after a failure.
func (r *Ring) Sync() error {
	if !r.Unsynced() {
		return nil
	}
	if r.Unhurried {
		return r.BeginSync(r.Elsewhere).Run()
	}
	if err := r.syncGroups(); err != nil {
		return r.fail(err)
	}
	return nil
}

// Mark writes a durability marker at the current position, which records that all earlier groups are durable. Otherwise
// only the next group would record that, and until then damage to the last group would look like an interrupted write.
// The marker itself need not be durable.
func (r *Ring) Mark() error {
	if r.Unsynced() || r.marked == r.at.Number || r.at.Offset == Page || r.at.Offset+Page > r.current.written {
		return nil
	}
	if err := r.writePages(marker(r.at, r.current.durable.Load())); err != nil {
		return r.fail(err)
	}
	r.marked = r.at.Number
	return nil
}

// marker returns the page which records that all groups before a position are durable, and length bytes of its file.
func marker(at Position, length int64) []byte {
	page := make([]byte, Page)
	h := header{
		kind: kindMark, epoch: at.Epoch, number: at.Number, durable: at.Number - 1, pages: uint32(length / Page),
	}
	h.put(page)
	return page
}

// Unsynced reports whether a group is not known to be durable.
func (r *Ring) Unsynced() bool { return r.durable.Load()+1 < r.at.Number }

// fail marks the current file as unusable.
func (r *Ring) fail(err error) error { return r.failFile(r.current, err) }

// failFile marks a file as unusable. It may be called from any goroutine.
func (r *Ring) failFile(f *file, err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	f.bad = err
	return r.wrap(f.id, err)
}

// Release frees the files before a position. It removes those that had failed, most often because the disk was full.
// It first waits for their syncs in progress.
func (r *Ring) Release(p Position) {
	for _, l := range r.leasesBefore(p) {
		l.end()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.begun = nil
	if i := slices.IndexFunc(r.used, func(f *file) bool { return f.id == p.File }); i > 0 {
		for _, f := range r.used[:i] {
			if f.bad == nil {
				r.free = append(r.free, f)
			} else {
				r.remove(f)
			}
		}
		r.used = slices.Delete(r.used, 0, i)
		r.released.Broadcast()
	}
}

// leasesBefore returns the leases of the files before a position.
func (r *Ring) leasesBefore(p Position) (leases []*lease) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range r.used {
		if f.id == p.File {
			return leases
		}
		if f.lease != nil { // a replayed file has none
			leases = append(leases, f.lease)
		}
	}
	return nil
}

// Fail makes a writer that waits for a file return err.
func (r *Ring) Fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed = err
	r.released.Broadcast()
}

// Turned returns the number of files that a replay may need.
func (r *Ring) Turned() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.used)
}

// Close closes the files.
func (r *Ring) Close() error {
	r.Quiesce()
	r.mu.Lock()
	defer r.mu.Unlock()
	var err error
	for _, f := range slices.Concat(r.used, r.free) {
		err = errors.Join(err, f.Close())
	}
	r.used = nil
	r.free = nil
	if errors.Is(err, fs.ErrClosed) {
		return fmt.Errorf("journal: closed twice: %w", err)
	}
	return err
}
