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

	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

const suffix = ".segment"

// Files is the directory of the segment files. It is safe for concurrent use.
type Files struct {
	disk disk.Disk
	dir  string
	max  int // files open, beyond those in use

	mu      sync.Mutex
	keep    int64 // bytes of spares
	size    int64 // of a file that was used in full, for counting the above
	open    map[uint64]*File
	idle    list.List        // of *File: open and in use by nobody, those used last in front
	spares  []spare          // the newest last
	spent   map[uint64]bool  // to be removed rather than overwritten, when they are handed back
	removed map[uint64]bool  // closed, and still to be unlinked
	sizes   map[uint64]int64 // length of each file
	bytes   int64            // their sum
	next    uint64
	trial   []uint64      // taken since Try; nil unless that is going on
	fresh   bool          // files were made since the directory was synced
	lost    error         // of a sync: nobody knows what is durable since
	much    chan struct{} // told that much was written
	since   int           // bytes written since then

	syncing   sync.Mutex // held by Sync
	listing   sync.Mutex // held while the directory is synced
	unlinking sync.Mutex // held by unlink and Retain; taken before mu
}

// behindSize is how many bytes are written before SyncBehind has them synced.
const behindSize = 16 << 20

// File is an open file.
type File struct {
	disk.File
	ID uint64

	files    *Files
	users    int
	readOnly bool
	dirty    bool // written since the last sync
	retired  bool // free once nobody uses it
	element  *list.Element

	syncing sync.Mutex // guards failed
	failed  error
}

// settle makes durable what was written. The system tells only once of what it could not write, and more than one may have
// to know: the error stays until Lost is called.
func (file *File) settle() error {
	file.syncing.Lock()
	defer file.syncing.Unlock()
	if file.failed == nil {
		file.failed = file.Sync()
	}
	return file.failed
}

// OpenFiles reads the directory. Every file counts as in use until Retain.
func OpenFiles(d disk.Disk, dir string, maxOpen int, keep, size int64) (*Files, error) {
	f := &Files{
		disk: d, dir: dir, max: maxOpen, keep: keep, size: size, next: 1, much: make(chan struct{}, 1),
		open: make(map[uint64]*File), spent: make(map[uint64]bool), removed: make(map[uint64]bool),
		sizes: make(map[uint64]int64),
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

// Place says where a file is, for messages.
func (f *Files) Place(id uint64) string { return f.disk.Place(f.name(id)) }

// Use opens a file, if it is not open, for the time until Done. A file that is only to be read
// needs no disk that can be written.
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
		var err error
		file, err = f.openFile(id, mode)
		if err != nil {
			return nil, err
		}
		f.open[id] = file
	}
	if file.element != nil {
		f.idle.Remove(file.element)
		file.element = nil
	}
	file.users++
	return file, nil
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
		f.fresh = f.fresh || mode == disk.Create
		return &File{File: opened, ID: id, files: f}, nil
	}
	if wanted == disk.ReadOnly && !errors.Is(err, fs.ErrNotExist) {
		if opened, second := f.disk.Open(f.name(id), wanted); second == nil {
			return &File{File: opened, ID: id, files: f, readOnly: true}, nil
		}
	}
	return nil, err
}

// Done ends a Use. The error is one of syncing another file, which had to be closed; the next Sync fails for it too.
func (f *Files) Done(file *File) error { return f.done(file, f.idle.PushFront) }

// done is Done; enqueue gives the file its place among the idle ones.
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

// close closes a file that nobody uses. What was written to it is synced first: an error of
// the disk could get lost with the file's last descriptor.
func (f *Files) close(file *File) error {
	delete(f.open, file.ID)
	f.idle.Remove(file.element)
	var err error
	if file.dirty {
		if err = f.settle(file); err != nil {
			f.lost = err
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

// Wrote notes that so many bytes were written to a file, which must be synced.
func (f *Files) Wrote(file *File, bytes int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	file.dirty = true
	f.since += bytes
	if f.since >= behindSize {
		f.since = 0
		select {
		case f.much <- struct{}{}:
		default: // what was told is still to begin, and covers this
		}
	}
}

// SyncBehind syncs what was written whenever it has become much, until stop is closed or an error, which failed is told. So
// little is left for a Sync that somebody waits for, and the disk is never busy with it for long.
func (f *Files) SyncBehind(stop <-chan struct{}, failed func(error)) {
	for {
		select {
		case <-stop:
			return
		case <-f.much:
			if err := f.Sync(); err != nil {
				failed(err)
				return
			}
		}
	}
}

// Lost tells, once, why something that was written may not be durable.
func (f *Files) Lost() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	lost := f.lost
	f.lost = nil
	for _, file := range f.open {
		file.syncing.Lock()
		lost = errors.Join(lost, file.failed)
		file.failed = nil
		file.syncing.Unlock()
	}
	return lost
}

// Settle makes durable what was written to files that are in use, and that they exist, and ends their use.
func (f *Files) Settle(files []*File) error {
	err := f.syncEach(files)
	if err == nil {
		err = f.syncDir()
	}
	for _, file := range files {
		err = errors.Join(err, f.done(file, f.idle.PushBack)) // closing it needs no sync, so it goes first
	}
	return err
}

// syncDir makes durable that the files exist, if any was made.
func (f *Files) syncDir() error {
	f.listing.Lock()
	defer f.listing.Unlock()
	f.mu.Lock()
	fresh := f.fresh
	f.fresh = false
	f.mu.Unlock()
	if !fresh {
		return nil
	}
	err := f.disk.SyncDir(f.dir)
	if err != nil { // the next one has to see to it
		f.mu.Lock()
		f.fresh = true
		f.mu.Unlock()
		return fmt.Errorf("syncing %s: %w", f.disk.Place(f.dir), err)
	}
	return nil
}

// Sync makes durable what was written to the files, and that they exist. After an error nobody knows what is durable, and it fails
// until Lost was called.
func (f *Files) Sync() error {
	f.syncing.Lock()
	defer f.syncing.Unlock()
	f.mu.Lock()
	if err := f.lost; err != nil {
		f.mu.Unlock()
		return err
	}
	var dirty []*File
	for _, file := range f.open {
		if file.dirty {
			dirty = append(dirty, file)
			file.dirty = false
			file.users++
		}
	}
	for _, file := range dirty {
		if file.element != nil {
			f.idle.Remove(file.element)
			file.element = nil
		}
	}
	f.mu.Unlock()
	slices.SortFunc(dirty, func(a, b *File) int { return cmp.Compare(a.ID, b.ID) })
	err := f.Settle(dirty)
	if err != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.lost = err
	}
	return err
}

// syncers is how many files are synced at once, when there are many.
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
				errs[w] = f.settle(dirty[i])
			}
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

func (f *Files) settle(file *File) error {
	if err := file.settle(); err != nil {
		return fmt.Errorf("syncing %s: %w", f.Place(file.ID), err)
	}
	return nil
}

// Close closes all files. Nobody may use one.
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
