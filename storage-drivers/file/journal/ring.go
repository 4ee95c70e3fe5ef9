package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

// MaxFiles is how many files a ring has before its writer waits for one to be released.
const MaxFiles = 4

// Position is a place between two groups: where the next one goes, and what it must be to
// be the next.
type Position struct {
	File     uint64
	Offset   int64
	Epoch    uint64
	Number   uint64
	Entry    uint64 // number of the row's first group in the file
	Previous uint32 // header sum of the group before; 0 for the first of an epoch
}

// Ring is the files of a journal, open for writing.
type Ring struct {
	disk  disk.Disk
	dir   string
	store Store

	size    atomic.Int64 // of a file
	bytes   atomic.Int64 // length of all files
	written atomic.Int64 // bytes of groups with batches, ever

	// Elsewhere makes durable what the groups tell of and do not have, if it is set. It belongs to each sync, and comes last: what it waits for may be on its
	// way meanwhile.
	Elsewhere func() error
	// Unhurried: groups count before they are synced. Then a file grows without a sync, too: that would hold up whoever writes, on some file systems until all that
	// was written to other files is on the disk.
	Unhurried bool

	// Of whoever writes.
	current  *file
	at       Position
	durable  uint64 // number of the last group that was synced
	unsynced bool
	singles  int    // groups of one page that were committed in a row, up to throughFrom
	marked   uint64 // the number of the next group when Mark wrote something last

	mu       sync.Mutex
	released sync.Cond // of what follows
	used     []*file   // in the order of the row; the last is current
	free     []*file
	begun    *file  // the row began here, and nothing has been released since
	next     uint64 // identity of the next file made
	failed   error  // waiting for a file is in vain
}

// Open opens the files of a journal for writing. Files that are not what they should be are
// left alone.
func Open(d disk.Disk, dir string, store Store, size int64) (*Ring, error) {
	r := &Ring{disk: d, dir: dir, store: store, next: 1}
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

// Begin starts a new row of groups at the beginning of a file. What was needed before, and the files that a replay has gone through, stay as they are
// until the position is written down and Release has been called with it, however often a row begins meanwhile.
func (r *Ring) Begin(epoch, number uint64, replayed []uint64) (Position, error) {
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
	f, err := r.takeFree(epoch, number)
	if err != nil {
		return Position{}, err
	}
	r.failed = nil
	r.begun = f
	r.enter(f, Position{Epoch: epoch, Number: number})
	r.durable = number - 1
	r.unsynced = false
	return r.at, nil
}

// dropBad forgets files that failed. They stay on disk, as what they hold may still be needed:
// the next Open finds whether they can be used again.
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

// takeFree takes a free file or makes one, for a row that enters it with that group.
func (r *Ring) takeFree(epoch, number uint64) (*file, error) {
	if err := r.dropBad(); err != nil {
		return nil, err
	}
	if len(r.free) == 0 {
		f, err := createFile(r.disk, r.dir, r.store, r.next, r.size.Load())
		if err != nil {
			_ = r.disk.Remove(fileName(r.dir, r.next)) // what was written of it; else the next attempt overwrites it
			return nil, r.wrap(r.next, err)
		}
		r.next++
		r.bytes.Add(f.written)
		r.free = append(r.free, f)
	}
	f := r.free[0]
	f.bad = f.enter(r.store, epoch, number)
	if f.bad != nil {
		return nil, r.wrap(f.id, f.bad)
	}
	r.free = slices.Delete(r.free, 0, 1)
	return f, nil
}

func (r *Ring) enter(f *file, at Position) {
	at.File = f.id
	at.Offset = Page
	at.Entry = at.Number
	r.current = f
	r.at = at
	r.used = append(r.used, f)
}

// Position is where the next group goes.
func (r *Ring) Position() Position { return r.at }

// Write writes a group: HeaderSize bytes of room, then frames, as many as batches says, the first of them with that number.
// It returns the buffer, which may have grown by the padding.
func (r *Ring) Write(group []byte, first uint64, batches int) ([]byte, error) {
	r.singles = 0
	group, err := r.write(group, first, batches)
	if err == nil {
		r.hasten(r.at.Offset - int64(len(group)))
	}
	return group, err
}

// hastenStep is how many bytes of groups that nobody syncs are given to the disk at a time.
const hastenStep = 2 << 20

// hasten has the disk begin with the steps that were completed from an offset on. All of a file is synced before the next one is written: left
// until then, that would hold up every publisher for as long as the disk takes for a whole file.
func (r *Ring) hasten(from int64) {
	if from, to := from-from%hastenStep, r.at.Offset-r.at.Offset%hastenStep; from < to {
		r.current.Hasten(from, to-from)
	}
}

// Commit is Write and Sync, in less time where groups are small.
func (r *Ring) Commit(group []byte, first uint64, batches int) ([]byte, error) {
	r.singles = min(r.singles+1, throughFrom)
	if len(group) > Page {
		r.singles = 0
	}
	group, err := r.write(group, first, batches)
	if err != nil {
		return group, err
	}
	return group, r.Sync()
}

// throughFrom is how many groups of a single page are committed in a row before they are written through to the disk. Larger ones are faster
// by way of the page cache, whose memory is in large pieces as long as nothing is written past it.
const throughFrom = 32

// writePages writes whole pages where the next group goes.
func (r *Ring) writePages(p []byte) (err error) {
	if r.singles == throughFrom {
		_, err = r.current.WriteThrough(p, r.at.Offset)
	} else {
		_, err = r.current.WriteAt(p, r.at.Offset)
	}
	return err
}

func (r *Ring) write(group []byte, first uint64, batches int) ([]byte, error) {
	length := len(group) - HeaderSize
	if r.at.Offset > Page && r.at.Offset+padded(length)+Page > r.size.Load() {
		if err := r.turn(); err != nil {
			return group, err
		}
	}
	r.written.Add(padded(length))
	return r.put(group, header{
		kind: kindFrames, first: first, length: uint32(length), batches: uint32(batches),
		bodySum: crc32.Checksum(group[HeaderSize:], castagnoli),
	})
}

// Frames are the frames of a group that Write has written.
func Frames(group []byte) []byte {
	return group[HeaderSize:][:binary.LittleEndian.Uint32(group[atLength:])]
}

// put writes a group where the last one ended.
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
	h.durable = r.durable
	h.pages = uint32(r.current.durable / Page)
	sum := h.put(group)
	group = append(group, zeros[:end-r.at.Offset-int64(len(group))]...)
	if err := r.writePages(group); err != nil {
		return group, r.fail(err)
	}
	r.current.written = max(r.current.written, end)
	r.at.Offset = end
	r.at.Previous = sum
	r.at.Number++
	r.unsynced = true
	return group, nil
}

// extend fills the file with zeros behind a group that is going to reach its end. That is durable before the group says
// so. The group thus begins within the old length, where a replay finds it even if the file is cut back to that.
func (r *Ring) extend(end int64) error {
	to := min(end+fillStep, r.size.Load())
	if end < r.current.written || to <= end {
		return nil
	}
	if err := r.current.fill(end, to); err != nil || r.Unhurried {
		return err
	}
	return r.settle()
}

// settle makes all groups durable.
func (r *Ring) settle() error {
	if err := r.current.sync(); err != nil {
		return err
	}
	if r.Elsewhere != nil {
		if err := r.Elsewhere(); err != nil {
			return err
		}
	}
	r.durable = r.at.Number - 1
	r.unsynced = false
	return nil
}

// Sync makes durable what was written. After it has failed it must not be called again.
func (r *Ring) Sync() error {
	if !r.unsynced {
		return nil
	}
	if err := r.settle(); err != nil {
		return r.fail(err)
	}
	return nil
}

// Mark writes down, where the next group goes, that all groups before are durable. Otherwise only that
// group would tell, and until there is one, the last group could not be told from one that never was whole. The mark itself
// need not be durable.
func (r *Ring) Mark() error {
	if r.unsynced || r.marked == r.at.Number || r.at.Offset == Page || r.at.Offset+Page > r.current.written {
		return nil
	}
	page := make([]byte, Page)
	h := header{kind: kindMark, epoch: r.at.Epoch, number: r.at.Number, durable: r.durable, pages: uint32(r.current.durable / Page)}
	h.put(page)
	if err := r.writePages(page); err != nil {
		return r.fail(err)
	}
	r.marked = r.at.Number
	return nil
}

// Unsynced tells whether something was written since the last Sync.
func (r *Ring) Unsynced() bool { return r.unsynced }

// fail notes that the current file cannot be trusted any more.
func (r *Ring) fail(err error) error {
	r.current.bad = err
	return r.wrap(r.current.id, err)
}

// turn goes on in another file. The row says so where it leaves the old one, and all
// of the old one is durable before the new one is written.
func (r *Ring) turn() error {
	f, err := r.await()
	if err != nil {
		return err
	}
	return r.turnTo(f)
}

// turnTo is turn to a file from takeFree.
func (r *Ring) turnTo(f *file) error {
	_, err := r.put(make([]byte, HeaderSize, Page), header{kind: kindTurn, first: f.id})
	if err == nil {
		err = r.Sync()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.used = append(r.used, f) // the turn may have got far enough for a replay to go there
		return err
	}
	r.enter(f, r.at)
	return nil
}

// await waits for a file that can be written.
func (r *Ring) await() (*file, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.free) == 0 && len(r.used) >= MaxFiles && r.failed == nil {
		r.released.Wait()
	}
	if r.failed != nil {
		return nil, r.failed
	}
	return r.takeFree(r.at.Epoch, r.at.Number+1) // the turn itself is a group of the old file
}

// Release says that nothing before a position is needed any more. Files that had failed are removed then: most often the disk was full.
func (r *Ring) Release(p Position) {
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

// Fail wakes a writer that waits for a file: there will be none.
func (r *Ring) Fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed = err
	r.released.Broadcast()
}

// Turned counts the files that hold something needed.
func (r *Ring) Turned() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.used)
}

// Close closes the files.
func (r *Ring) Close() error {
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
