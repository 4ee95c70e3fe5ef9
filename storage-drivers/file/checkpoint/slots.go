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

// names are the two files.
var names = [2]string{"checkpoint.1", "checkpoint.2"}

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	magic      = []byte("TRCHECK1")
)

// The layout of a file: magic, these, then the content.
const (
	atStore   = 8  // 16 bytes
	atSerial  = 24 // u64
	atLength  = 32 // u64
	atBody    = 40 // u32, CRC-32C of the content
	atHeadSum = 44 // u32, CRC-32C of what is before
	headSize  = 48
)

// Checkpoint is one as it was found.
type Checkpoint struct {
	Store   [16]byte
	Serial  uint64 // rises by one each time
	Content []byte
}

// ErrNone: there is no file of a checkpoint, as in a new directory.
var ErrNone = errors.New("no checkpoint")

// ErrDamaged: there is a file, and none that is whole.
var ErrDamaged = errors.New("no checkpoint is intact")

// Slots are the two files of a directory.
type Slots struct {
	disk   disk.Disk
	newest int     // the file with the newest checkpoint; there is none if it is -1
	sure   bool    // it is durable
	listed [2]bool // that the files exist is durable
}

// In is where the checkpoints of a directory are.
func In(d disk.Disk) *Slots { return &Slots{disk: d, newest: -1} }

// Read reads the newest checkpoint that is whole. With it comes what is wrong with the other one, which may be the
// remainder of a write that was not finished.
func (s *Slots) Read() (newest *Checkpoint, wrong []error, err error) {
	missing := 0
	s.newest = -1
	s.sure = false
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
	if !bytes.Equal(head[:len(magic)], magic) || binary.LittleEndian.Uint32(head[atHeadSum:]) != crc32.Checksum(head[:atHeadSum], castagnoli) {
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

// short is the error for a read that got less than it should.
func short(err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: it is cut off", ErrDamaged)
	}
	return err
}

// Write writes a checkpoint into both files, one after the other, and makes it durable. The newest one there is
// stays whole until the first is written.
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
		s.sure = true
	}
	return nil
}

// Secure makes the newest checkpoint durable, as it was read. If a sync of it had failed, it would be
// read from memory and yet be lost with the power, and the older one would count again. So nothing that the older one needs
// may be overwritten before.
func (s *Slots) Secure() error {
	if s.newest < 0 || s.sure {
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
		err = s.disk.SyncDir("") // the file may be new, or made when this had failed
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

// finish syncs a file whose checkpoint ends at an offset. What a longer one left behind it is overwritten, since it may
// hold erased records, and then cut off if it is much.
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
