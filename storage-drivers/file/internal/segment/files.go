package segment

import (
	"cmp"
	"container/list"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/descriptors"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

const suffix = ".segment"

// Files manages the directory of segment files. It is safe for concurrent use.
type Files struct {
	// Paging may be set before the first segment is made.
	Paging Paging
	// EarlyWriteback may be set before the first write, if acknowledgements wait for the disk; see writebackBytes.
	EarlyWriteback bool

	disk disk.Disk
	dir  string
	max  int // the most idle files that stay open

	mu         sync.Mutex
	keep       int64 // the most bytes of spare files
	size       int64 // bytes of a full segment, which is what a spare counts for
	open       map[uint64]*File
	idle       list.List        // of *File: open and unused, most recently used first
	spares     []spare          // the newest last
	discard    map[uint64]bool  // to be removed instead of reused when they are recycled
	shortLived map[uint64]bool  // from TakeShortLived, also while they are spares
	removed    map[uint64]bool  // closed, and still to be unlinked
	sizes      map[uint64]int64 // length of each file
	bytes      int64            // their sum
	next       uint64
	ahead      ahead
	linked     map[uint64]bool // the files that exist; true if the directory entry is durable
	unlinked   []uint64        // those that the next sync of the directory links
	linkWanted chan struct{}   // wakes SyncBehind
	trial      []uint64        // taken since Try; nil outside of Try
	dirDirty   bool            // files were created since the directory was synced
	syncErr    error           // a sync failed, so it is unknown what is durable

	syncDue, writebackDue byteTrigger // wake SyncBehind

	syncing   sync.Mutex // held by Sync
	listing   sync.Mutex // held while the directory is synced
	unlinking sync.Mutex // held by unlink and Retain; taken before mu
}

// minIdleFiles is how many idle files may stay open although the process is short of descriptors.
const minIdleFiles = 8

// File is an open file.
type File struct {
	disk.File
	ID uint64

	files    *Files
	shared   *File // for a descriptor from UseByName: the file that is in use meanwhile
	users    int
	readOnly bool
	dirty    bool // written since the last sync
	retired  bool // to be released when its last user is done
	element  *list.Element
	// pending is the number of bytes that were written since its last writeback or sync began.
	pending int

	syncing sync.Mutex // guards failed
	failed  error
}

// syncOnce makes the file durable. The kernel reports a write error only once, but several callers may need it, so the
// error is kept until Lost is called.
func (file *File) syncOnce() error {
	file.syncing.Lock()
	defer file.syncing.Unlock()
	if file.failed == nil {
		file.failed = file.Sync()
	}
	return file.failed
}

// OpenFiles reads the directory. Every file counts as in use until Retain.
func OpenFiles(d disk.Disk, dir string, maxOpen int, keep, size int64) (*Files, error) {
	maxOpen = min(maxOpen, descriptors.Limit()/2) // the other half is for connections
	f := &Files{
		disk: d, dir: dir, max: maxOpen, keep: keep, size: size, next: 1,
		syncDue: newByteTrigger(syncBehindBytes), writebackDue: newByteTrigger(writebackBytes),
		open: make(map[uint64]*File), discard: make(map[uint64]bool), removed: make(map[uint64]bool),
		sizes: make(map[uint64]int64), linked: make(map[uint64]bool), linkWanted: make(chan struct{}, 1),
		shortLived: make(map[uint64]bool),
	}
	entries, err := d.List(dir)
	if err != nil {
		return nil, fmt.Errorf("segments: %w", err)
	}
	for _, entry := range entries {
		if id, ok := fileID(entry.Name); ok {
			f.next = max(f.next, id+1)
			f.sizes[id] = entry.Size
			f.bytes += entry.Size
			f.created(id) // a process that was killed may have created it
		}
	}
	return f, nil
}

func (f *Files) name(id uint64) string { return path.Join(f.dir, fmt.Sprintf("%016x%s", id, suffix)) }

func fileID(name string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	if !ok || len(digits) != 16 {
		return 0, false
	}
	id, err := strconv.ParseUint(digits, 16, 64)
	return id, err == nil
}

// Place returns the path of a file, for messages.
func (f *Files) Place(id uint64) string { return f.disk.Place(f.name(id)) }

// Use opens a file if necessary, and keeps it open until Done. With ReadOnly it works on a read-only disk.
func (f *Files) Use(id uint64, mode disk.Mode) (*File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	file := f.open[id]
	if file != nil && file.readOnly && mode != disk.ReadOnly && file.users == 0 {
		if err := f.close(file); err != nil {
			return nil, err
		}
		file = nil
	}
	if file == nil {
		f.makeRoom()
		var err error
		file, err = f.openFile(id, mode)
		if err != nil {
			return nil, err
		}
		f.open[id] = file
	}
	f.useLocked(file)
	return file, nil
}

// useLocked keeps an open file open until Done.
func (f *Files) useLocked(file *File) {
	if file.element != nil {
		f.idle.Remove(file.element)
		file.element = nil
	}
	file.users++
}

// makeRoom closes idle files until the process can spare a descriptor. The caller holds mu.
func (f *Files) makeRoom() {
	for f.idle.Len() > minIdleFiles && !descriptors.Available(1) {
		_ = f.close(f.idle.Back().Value.(*File)) // if its sync has failed, the next Sync does too
	}
}

func (f *Files) openFile(id uint64, mode disk.Mode) (*File, error) {
	if f.removed[id] {
		return nil, &fs.PathError{Op: "open", Path: f.Place(id), Err: fs.ErrNotExist}
	}
	wanted := mode
	if mode == disk.ReadOnly {
		mode = disk.Existing
	}
	opened, err := f.disk.Open(f.name(id), mode)
	if err == nil {
		if mode == disk.Create {
			f.created(id)
		}
		return &File{File: opened, ID: id, files: f}, nil
	}
	if wanted == disk.ReadOnly && !errors.Is(err, fs.ErrNotExist) {
		if opened, second := f.disk.Open(f.name(id), wanted); second == nil {
			return &File{File: opened, ID: id, files: f, readOnly: true}, nil
		}
	}
	return nil, err
}

// Done ends a Use. An error comes from syncing another file that had to be closed; the next Sync fails with it too.
func (f *Files) Done(file *File) error {
	if file.shared != nil {
		return errors.Join(file.Close(), f.Done(file.shared))
	}
	return f.done(file, f.idle.PushFront)
}

// DoneIfRecycled calls Done for those of the files that were recycled while in use, and returns the others.
func (f *Files) DoneIfRecycled(files []*File) ([]*File, error) {
	var recycled []*File
	f.mu.Lock()
	files = slices.DeleteFunc(files, func(file *File) bool {
		if file.retired {
			recycled = append(recycled, file)
		}
		return file.retired
	})
	f.mu.Unlock()
	var err error
	for _, file := range recycled {
		err = errors.Join(err, f.Done(file))
	}
	return files, err
}

// done implements Done. enqueue inserts the file into the idle list.
func (f *Files) done(file *File, enqueue func(any) *list.Element) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	file.users--
	if file.users > 0 {
		return nil
	}
	file.element = enqueue(file)
	if file.retired {
		f.release(file.ID)
	}
	var err error
	for f.idle.Len() > f.max {
		err = errors.Join(err, f.close(f.idle.Back().Value.(*File)))
	}
	return err
}

// close closes an unused file. It syncs a dirty file first, because a write error could be lost with the file's last
// descriptor.
func (f *Files) close(file *File) error {
	delete(f.open, file.ID)
	f.idle.Remove(file.element)
	var err error
	if file.dirty {
		if err = f.syncFile(file); err != nil {
			f.syncErr = err
		}
	}
	return errors.Join(err, file.Close())
}

// evictionWouldSync reports whether opening one more file closes one that has to be synced first. With more active
// logs than open files, syncing all of them together is much faster than one at each eviction, which also holds mu.
func (f *Files) evictionWouldSync() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.idle.Len() >= max(f.max, manyFiles) && f.idle.Back().Value.(*File).dirty
}

// SkipSync declares that Sync need not make what was written to these files so far durable, because no future
// checkpoint lists them.
func (f *Files) SkipSync(ids []uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, id := range ids {
		if file := f.open[id]; file != nil {
			file.dirty = false
		}
	}
}

// Lost returns, once, the sync errors because of which written data may not be durable.
func (f *Files) Lost() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	syncErr := f.syncErr
	f.syncErr = nil
	for _, file := range f.open {
		file.syncing.Lock()
		syncErr = errors.Join(syncErr, file.failed)
		file.failed = nil
		file.syncing.Unlock()
	}
	return syncErr
}

// Settle makes files that are in use durable, with their directory entries, and ends their use.
func (f *Files) Settle(files []*File) error {
	err := f.syncEach(files)
	if err == nil {
		err = f.syncDir()
	}
	for _, file := range files {
		err = errors.Join(err, f.done(file, f.idle.PushBack)) // closing it needs no sync, so it is evicted first
	}
	return err
}

// syncDir syncs the directory if a file was created.
func (f *Files) syncDir() error {
	f.listing.Lock()
	defer f.listing.Unlock()
	f.mu.Lock()
	dirDirty, unlinked := f.dirDirty, f.unlinked
	f.dirDirty = false
	f.unlinked = nil
	f.mu.Unlock()
	if !dirDirty {
		return nil
	}
	err := f.disk.SyncDir(f.dir)
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil { // the next call must try again
		f.dirDirty = true
		f.unlinked = append(f.unlinked, unlinked...)
		return fmt.Errorf("syncing %s: %w", f.disk.Place(f.dir), err)
	}
	for _, id := range unlinked {
		if _, exists := f.linked[id]; exists {
			f.linked[id] = true
		}
	}
	return nil
}

// created records that a file may be new to the directory. The caller holds mu.
func (f *Files) created(id uint64) {
	f.dirDirty = true
	if !f.linked[id] {
		f.linked[id] = false
		f.unlinked = append(f.unlinked, id)
	}
}

// Sync makes all written files durable, with their directory entries. After an error it is unknown what is durable, and
// Sync fails until Lost is called.
func (f *Files) Sync() error { return f.sync(true) }

// sync implements Sync. Unless all is set, it leaves out the files that may be freed before they have to be
// durable.
func (f *Files) sync(all bool) error {
	f.syncing.Lock()
	defer f.syncing.Unlock()
	f.mu.Lock()
	if err := f.syncErr; err != nil {
		f.mu.Unlock()
		return err
	}
	var dirty []*File
	for _, file := range f.open {
		if file.dirty && (all || !f.mayStayUnsyncedLocked(file.ID)) {
			dirty = append(dirty, file)
			file.dirty = false
			file.pending = 0
			f.useLocked(file)
		}
	}
	f.mu.Unlock()
	slices.SortFunc(dirty, func(a, b *File) int { return cmp.Compare(a.ID, b.ID) })
	err := f.Settle(dirty)
	if err != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.syncErr = err
	}
	return err
}

// syncers is the most files that are synced concurrently.
const syncers = 4

// manyFiles is the number of files that is worth one more syncer.
const manyFiles = 16

// syncEach syncs files, up to the first error.
func (f *Files) syncEach(dirty []*File) error {
	var next atomic.Int64
	var running sync.WaitGroup
	if len(dirty) >= manyFiles { // the syncs then share the file system's journal commits
		for _, file := range dirty {
			file.Hasten(0, f.Size(file.ID))
		}
	}
	errs := make([]error, min(syncers, 1+len(dirty)/manyFiles))
	for w := range errs {
		running.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(dirty)) && errs[w] == nil; i = next.Add(1) - 1 {
				errs[w] = f.syncFile(dirty[i])
			}
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

func (f *Files) syncFile(file *File) error {
	if err := file.syncOnce(); err != nil {
		return fmt.Errorf("syncing %s: %w", f.Place(file.ID), err)
	}
	return nil
}

// Close closes all files. None may be in use.
func (f *Files) Close() error {
	f.unlink()
	f.mu.Lock()
	defer f.mu.Unlock()
	var err error
	for _, file := range f.open {
		err = errors.Join(err, file.Close())
	}
	clear(f.open)
	f.idle.Init()
	return err
}
