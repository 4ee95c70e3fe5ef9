package datafile

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/internal/base/diskspace"
	"github.com/trellismq/trellis/internal/base/machine"
	"github.com/trellismq/trellis/plugins/streams/headroom"
)

// Place describes the server beside whose data a spool may be kept.
type Place struct {
	Disks headroom.Disks
	// Running is set if the spool must leave the server its room.
	Running bool
}

// folders returns the folders for a spool, the best first. TMPDIR comes first if it is set. Otherwise a disk is better
// than memory, and more space is better than less.
func (p Place) folders() []string {
	all := []string{os.TempDir()}
	for _, d := range slices.Backward(p.Disks) {
		all = append(all, d.Folder())
	}
	unordered := all
	if os.Getenv("TMPDIR") != "" {
		unordered = all[1:]
	}
	slices.SortStableFunc(unordered, compareFolders)
	return all
}

func compareFolders(a, b string) int {
	const similar = 1 << 20 // two measurements of one disk differ a little
	_, freeA := diskspace.Of(a)
	_, freeB := diskspace.Of(b)
	switch inMemory := machine.InMemory(a); {
	case inMemory == machine.InMemory(b):
		return int((freeB - freeA) / similar)
	case inMemory:
		return 1
	}
	return -1
}

// Spool is an encrypted temporary file, which does not outlive the process. It is written at its end.
type Spool struct {
	file   *os.File
	folder string
	guard  *headroom.Guard
	key    cipher.Block
	size   int64
	buffer []byte
}

// NewSpool creates a spool in the best folder that can be written.
func NewSpool(place Place) (*Spool, error) {
	var secret [32]byte
	_, _ = rand.Read(secret[:])        // never fails
	key, _ := aes.NewCipher(secret[:]) // the length is valid
	s := &Spool{key: key, guard: new(headroom.Guard)}
	var failures []error
	for _, folder := range place.folders() {
		err := stopped.AsInvoker(func() error { return s.create(folder, place) })
		if err == nil {
			return s, nil
		}
		failures = append(failures, err)
	}
	return nil, fmt.Errorf("a temporary copy is needed: set TMPDIR to a folder that can be written.\n%w",
		errors.Join(failures...))
}

func (s *Spool) create(folder string, place Place) (err error) {
	s.folder = folder
	s.file, err = os.CreateTemp(folder, "trellis-spool-")
	if err != nil {
		return err
	}
	if place.Running {
		s.guard = place.Disks.Guard(s.file.Name())
	}
	_ = os.Remove(s.file.Name()) // fails where open files cannot be removed; Close then removes it
	return nil
}

// Close removes the spool.
func (s *Spool) Close() {
	// The contents no longer matter.
	_ = s.file.Close()
	_ = os.Remove(s.file.Name())
}

// Size returns the bytes that were written.
func (s *Spool) Size() int64 { return s.size }

// Write implements io.Writer.
func (s *Spool) Write(p []byte) (int, error) {
	s.buffer = append(s.buffer[:0], p...)
	s.crypt(s.buffer, s.size)
	err := s.guard.Admit(len(p))
	if err == nil {
		_, err = s.file.WriteAt(s.buffer, s.size)
	}
	if err != nil {
		return 0, fmt.Errorf("keeping a temporary copy in %s: %w. Set TMPDIR to a folder with more space, "+
			"or give --from a file that is neither compressed nor sealed", s.folder, err)
	}
	s.size += int64(len(p))
	return len(p), nil
}

// ReadAt implements io.ReaderAt.
func (s *Spool) ReadAt(p []byte, offset int64) (int, error) {
	n, err := io.NewSectionReader(s.file, 0, s.size).ReadAt(p, offset)
	s.crypt(p[:n], offset)
	return n, err
}

// crypt encrypts or decrypts the bytes at an offset, with AES in counter mode.
func (s *Spool) crypt(p []byte, offset int64) {
	var counter, skipped [aes.BlockSize]byte
	binary.BigEndian.PutUint64(counter[8:], uint64(offset/aes.BlockSize))
	stream := cipher.NewCTR(s.key, counter[:])
	before := skipped[:offset%aes.BlockSize]
	stream.XORKeyStream(before, before)
	stream.XORKeyStream(p, p)
}
