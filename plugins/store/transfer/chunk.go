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

// A backup is a magic line, then chunks: kind (1 byte), size of the content and its CRC-32C (4 bytes each,
// little-endian), content. For each log there is a chunk that begins it, chunks of records, and one that ends
// it with its digest; then come chunks of documents; the last chunk tells what there has been. Numbers are
// unsigned varints, byte strings are preceded by their length.
const magic = "trellis backup 1\n"

// kind says what is in a chunk.
type kind byte

const (
	beginLog    kind = 'L' // identity, label, first and last sequence
	someRecords kind = 'R' // sequence, time, subject, header, payload of each
	endLog      kind = 'E' // digest
	someDocs    kind = 'D' // key, value, revision of each
	endBackup   kind = 'Z' // digest of the documents, logs, records, documents
)

const (
	chunkHead    = 9
	chunkAim     = 1 << 20   // bytes after which a chunk is written
	largestChunk = 256 << 20 // bytes; a larger one is damage
)

// ErrDamagedBackup: a backup is cut short, or not what was written.
var ErrDamagedBackup = errors.New("the backup is damaged")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// chunkWriter writes chunks.
type chunkWriter struct {
	to      io.Writer
	content []byte // of the chunk that is being made
	head    [chunkHead]byte
}

func (w *chunkWriter) number(n uint64) { w.content = binary.AppendUvarint(w.content, n) }

func (w *chunkWriter) bytes(b []byte) {
	w.number(uint64(len(b)))
	w.content = append(w.content, b...)
}

// end writes the chunk.
func (w *chunkWriter) end(k kind) error {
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

// chunkReader reads chunks. What is read first stays in content until the next chunk.
type chunkReader struct {
	from    *bufio.Reader
	kind    kind
	content []byte
	offset  int64 // of the chunk
	next    int64
}

// newChunkReader reads the magic line.
func newChunkReader(from io.Reader) (*chunkReader, error) {
	r := &chunkReader{from: bufio.NewReaderSize(from, 1<<16), next: int64(len(magic))}
	line := make([]byte, len(magic))
	if n, err := io.ReadFull(r.from, line); n < len(line) && !cutShort(err) {
		return nil, err
	} else if string(line) != magic {
		return nil, fmt.Errorf("%w: it does not begin as one", ErrDamagedBackup)
	}
	return r, nil
}

// chunk reads the next chunk into fresh memory.
func (r *chunkReader) chunk() error {
	r.offset = r.next
	var head [chunkHead]byte
	if _, err := io.ReadFull(r.from, head[:]); err != nil {
		return r.unread(err)
	}
	r.kind = kind(head[0])
	size := binary.LittleEndian.Uint32(head[1:])
	if size > largestChunk {
		return r.damaged("a chunk of %d bytes", size)
	}
	content, err := io.ReadAll(io.LimitReader(r.from, int64(size)))
	if err == nil && len(content) < int(size) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return r.unread(err)
	}
	r.content = content
	r.next = r.offset + chunkHead + int64(size)
	if sum := crc32.Checksum(r.content, castagnoli); sum != binary.LittleEndian.Uint32(head[5:]) {
		return r.damaged("wrong checksum")
	}
	return nil
}

// end fails if there is anything behind the last chunk.
func (r *chunkReader) end() error {
	r.offset = r.next
	if _, err := r.from.ReadByte(); err == nil {
		return r.damaged("it goes on behind its end")
	} else if !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// unread says why there is no chunk: the backup ends, or cannot be read.
func (r *chunkReader) unread(err error) error {
	if cutShort(err) {
		return r.damaged("it is cut short")
	}
	return err
}

func cutShort(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }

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

// numbers reads some of them.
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

// strings reads some byte strings.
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
		err = r.damaged("a digest of %d bytes", len(b))
	}
	return d, err
}
