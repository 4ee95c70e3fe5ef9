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
	"sync/atomic"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

// Store is the ID of a store. Each of its files records it.
type Store [16]byte

const suffix = ".journal"

// fillStep is how many bytes a new file is filled with zeros ahead of its groups.
const fillStep = 1 << 20

var (
	fileMagic = []byte("TRJOURN1")
	zeros     [fillStep]byte
)

// The layout of a file's header, which takes the first page: the magic, then these fields.
const (
	atStore      = 8  // 16 bytes
	atFile       = 24 // u64
	atChainEpoch = 32 // u64, epoch of the chain that last entered the file
	atEntry      = 40 // u64, number of that chain's first group in the file; 0 if there was none yet
	atSize       = 48 // u64, length of the file at that time
	atFileSum    = 56 // u32, CRC-32C of the preceding bytes
	fileHead     = 60
)

// file is one file of the ring.
type file struct {
	disk.File
	id      uint64
	epoch   uint64 // from the header, like entry
	entry   uint64
	durable atomic.Int64 // length that is known to be durable
	written int64        // current length
	bad     error        // a write or sync failed, so the file is not used again; guarded by Ring.mu
	tainted bool         // see Ring.Taint; guarded by Ring.mu while the file is in one of its lists
	lease   *lease       // of the chain that last entered the file; guarded by Ring.mu
}

func fileName(dir string, id uint64) string {
	return path.Join(dir, fmt.Sprintf("%016x%s", id, suffix))
}

// fileID parses the ID in a file name.
func fileID(name string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	if !ok || len(digits) != 16 {
		return 0, false
	}
	id, err := strconv.ParseUint(digits, 16, 64)
	return id, err == nil
}

// createFile creates a file and makes it durable, with its directory entry.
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

// sync makes the file's content and length durable.
func (f *file) sync() error {
	if err := f.Sync(); err != nil {
		return err
	}
	f.durable.Store(f.written)
	return nil
}

// enter records in the header which chain continues in the file, and the file's length, so that a replay does not take
// an older copy for a file without groups. It writes the header even if that is unchanged: after a failed sync it may
// be readable from the page cache, and still be lost at a power loss.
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
	binary.LittleEndian.PutUint64(page[atChainEpoch:], f.epoch)
	binary.LittleEndian.PutUint64(page[atEntry:], f.entry)
	binary.LittleEndian.PutUint64(page[atSize:], uint64(f.durable.Load()))
	binary.LittleEndian.PutUint32(page[atFileSum:], crc32.Checksum(page[:atFileSum], castagnoli))
	_, err := f.WriteAt(page, 0)
	return err
}

// fill writes zeros to a range that has not been written yet.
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

// grow extends the file without writing to it.
func (f *file) grow(to int64) error {
	if err := f.Truncate(to); err != nil {
		return err
	}
	f.written = to
	return nil
}

// shorten truncates a free file. No replay enters it, and enter makes the new length durable before the header records
// it.
func (f *file) shorten(to int64) error {
	if err := f.Truncate(to); err != nil {
		return err
	}
	f.written = to
	f.durable.Store(min(f.durable.Load(), to))
	return nil
}

// openFile opens a file and verifies its header.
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

// errIdentity means that a file's header does not match its name or its store.
var errIdentity = errors.New("not this journal's file")

var errNoHeader = fmt.Errorf("%w: its header is cut off", errIdentity)

func (f *file) identify(store Store) error {
	head := make([]byte, fileHead)
	n, err := readAt(f, head, 0)
	switch {
	case err != nil:
		return err
	case n < len(head):
		return errNoHeader
	case !bytes.Equal(head[:len(fileMagic)], fileMagic):
		return fmt.Errorf("%w: it begins with %q", errIdentity, head[:len(fileMagic)])
	case binary.LittleEndian.Uint32(head[atFileSum:]) != crc32.Checksum(head[:atFileSum], castagnoli):
		return fmt.Errorf("%w: checksum of its header", errIdentity)
	case !bytes.Equal(head[atStore:atFile], store[:]):
		return fmt.Errorf("%w: it belongs to another store", errIdentity)
	case binary.LittleEndian.Uint64(head[atFile:]) != f.id:
		return fmt.Errorf("%w: it belongs under another file name", errIdentity)
	}
	f.epoch = binary.LittleEndian.Uint64(head[atChainEpoch:])
	f.entry = binary.LittleEndian.Uint64(head[atEntry:])
	f.durable.Store(int64(min(binary.LittleEndian.Uint64(head[atSize:]), math.MaxInt64)))
	return nil
}
