package faulty

import (
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"path"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

// Disk is a [disk.Disk] in memory.
type Disk struct {
	mu        sync.Mutex
	tree      *tree
	locks     map[string]bool
	recording bool
	base      *tree       // the state when recording began
	history   []Operation // the operations since then
	faults    []*Fault
	limit     int // in pages; negative for none
	readOnly  bool
	triggered bool // a fault has failed an operation since the last Heal
}

var _ disk.Disk = (*Disk)(nil)

// New returns an empty disk.
func New() *Disk { return newDisk(newTree()) }

func newDisk(t *tree) *Disk {
	return &Disk{tree: t, locks: map[string]bool{}, limit: -1}
}

// Record begins to log operations. The current content counts as durable in the [Playback].
func (d *Disk) Record() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.base = d.tree.after(LoseNothing())
	d.history = nil
	d.recording = true
}

// Recorded returns the number of logged operations.
func (d *Disk) Recorded() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.history)
}

// History returns the logged operations.
func (d *Disk) History() []Operation {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.history)
}

// Playback returns a replay of the operations logged so far. Several may be in use at once.
func (d *Disk) Playback() *Playback {
	d.mu.Lock()
	defer d.mu.Unlock()
	return &Playback{tree: d.base.after(LoseNothing()), rest: slices.Clip(d.history)}
}

// Crash returns a disk that a power loss now could leave. The receiver is unchanged.
func (d *Disk) Crash(loss Loss) *Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	return newDisk(d.tree.after(loss))
}

// Digest returns a checksum of the disk's content. Within one process, equal disks have equal digests.
func (d *Disk) Digest() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.tree.digest()
}

// do checks an operation against the faults and limits, and applies as much of it as they allow. It returns the bytes
// written, also with an error. The caller holds mu.
func (d *Disk) do(op Operation) (int, error) {
	err := d.fault(&op)
	switch {
	case err == nil:
	case op.Kind == Sync:
		op.lost = true
	case op.Kind == Write && len(op.data) > 0: // a partial write
	default:
		return 0, failed(op, err)
	}
	d.tree.apply(&op)
	if d.recording {
		d.history = append(d.history, op)
	}
	if err != nil {
		err = failed(op, err)
	}
	return len(op.data), err
}

func failed(op Operation, err error) error {
	return &fs.PathError{Op: op.Kind.String(), Path: place(op.Name), Err: err}
}

// parent finds the directory that contains a name.
func (d *Disk) parent(name string) (int, error) {
	id, ok := d.tree.find(path.Dir(path.Clean(name)))
	if !ok || !d.tree.nodes[id].isDir() {
		return 0, fs.ErrNotExist
	}
	return id, nil
}

// Open implements [disk.Disk].
func (d *Disk) Open(name string, mode disk.Mode) (disk.File, error) {
	yield()
	defer yield()
	d.mu.Lock()
	defer d.mu.Unlock()
	id, ok := d.tree.find(name)
	if !ok && mode == disk.Create {
		if err := d.inside(Operation{Kind: Create, Name: name}); err != nil {
			return nil, err
		}
		id, ok = d.tree.find(name)
	}
	op := Operation{Kind: Open, Name: name}
	err := d.fault(&op)
	switch {
	case !ok:
		err = fs.ErrNotExist
	case d.tree.nodes[id].isDir():
		err = fs.ErrInvalid
	case err == nil && d.readOnly && mode != disk.ReadOnly:
		err = errReadOnly
		d.triggered = true
	}
	if err != nil {
		return nil, failed(op, err)
	}
	n := d.tree.nodes[id]
	n.open++
	return &file{disk: d, id: id, node: n, name: name, readOnly: mode == disk.ReadOnly}, nil
}

// inside applies an operation to the directory that contains its name.
func (d *Disk) inside(op Operation) error {
	var err error
	op.node, err = d.parent(op.Name)
	if err != nil {
		return failed(op, err)
	}
	_, err = d.do(op)
	return err
}

// Remove implements [disk.Disk].
func (d *Disk) Remove(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	op := Operation{Kind: Remove, Name: name}
	id, err := d.movable(name)
	if err != nil {
		return failed(op, err)
	}
	if n := d.tree.nodes[id]; n.isDir() && len(n.names) > 0 {
		return failed(op, fmt.Errorf("%w: directory is not empty", fs.ErrInvalid))
	}
	return d.inside(op)
}

// movable finds a file or directory that is not open.
func (d *Disk) movable(name string) (int, error) {
	id, ok := d.tree.find(name)
	switch {
	case !ok:
		return 0, fs.ErrNotExist
	case d.tree.nodes[id].open > 0:
		return 0, fmt.Errorf("%w: file is open", fs.ErrPermission)
	}
	return id, nil
}

// Rename implements [disk.Disk].
func (d *Disk) Rename(from, to string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	op := Operation{Kind: Rename, Name: from, To: to}
	_, err := d.movable(from)
	if err == nil {
		op.into, err = d.parent(to)
	}
	if _, ok := d.tree.find(to); err == nil && ok {
		_, err = d.movable(to)
	}
	if err != nil {
		return failed(op, err)
	}
	return d.inside(op)
}

// List implements [disk.Disk].
func (d *Disk) List(dir string) ([]disk.Entry, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	op := Operation{Kind: List, Name: dir}
	id, ok := d.tree.find(dir)
	if !ok || !d.tree.nodes[id].isDir() {
		return nil, failed(op, fs.ErrNotExist)
	}
	if err := d.fault(&op); err != nil {
		return nil, failed(op, err)
	}
	var entries []disk.Entry
	for name, child := range d.tree.nodes[id].names {
		entry := disk.Entry{Name: name, Dir: true}
		if n := d.tree.nodes[child]; !n.isDir() {
			entry = disk.Entry{Name: name, Size: n.now.size}
		}
		entries = append(entries, entry)
	}
	slices.SortFunc(entries, func(a, b disk.Entry) int { return strings.Compare(a.Name, b.Name) })
	return entries, nil
}

// MakeDir implements [disk.Disk].
func (d *Disk) MakeDir(dir string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	op := Operation{Kind: MakeDir, Name: dir}
	if id, ok := d.tree.find(dir); ok {
		if d.tree.nodes[id].isDir() {
			return nil
		}
		return failed(op, fs.ErrExist)
	}
	return d.inside(op)
}

// SyncDir implements [disk.Disk].
func (d *Disk) SyncDir(dir string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	op := Operation{Kind: SyncDir, Name: dir}
	id, ok := d.tree.find(dir)
	if !ok || !d.tree.nodes[id].isDir() {
		return failed(op, fs.ErrNotExist)
	}
	op.node = id
	_, err := d.do(op)
	return err
}

// Lock implements [disk.Disk].
func (d *Disk) Lock(name string) (unlock func() error, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	name = path.Clean(name)
	if d.locks[name] {
		return nil, &fs.PathError{Op: "lock", Path: place(name), Err: disk.ErrLocked}
	}
	d.locks[name] = true
	return func() error {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.locks, name)
		return nil
	}, nil
}

// Place implements [disk.Disk].
func (d *Disk) Place(name string) string { return place(name) }

func place(name string) string { return "memory:" + name }

// yield lets other goroutines run, at random: on a real disk an operation takes time, and much can happen meanwhile.
func yield() {
	if rand.IntN(2) == 0 {
		return
	}
	for range rand.IntN(40) {
		runtime.Gosched()
	}
}

// file is an open file.
type file struct {
	disk     *Disk
	id       int
	node     *node
	name     string
	readOnly bool
	closed   bool // guarded by disk.mu
}

// usable returns why an operation is not allowed on the file, or nil.
func (f *file) usable(op *Operation) error {
	switch {
	case f.closed:
		return failed(*op, fs.ErrClosed)
	case f.readOnly && op.Kind != Read && op.Kind != Sync:
		return failed(*op, fs.ErrPermission)
	}
	return nil
}

func (f *file) ReadAt(p []byte, off int64) (int, error) {
	yield()
	defer yield()
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	op := Operation{Kind: Read, Name: f.name, Offset: off, Size: int64(len(p))}
	if err := f.usable(&op); err != nil {
		return 0, err
	}
	if err := f.disk.fault(&op); err != nil {
		return 0, failed(op, err)
	}
	n := f.node.now.read(p, off)
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (f *file) WriteAt(p []byte, off int64) (int, error) {
	yield()
	defer yield()
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	op := Operation{Kind: Write, Name: f.name, Offset: off, Size: int64(len(p)), node: f.id, data: slices.Clone(p)}
	if err := f.usable(&op); err != nil || len(p) == 0 {
		return 0, err
	}
	return f.disk.do(op)
}

func (f *file) Size() (int64, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	return f.node.now.size, nil
}

func (f *file) Truncate(size int64) error {
	return f.do(Operation{Kind: Truncate, Size: size})
}

// WriteThrough implements [disk.File]. Until it is synced, it may be lost like any write.
func (f *file) WriteThrough(p []byte, off int64) (int, error) { return f.WriteAt(p, off) }

// Hasten implements [disk.File]. It does nothing, since any unsynced data may survive on this disk anyway.
func (*file) Hasten(_, _ int64) {}

func (f *file) Sync() error {
	return f.do(Operation{Kind: Sync})
}

func (f *file) do(op Operation) error {
	yield()
	defer yield()
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	op.Name = f.name
	op.node = f.id
	if err := f.usable(&op); err != nil {
		return err
	}
	_, err := f.disk.do(op)
	return err
}

func (f *file) Close() error {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if f.closed {
		return fs.ErrClosed
	}
	f.closed = true
	f.node.open--
	return nil
}
