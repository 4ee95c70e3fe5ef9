package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"path"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

// Store is the identity of a store, in each of its files.
type Store [16]byte

const suffix = ".journal"

// fillStep is how far a file that is used for the first time is filled with zeros ahead of the groups.
const fillStep = 1 << 20

var (
	fileMagic = []byte("TRJOURN1")
	zeros     [fillStep]byte
)

// The layout of a file's header, which takes the first page: magic, then these.
const (
	atStore   = 8  // 16 bytes
	atFile    = 24 // u64
	atRow     = 32 // u64, epoch of the row that entered the file last
	atEntry   = 40 // u64, number of its first group here; 0 if there was none yet
	atSize    = 48 // u64, bytes that the file had then
	atFileSum = 56 // u32, CRC-32C of what is before
	fileHead  = 60
)

// file is one file of the ring.
type file struct {
	disk.File
	id      uint64
	epoch   uint64 // as its header says
	entry   uint64
	durable int64 // bytes that the file has for certain
	written int64 // the file has been written up to here, once at least
	bad     error // a write or sync failed: it is not used again
}

func fileName(dir string, id uint64) string {
	return path.Join(dir, fmt.Sprintf("%016x%s", id, suffix))
}

// fileID reads an identity from a file's name.
func fileID(name string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	if !ok || len(digits) != 16 {
		return 0, false
	}
	id, err := strconv.ParseUint(digits, 16, 64)
	return id, err == nil
}

// createFile makes a file and sees that it is there after a loss of power.
func createFile(d disk.Disk, dir string, store Store, id uint64, size int64) (*file, error) {
	opened, err := d.Open(fileName(dir, id), disk.Create)
	if err != nil {
		return nil, err
	}
	f := &file{File: opened, id: id}
	if err := f.setUp(store, size); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	if err := d.SyncDir(dir); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (f *file) setUp(store Store, size int64) error {
	if err := f.putHead(store); err != nil {
		return err
	}
	if err := f.fill(Page, min(Page+fillStep, size)); err != nil {
		return err
	}
	return f.sync()
}

// sync makes durable what was written, and that the file is so long.
func (f *file) sync() error {
	if err := f.Sync(); err != nil {
		return err
	}
	f.durable = f.written
	return nil
}

// enter writes down, for the replay, which row goes on in the file, and how long the file is: an older copy is not taken
// for a file that has no group yet. The header is written even if it is right: a sync of it may have failed, and then it is
// read from memory and lost with the power.
func (f *file) enter(store Store, epoch, entry uint64) error {
	if err := f.sync(); err != nil {
		return err
	}
	f.epoch = epoch
	f.entry = entry
	if err := f.putHead(store); err != nil {
		return err
	}
	return f.sync()
}

func (f *file) putHead(store Store) error {
	page := make([]byte, Page)
	copy(page, fileMagic)
	copy(page[atStore:], store[:])
	binary.LittleEndian.PutUint64(page[atFile:], f.id)
	binary.LittleEndian.PutUint64(page[atRow:], f.epoch)
	binary.LittleEndian.PutUint64(page[atEntry:], f.entry)
	binary.LittleEndian.PutUint64(page[atSize:], uint64(f.durable))
	binary.LittleEndian.PutUint32(page[atFileSum:], crc32.Checksum(page[:atFileSum], castagnoli))
	_, err := f.WriteAt(page, 0)
	return err
}

// fill writes zeros where the file has not been written yet.
func (f *file) fill(from, to int64) error {
	for from < to {
		n := min(to-from, int64(len(zeros)))
		if _, err := f.WriteAt(zeros[:n], from); err != nil {
			return err
		}
		from += n
	}
	f.written = max(f.written, to)
	return nil
}

// openFile opens a file and sees that it is the one that it should be.
func openFile(d disk.Disk, dir string, store Store, id uint64, mode disk.Mode) (*file, error) {
	opened, err := d.Open(fileName(dir, id), mode)
	if err != nil {
		return nil, err
	}
	f := &file{File: opened, id: id}
	f.written, err = f.Size()
	if err == nil {
		err = f.identify(store)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// errIdentity: a file that is not what its name says.
var errIdentity = errors.New("not this journal's file")

func (f *file) identify(store Store) error {
	head := make([]byte, fileHead)
	if n, err := f.ReadAt(head, 0); n < len(head) {
		return fmt.Errorf("%w: its header cannot be read: %w", errIdentity, err)
	}
	switch {
	case !bytes.Equal(head[:len(fileMagic)], fileMagic):
		return fmt.Errorf("%w: it begins with %q", errIdentity, head[:len(fileMagic)])
	case binary.LittleEndian.Uint32(head[atFileSum:]) != crc32.Checksum(head[:atFileSum], castagnoli):
		return fmt.Errorf("%w: checksum of its header", errIdentity)
	case !bytes.Equal(head[atStore:atFile], store[:]):
		return fmt.Errorf("%w: it belongs to another store", errIdentity)
	case binary.LittleEndian.Uint64(head[atFile:]) != f.id:
		return fmt.Errorf("%w: it belongs under another file name", errIdentity)
	}
	f.epoch = binary.LittleEndian.Uint64(head[atRow:])
	f.entry = binary.LittleEndian.Uint64(head[atEntry:])
	f.durable = int64(min(binary.LittleEndian.Uint64(head[atSize:]), math.MaxInt64))
	return nil
}
