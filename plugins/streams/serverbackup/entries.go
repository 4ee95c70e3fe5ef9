package serverbackup

import (
	"archive/zip"
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
)

// This file splits a ZIP archive into its entries while it is read from start to end.

// The signatures of the records of a ZIP archive.
const (
	entrySignature      = "PK\x03\x04"
	descriptorSignature = "PK\x07\x08" // follows an entry, with its checksum and size
	directorySignature  = "PK\x01\x02"
	signatureSize       = 4
)

// The layout of those records, in bytes.
const (
	entryHeaderSize     = 30
	flagsOffset         = 6
	methodOffset        = 8
	nameLengthOffset    = 26
	extraLengthOffset   = 28
	hasDescriptorFlag   = 1 << 3
	descriptorSize      = 16
	largeDescriptorSize = 24 // from 4 GiB of content on
)

// The framing of the backup of one store; see package transfer. No chunk begins with a signature.
const (
	partHeaderSize  = len("trellis backup 1\n")
	chunkHeaderSize = 9
	chunkSizeOffset = 1
)

// extent is a range of bytes in a backup.
type extent struct{ offset, size int64 }

func (e extent) in(backup io.ReaderAt) *io.SectionReader {
	return io.NewSectionReader(backup, e.offset, e.size)
}

// splitter reads the entries of an archive in order.
type splitter struct {
	from     *bufio.Reader
	offset   int64
	entries  map[string]*entry
	skeleton skeleton
}

// entry reads the content of one entry.
type entry struct {
	extent
	name          string
	hasDescriptor bool
	checksum      uint32

	splitter *splitter
	isPart   bool
	ahead    int64 // bytes that are known to belong to the entry, and have not been read
	ended    bool
}

// next begins the next entry. It returns nil if the directory follows.
func (s *splitter) next() (*entry, error) {
	start, err := s.peek(signatureSize)
	if err != nil || string(start) != entrySignature {
		return nil, err
	}
	header, err := s.keep(entryHeaderSize)
	if err != nil {
		return nil, err
	}
	field := func(offset int) int { return int(binary.LittleEndian.Uint16(header[offset:])) }
	nameAndExtra, err := s.keep(field(nameLengthOffset) + field(extraLengthOffset))
	if err != nil {
		return nil, err
	}
	e := &entry{
		offset: s.offset, name: string(nameAndExtra[:field(nameLengthOffset)]),
		hasDescriptor: field(flagsOffset)&hasDescriptorFlag != 0, splitter: s,
	}
	_, e.isPart = partOf(e.name)
	switch {
	case field(methodOffset) != int(zip.Store):
		return nil, compressed(e.name)
	case s.entries[e.name] != nil:
		return nil, damaged(fmt.Errorf("it has the entry %.80q twice", e.name))
	}
	s.entries[e.name] = e
	return e, nil
}

func (s *splitter) peek(n int) ([]byte, error) {
	ahead, err := s.from.Peek(n)
	return ahead, cutShortAtEOF(err)
}

func cutShortAtEOF(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errCutShort
	}
	return err
}

// keep reads bytes that belong to no entry, and adds them to the skeleton.
func (s *splitter) keep(n int) ([]byte, error) {
	content := make([]byte, n)
	if _, err := io.ReadFull(s.from, content); err != nil {
		return nil, cutShortAtEOF(err)
	}
	offset := s.offset
	s.offset += int64(n)
	return content, s.skeleton.add(offset, content)
}

// Read implements io.Reader. It returns io.EOF only at the end of a complete entry.
func (e *entry) Read(p []byte) (int, error) {
	if e.ahead == 0 && !e.ended {
		var err error
		e.ahead, err = e.lookAhead()
		if err != nil {
			return 0, err
		}
		e.ended = e.ahead == 0
	}
	if e.ended {
		return 0, io.EOF
	}
	n, err := e.splitter.from.Read(p[:min(int64(len(p)), e.ahead)])
	e.ahead -= int64(n)
	e.size += int64(n)
	e.splitter.offset += int64(n)
	e.checksum = crc32.Update(e.checksum, crc32.IEEETable, p[:n])
	return n, cutShortAtEOF(err)
}

// lookAhead returns a number of bytes that certainly belong to the entry, or 0 at its end.
func (e *entry) lookAhead() (int64, error) {
	from := e.splitter.from
	ahead, err := e.splitter.peek(chunkHeaderSize) // even after the last entry, more than that follows
	switch {
	case err != nil || startsWithSignature(ahead):
		return 0, err
	case e.isPart && e.size == 0:
		return int64(partHeaderSize), nil
	case e.isPart:
		return chunkHeaderSize + int64(binary.LittleEndian.Uint32(ahead[chunkSizeOffset:])), nil
	}
	// The other entries are text, which has none of a signature's control characters.
	ahead, _ = from.Peek(from.Buffered()) // this cannot fail
	if next := bytes.IndexByte(ahead[1:], entrySignature[0]); next >= 0 {
		return int64(next + 1), nil
	}
	return int64(len(ahead)), nil
}

func startsWithSignature(ahead []byte) bool {
	start := string(ahead[:signatureSize])
	return start == descriptorSignature || start == entrySignature || start == directorySignature
}

// keep reads a small entry, and adds it to the skeleton.
func (e *entry) keep() ([]byte, error) {
	content, err := io.ReadAll(io.LimitReader(e, maxManifest))
	if err != nil {
		return nil, err
	}
	return content, e.splitter.skeleton.add(e.offset, content)
}

// finish passes over the rest of the entry.
func (e *entry) finish() error {
	_, err := io.Copy(io.Discard, e)
	switch {
	case err != nil || !e.hasDescriptor:
	case e.size >= math.MaxUint32:
		_, err = e.splitter.keep(largeDescriptorSize)
	default:
		_, err = e.splitter.keep(descriptorSize)
	}
	return err
}

// readDirectory reads the rest of the archive, and checks that it lists the entries as they were read.
func (s *splitter) readDirectory() (*directory, error) {
	rest, err := io.ReadAll(io.LimitReader(s.from, maxSkeleton))
	if err != nil {
		return nil, cutShortAtEOF(err)
	}
	if bytes.Contains(rest, []byte(formatLine)) {
		return nil, damaged(errors.New("another backup follows it"))
	}
	if err := s.skeleton.add(s.offset, rest); err != nil {
		return nil, err
	}
	d, err := readDirectory(&s.skeleton, s.offset+int64(len(rest)))
	if err != nil {
		return nil, err
	}
	for name, listed := range d.entries {
		offset, err := listed.DataOffset()
		where := extent{offset, int64(listed.CompressedSize64)}
		read := s.entries[name]
		if err != nil || read == nil || read.extent != where || read.checksum != listed.CRC32 {
			return nil, damaged(fmt.Errorf("its entry %.80q does not match its directory", name))
		}
	}
	if len(d.entries) != len(s.entries) {
		return nil, damaged(errors.New("its directory lacks an entry"))
	}
	return d, nil
}

// maxSkeleton is the size, in bytes, from which a skeleton is damaged.
const maxSkeleton = maxManifest

// skeleton is an archive without the content of its large entries, which reads as zeros.
type skeleton struct {
	pieces []piece
	size   int // of the pieces
}

type piece struct {
	offset  int64
	content []byte
}

func (s *skeleton) add(offset int64, content []byte) error {
	s.pieces = append(s.pieces, piece{offset, content})
	s.size += len(content)
	if s.size >= maxSkeleton || len(s.pieces) > maxPieces {
		return damaged(errors.New("too much of it belongs to no store"))
	}
	return nil
}

// maxPieces allows for some thousands of stores.
const maxPieces = 1 << 14

// ReadAt implements io.ReaderAt.
func (s *skeleton) ReadAt(p []byte, offset int64) (int, error) {
	clear(p)
	for _, kept := range s.pieces {
		switch distance := kept.offset - offset; {
		case distance >= 0 && distance < int64(len(p)):
			copy(p[distance:], kept.content)
		case distance < 0 && -distance < int64(len(kept.content)):
			copy(p, kept.content[-distance:])
		}
	}
	return len(p), nil
}
