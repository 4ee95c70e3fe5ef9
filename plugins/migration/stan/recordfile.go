package stan

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
)

// A file begins with its version. A record is its size, the CRC-32 of its payload, and the payload. In a typed record,
// the highest byte of the size is the type. All numbers are little-endian.
const (
	fileVersion      = 1
	versionSize      = 4
	recordHeaderSize = 8
	typeShift        = 24
	readBufferSize   = 256 << 10
)

// DamageError says where a file of the old store cannot be read.
type DamageError struct {
	File   string
	Offset int64
	Err    error
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("%s, offset %d: %v", e.File, e.Offset, e.Err)
}
func (e *DamageError) Unwrap() error { return e.Err }

// errIncomplete reports a file that ends within a record.
var errIncomplete = fmt.Errorf(
	"%w: the last record is incomplete (-file_truncate_bad_eof imports the store without it)", io.ErrUnexpectedEOF)

// recordFile reads the records of one file, in the manner of a bufio.Scanner.
type recordFile struct {
	name    string
	typed   bool
	options *Options
	table   *crc32.Table
	file    fs.File // nil if it does not exist
	in      *bufio.Reader
	size    int64
	end     int64 // of the current record
	err     error

	offset  int64 // of the current record
	kind    byte
	payload []byte // valid until the next call of next
}

// openRecords opens a file of the store. One that is missing or empty has no records.
func (s *fileSource) openRecords(name string, typed bool, o *Options) *recordFile {
	f := &recordFile{
		name: filepath.Join(s.dir, filepath.FromSlash(name)), typed: typed, options: o,
		table: crc32.MakeTable(cmp.Or(o.CRCPolynomial, crc32.IEEE)),
	}
	file, err := s.files.Open(name)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			f.fail(err)
		}
		return f
	}
	f.file = file
	info, err := file.Stat()
	if err != nil {
		f.fail(err)
		return f
	}
	f.size = info.Size()
	f.in = bufio.NewReaderSize(file, int(min(f.size, readBufferSize)))
	if f.size > 0 && f.take(versionSize) {
		if version := binary.LittleEndian.Uint32(f.payload); version != fileVersion {
			f.fail(fmt.Errorf("unsupported file version: %d (supports [1..1])", version))
		}
	}
	return f
}

// fail ends the reading with an error about the current record.
func (f *recordFile) fail(err error) {
	if f.err == nil {
		f.err = &DamageError{File: f.name, Offset: f.offset, Err: err}
	}
}

// take reads n bytes into payload. It never allocates more than the file holds.
func (f *recordFile) take(n int64) bool {
	if n > f.size-f.end {
		if f.options.TruncateBadEOF {
			f.options.Log.Warn(fmt.Sprintf("%s, offset %d: skipping %d bytes of an incomplete record",
				f.name, f.offset, f.size-f.offset))
		} else {
			f.fail(errIncomplete)
		}
		f.end = f.size
		return false
	}
	f.payload = slices.Grow(f.payload[:0], int(n))[:n]
	if _, err := io.ReadFull(f.in, f.payload); err != nil {
		f.fail(err)
		return false
	}
	f.end += n
	return true
}

// next advances to the next record. It returns false at the end of the file and after an error.
func (f *recordFile) next() bool {
	if f.err != nil || f.end == f.size {
		return false
	}
	f.offset = f.end
	if head, _ := f.in.Peek(recordHeaderSize); allZero(head) {
		f.skipPadding()
		return false
	}
	if !f.take(recordHeaderSize) {
		return false
	}
	size, sum := binary.LittleEndian.Uint32(f.payload), binary.LittleEndian.Uint32(f.payload[4:])
	if f.typed {
		f.kind, size = byte(size>>typeShift), size&(1<<typeShift-1)
	}
	if size > largeRecord && !f.checkLarge(int64(size), sum) || !f.take(int64(size)) {
		return false
	}
	return f.checkCRC(crc32.Checksum(f.payload, f.table), sum)
}

// largeRecord is the size in bytes beyond which a record is checked before it is read into memory.
const largeRecord = 4 << 20

// checkLarge reports whether the next size bytes may be read. A damaged size could otherwise cost gigabytes.
func (f *recordFile) checkLarge(size int64, want uint32) bool {
	file, ok := f.file.(io.ReaderAt)
	if !ok || f.options.SkipCRC || size > f.size-f.end {
		return true
	}
	sum := crc32.New(f.table)
	if _, err := io.Copy(sum, io.NewSectionReader(file, f.end, size)); err != nil {
		f.fail(err)
		return false
	}
	return f.checkCRC(sum.Sum32(), want)
}

func (f *recordFile) checkCRC(got, want uint32) bool {
	if got != want && !f.options.SkipCRC {
		f.fail(fmt.Errorf("corrupted data, expected crc to be 0x%08x, got 0x%08x", want, got))
	}
	return f.err == nil
}

// skipPadding accepts the zeros that a crash can leave at the end of a file. Zeros that data follows are damage.
func (f *recordFile) skipPadding() {
	for f.end < f.size && f.take(min(f.size-f.end, readBufferSize)) {
		if !allZero(f.payload) {
			f.fail(errors.New("zeros in place of a record"))
			return
		}
	}
}

func allZero(b []byte) bool { return !slices.ContainsFunc(b, func(c byte) bool { return c != 0 }) }

// close returns the first error.
func (f *recordFile) close() error {
	if f.file != nil {
		_ = f.file.Close() // it was only read
	}
	return f.err
}
