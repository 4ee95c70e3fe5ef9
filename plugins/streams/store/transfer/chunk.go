package transfer

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/trellismq/trellis/sdk/storage"
)

// magic is the first line of a backup. Chunks follow, each with its kind (1 byte), the size and the CRC-32C of its
// content (4 bytes each, little-endian), and the content. Each log has a begin chunk, chunks of records, and an end
// chunk with its digest. Chunks of documents come next, and the last chunk holds the totals. Numbers are unsigned
// varints, and byte strings are prefixed with their length.
const magic = "trellis backup 1\n"

// kind is the type of a chunk.
type kind byte

const (
	beginLog       kind = 'L' // log ID, label, first and last sequence
	recordsChunk   kind = 'R' // sequence, time, subject, header, payload of each
	endLog         kind = 'E' // digest
	documentsChunk kind = 'D' // key, value, revision of each
	endBackup      kind = 'Z' // digest of the documents; numbers of logs, records and documents
)

const (
	chunkHeaderSize = 9
	readBufferSize  = 1 << 16
	chunkTargetSize = 1 << 20   // bytes after which a chunk is written
	maxChunkSize    = 256 << 20 // bytes; a larger one is damage
)

// ErrDamagedBackup means that a backup is truncated or corrupt.
var ErrDamagedBackup = errors.New("the backup is damaged")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// chunkWriter writes chunks.
type chunkWriter struct {
	to      io.Writer
	content []byte // of the current chunk
	head    [chunkHeaderSize]byte
}

func (w *chunkWriter) number(n uint64) { w.content = binary.AppendUvarint(w.content, n) }

func (w *chunkWriter) bytes(b []byte) {
	w.number(uint64(len(b)))
	w.content = append(w.content, b...)
}

// flush writes the current chunk with the given kind.
func (w *chunkWriter) flush(k kind) error {
	w.head[0] = byte(k)
	binary.LittleEndian.PutUint32(w.head[1:], uint32(len(w.content)))
	binary.LittleEndian.PutUint32(w.head[5:], crc32.Checksum(w.content, castagnoli))
	_, err := w.to.Write(w.head[:])
	if err == nil {
		_, err = w.to.Write(w.content)
	}
	w.content = w.content[:0]
	return err
}

func (w *chunkWriter) record(r *storage.Record) {
	w.number(r.Seq)
	w.number(uint64(r.Time))
	w.bytes(r.Subject)
	w.bytes(r.Header)
	w.bytes(r.Payload)
}

// chunkReader reads chunks and decodes their fields.
type chunkReader struct {
	from    *bufio.Reader
	kind    kind
	content []byte // the undecoded rest of the current chunk
	offset  int64  // file offset of the current chunk
	next    int64  // file offset of the next chunk
}

// newChunkReader reads the magic line.
func newChunkReader(from io.Reader) (*chunkReader, error) {
	r := &chunkReader{from: bufio.NewReaderSize(from, readBufferSize), next: int64(len(magic))}
	line := make([]byte, len(magic))
	if n, err := io.ReadFull(r.from, line); n < len(line) && !isTruncated(err) {
		return nil, err
	} else if string(line) != magic {
		return nil, fmt.Errorf("%w: it has no backup header", ErrDamagedBackup)
	}
	return r, nil
}

// chunk reads the next chunk into a new buffer.
func (r *chunkReader) chunk() error {
	r.offset = r.next
	var head [chunkHeaderSize]byte
	if _, err := io.ReadFull(r.from, head[:]); err != nil {
		return r.readError(err)
	}
	r.kind = kind(head[0])
	size := binary.LittleEndian.Uint32(head[1:])
	if size > maxChunkSize {
		return r.damaged("a chunk of %d bytes exceeds the limit", size)
	}
	content, err := io.ReadAll(io.LimitReader(r.from, int64(size)))
	if err == nil && len(content) < int(size) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return r.readError(err)
	}
	r.content = content
	r.next = r.offset + chunkHeaderSize + int64(size)
	if sum := crc32.Checksum(r.content, castagnoli); sum != binary.LittleEndian.Uint32(head[5:]) {
		return r.damaged("wrong checksum")
	}
	return nil
}

// expectEOF fails if any data follows the last chunk.
func (r *chunkReader) expectEOF() error {
	r.offset = r.next
	if _, err := r.from.ReadByte(); err == nil {
		return r.damaged("data follows the last chunk")
	} else if !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// readError reports an early end of file as damage, and returns other errors unchanged.
func (r *chunkReader) readError(err error) error {
	if isTruncated(err) {
		return r.damaged("it is cut short")
	}
	return err
}

func isTruncated(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

func (r *chunkReader) damaged(why string, args ...any) error {
	return fmt.Errorf("%w: %s, at byte %d", ErrDamagedBackup, fmt.Sprintf(why, args...), r.offset)
}

func (r *chunkReader) number() (uint64, error) {
	n, size := binary.Uvarint(r.content)
	if size <= 0 {
		return 0, r.damaged("a chunk ends too early")
	}
	r.content = r.content[size:]
	return n, nil
}

func (r *chunkReader) bytes() ([]byte, error) {
	n, err := r.number()
	if err != nil {
		return nil, err
	}
	if n > uint64(len(r.content)) {
		return nil, r.damaged("a chunk ends too early")
	}
	b := r.content[:n:n]
	r.content = r.content[n:]
	return b, nil
}

// numbers reads several numbers.
func (r *chunkReader) numbers(into ...*uint64) error {
	for _, n := range into {
		var err error
		*n, err = r.number()
		if err != nil {
			return err
		}
	}
	return nil
}

// strings reads several byte strings.
func (r *chunkReader) strings(into ...*[]byte) error {
	for _, b := range into {
		var err error
		*b, err = r.bytes()
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *chunkReader) record() (out storage.Record, err error) {
	var time uint64
	err = r.numbers(&out.Seq, &time)
	if err == nil {
		err = r.strings(&out.Subject, &out.Header, &out.Payload)
	}
	out.Time = int64(time)
	return out, err
}

func (r *chunkReader) document() (out storage.Document, err error) {
	err = r.strings(&out.Key, &out.Value)
	if err == nil {
		err = r.numbers(&out.Revision)
	}
	return out, err
}

func (r *chunkReader) digest() (d Digest, err error) {
	b, err := r.bytes()
	if err == nil && copy(d[:], b) != len(d) {
		err = r.damaged("a digest has the wrong size of %d bytes", len(b))
	}
	return d, err
}
