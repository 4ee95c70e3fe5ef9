package checkpoint

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

// names are the file names of the two slots.
var names = [2]string{"checkpoint.1", "checkpoint.2"}

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	magic      = []byte("TRCHECK1")
)

// The layout of a file: the magic, these fields, then the content.
const (
	atStore   = 8  // 16 bytes
	atSerial  = 24 // u64
	atLength  = 32 // u64
	atBody    = 40 // u32, CRC-32C of the content
	atHeadSum = 44 // u32, CRC-32C of the preceding bytes
	headSize  = 48
)

// Checkpoint is the content of a slot.
type Checkpoint struct {
	Store   [16]byte
	Serial  uint64 // increases by one with each checkpoint
	Content []byte
}

// ErrNone means that neither checkpoint file exists, as in a new directory.
var ErrNone = errors.New("no checkpoint")

// ErrDamaged means that a checkpoint file exists, but none is intact.
var ErrDamaged = errors.New("no checkpoint is intact")

// Slots are the two checkpoint files of a directory.
type Slots struct {
	disk    disk.Disk
	newest  int     // the slot with the newest checkpoint, or -1
	durable bool    // the newest checkpoint is known to be durable
	listed  [2]bool // the slot's directory entry is durable
}

// In returns the slots of a directory.
func In(d disk.Disk) *Slots { return &Slots{disk: d, newest: -1} }

// Read returns the newest intact checkpoint, and what is wrong with the other slot. That may only be the result of an
// interrupted write.
func (s *Slots) Read() (newest *Checkpoint, wrong []error, err error) {
	missing := 0
	s.newest = -1
	s.durable = false
	for i, name := range names {
		found, err := s.read(name)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			missing++
			wrong = append(wrong, fmt.Errorf("%s is gone", s.disk.Place(name)))
		case errors.Is(err, ErrDamaged):
			wrong = append(wrong, err)
		case err != nil:
			return nil, nil, err
		case newest == nil || found.Serial > newest.Serial:
			newest = found
			s.newest = i
		}
	}
	switch {
	case newest != nil:
		return newest, wrong, nil
	case missing == len(names):
		return nil, nil, ErrNone
	default:
		return nil, wrong, fmt.Errorf("%w: %w", ErrDamaged, errors.Join(wrong...))
	}
}

func (s *Slots) read(name string) (*Checkpoint, error) {
	file, err := s.disk.Open(name, disk.ReadOnly)
	if err != nil {
		return nil, err
	}
	found, err := parse(file)
	if err != nil {
		err = fmt.Errorf("%s: %w", s.disk.Place(name), err)
	}
	return found, errors.Join(err, file.Close())
}

func parse(file disk.File) (*Checkpoint, error) {
	var head [headSize]byte
	if n, err := file.ReadAt(head[:], 0); n < headSize {
		return nil, short(err)
	}
	if !bytes.Equal(head[:len(magic)], magic) ||
		binary.LittleEndian.Uint32(head[atHeadSum:]) != crc32.Checksum(head[:atHeadSum], castagnoli) {
		return nil, fmt.Errorf("%w: checksum of its header", ErrDamaged)
	}
	length := binary.LittleEndian.Uint64(head[atLength:])
	if size, err := file.Size(); err != nil {
		return nil, err
	} else if length > uint64(size)-headSize {
		return nil, fmt.Errorf("%w: it is cut off", ErrDamaged)
	}
	c := &Checkpoint{Serial: binary.LittleEndian.Uint64(head[atSerial:]), Content: make([]byte, length)}
	copy(c.Store[:], head[atStore:])
	if n, err := file.ReadAt(c.Content, headSize); n < len(c.Content) {
		return nil, short(err)
	}
	if crc32.Checksum(c.Content, castagnoli) != binary.LittleEndian.Uint32(head[atBody:]) {
		return nil, fmt.Errorf("%w: checksum", ErrDamaged)
	}
	return c, nil
}

// short returns the error for a short read.
func short(err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: it is cut off", ErrDamaged)
	}
	return err
}

// Write writes a checkpoint durably to both slots, one after the other. The newest existing checkpoint stays intact
// until the first copy is written.
func (s *Slots) Write(c *Checkpoint) error {
	if err := s.Secure(); err != nil {
		return err
	}
	order := [2]int{0, 1}
	if s.newest == 0 {
		order = [2]int{1, 0}
	}
	for _, i := range order {
		if err := s.write(i, c); err != nil {
			return err
		}
		s.newest = i
		s.durable = true
	}
	return nil
}

// Secure makes the newest checkpoint that Read found durable. After a failed sync it could be readable from the page
// cache and still be lost at a power loss, which would make the older one valid again. So nothing that the older one
// needs may be overwritten before this call.
func (s *Slots) Secure() error {
	if s.newest < 0 || s.durable {
		return nil
	}
	c, err := s.read(names[s.newest])
	if err != nil {
		return err
	}
	return s.write(s.newest, c)
}

func (c *Checkpoint) head() []byte {
	head := make([]byte, headSize)
	copy(head, magic)
	copy(head[atStore:], c.Store[:])
	binary.LittleEndian.PutUint64(head[atSerial:], c.Serial)
	binary.LittleEndian.PutUint64(head[atLength:], uint64(len(c.Content)))
	binary.LittleEndian.PutUint32(head[atBody:], crc32.Checksum(c.Content, castagnoli))
	binary.LittleEndian.PutUint32(head[atHeadSum:], crc32.Checksum(head[:atHeadSum], castagnoli))
	return head
}

func (s *Slots) write(i int, c *Checkpoint) error {
	file, err := s.disk.Open(names[i], disk.Create)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(c.Content, headSize)
	if err == nil {
		_, err = file.WriteAt(c.head(), 0)
	}
	if err == nil {
		err = finish(file, headSize+int64(len(c.Content)))
	}
	if err = errors.Join(err, file.Close()); err == nil && !s.listed[i] {
		err = s.disk.SyncDir("") // the file may be new, or left by an attempt in which this sync failed
	}
	if err != nil {
		return fmt.Errorf("writing %s: %w", s.disk.Place(names[i]), err)
	}
	s.listed[i] = true
	return nil
}

// slack is how many bytes a file may keep beyond one and a half times its checkpoint. With them, a checkpoint that
// grows a little can still be written on a full disk.
const slack = 64 << 10

// finish syncs a file whose checkpoint ends at the offset end. The remainder of a longer checkpoint is zeroed, since it
// may hold erased records, and then truncated if it is large.
func finish(file disk.File, end int64) error {
	size, err := file.Size()
	if err != nil {
		return err
	}
	zeros := make([]byte, min(max(size-end, 0), 1<<20))
	for at := end; at < size; at += int64(len(zeros)) {
		if _, err := file.WriteAt(zeros[:min(int64(len(zeros)), size-at)], at); err != nil {
			return err
		}
	}
	if err := file.Sync(); err != nil || size <= end+end/2+slack {
		return err
	}
	return file.Truncate(end + slack/2) // need not be durable
}
