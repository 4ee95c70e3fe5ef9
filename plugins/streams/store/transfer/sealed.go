package transfer

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/storage"
)

// sealedMagic is the first line of a sealed backup, which has the same framing as any other. Its first chunk is a
// sealHeader as JSON. The other chunks are the encrypted pieces of an ordinary backup.
const sealedMagic = "trellis backup 2\n"

const (
	keyChunk  kind = 'K'
	piece     kind = 'S'
	lastPiece kind = 'T'
)

// pieceSize is the most bytes of clear text in a piece.
const pieceSize = 256 << 10

// sealHeader is not encrypted. Its store and time only tell an operator which key to look for.
type sealHeader struct {
	Store   string    `json:"store"`
	Time    time.Time `json:"time"`
	Wrapped [][]byte  `json:"keys"`
}

// MissingKeyError means that none of the given keys opens a sealed backup.
type MissingKeyError struct {
	Store string
	Time  time.Time
}

func (e *MissingKeyError) Error() string {
	return fmt.Sprintf("it needs the key that store %.80q had at %s: give that key with --key-file FILE, "+
		"or as `previous` or `prev_key` in the file that -c names", e.Store, e.Time.Format(time.RFC3339))
}

// Seal says how a backup is encrypted.
type Seal struct {
	Store string
	// Master is nil for clear text.
	Master *seal.Master
	// Verifier, if set, is another key that opens the backup. It lets a command check what a server has sent.
	Verifier []byte
}

// Backup is [Backup] of a whole store, encrypted if the seal has a key.
func (s Seal) Backup(
	ctx context.Context, from storage.Reader, to io.Writer, progress func(Progress),
) (report *Report, err error) {
	err = s.write(to, func(clear io.Writer) error {
		report, err = Backup(ctx, from, nil, clear, progress)
		return err
	})
	return report, err
}

func (s Seal) write(to io.Writer, write func(io.Writer) error) error {
	if s.Master == nil {
		return write(to)
	}
	masters := [][]byte{s.Master.Key}
	if len(s.Verifier) > 0 {
		masters = append(masters, s.Verifier)
	}
	key, wrapped, err := seal.NewFileKey(s.Master.Cipher, masters...)
	if err != nil {
		return err
	}
	if _, err := io.WriteString(to, sealedMagic); err != nil {
		return err
	}
	w := &sealingWriter{out: chunkWriter{to: to}, key: key}
	w.out.content, _ = json.Marshal(sealHeader{s.Store, time.Now().UTC(), wrapped}) // it always encodes
	if err := w.out.flush(keyChunk); err != nil {
		return err
	}
	if err := write(w); err != nil {
		return err
	}
	return w.flush(lastPiece)
}

type sealingWriter struct {
	out    chunkWriter
	key    *seal.FileKey
	pieces uint64
}

// Write implements io.Writer.
func (w *sealingWriter) Write(p []byte) (written int, _ error) {
	for written < len(p) {
		n := min(len(p)-written, pieceSize-len(w.out.content))
		w.out.content = append(w.out.content, p[written:written+n]...)
		written += n
		if len(w.out.content) < pieceSize {
			break
		}
		if err := w.flush(piece); err != nil {
			return written, err
		}
	}
	return written, nil
}

func (w *sealingWriter) flush(k kind) error {
	w.out.content = w.key.Seal(w.out.content, w.pieces, k == lastPiece)
	w.pieces++
	return w.out.flush(k)
}

// Keys returns the master keys that may open a backup, and why it could not read further ones. It is called only for a
// sealed backup. A nil Keys has none.
type Keys func() ([][]byte, error)

// KeysOf returns fixed keys.
func KeysOf(keys ...[]byte) Keys { return func() ([][]byte, error) { return keys, nil } }

// Origin says whether a backup is sealed.
type Origin struct {
	IsSealed bool
	// SealedStore is the store whose key has sealed it.
	SealedStore string
}

// Unseal returns the clear text of the backup of a store. It fails with a [*MissingKeyError] if no key fits.
func Unseal(from io.Reader, keys Keys) (io.Reader, Origin, error) {
	buffered := bufio.NewReaderSize(from, readBufferSize)
	line, err := buffered.Peek(len(sealedMagic))
	if err != nil && !isTruncated(err) {
		return nil, Origin{}, err
	}
	if string(line) != sealedMagic {
		return buffered, Origin{}, nil
	}
	_, _ = buffered.Discard(len(sealedMagic)) // it is buffered
	r := &unsealingReader{in: chunkReader{from: buffered, next: int64(len(sealedMagic))}}
	if err := r.readKey(keys); err != nil {
		return nil, Origin{}, err
	}
	return r, Origin{true, r.store}, nil
}

type unsealingReader struct {
	in     chunkReader
	store  string
	key    *seal.FileKey
	pieces uint64
	clear  []byte // the unread rest of the current piece
	err    error  // what follows that
}

func (r *unsealingReader) readKey(keys Keys) error {
	if err := r.in.chunk(); err != nil {
		return err
	}
	var header sealHeader
	if r.in.kind != keyChunk || json.Unmarshal(r.in.content, &header) != nil {
		return r.in.damaged("it does not begin with its key")
	}
	missing := &MissingKeyError{header.Store, header.Time}
	if keys == nil {
		return missing
	}
	masters, unreadable := keys()
	key, err := seal.OpenFileKey(header.Wrapped, masters)
	switch {
	case err != nil && unreadable != nil:
		return fmt.Errorf("%w.\n%w", missing, unreadable)
	case err != nil:
		return missing
	}
	r.key = key
	r.store = header.Store
	return nil
}

// Read implements io.Reader.
func (r *unsealingReader) Read(p []byte) (int, error) {
	for len(r.clear) == 0 && r.err == nil {
		r.err = r.nextPiece()
	}
	if len(r.clear) == 0 {
		return 0, r.err
	}
	n := copy(p, r.clear)
	r.clear = r.clear[n:]
	return n, nil
}

// nextPiece returns io.EOF with the last piece.
func (r *unsealingReader) nextPiece() error {
	if err := r.in.chunk(); err != nil {
		return err
	}
	isLast := r.in.kind == lastPiece
	clear, err := r.key.Open(r.in.content, r.pieces, isLast)
	if err != nil || !isLast && r.in.kind != piece {
		return r.in.damaged("a sealed piece was altered")
	}
	r.clear = clear
	r.pieces++
	if !isLast {
		return nil
	}
	if err := r.in.expectEOF(); err != nil {
		return err
	}
	return io.EOF
}

// Unsealed returns the clear text of a backup in a file. The result can only seek to its start.
func Unsealed(file io.ReadSeeker, keys Keys) io.ReadSeeker { return &unsealed{file: file, keys: keys} }

type unsealed struct {
	file  io.ReadSeeker
	keys  Keys
	clear io.Reader // nil at the start
}

// Read implements io.Reader.
func (u *unsealed) Read(p []byte) (_ int, err error) {
	if u.clear == nil {
		u.clear, _, err = Unseal(u.file, u.keys)
		if err != nil {
			return 0, err
		}
	}
	return u.clear.Read(p)
}

// Seek implements io.Seeker.
func (u *unsealed) Seek(offset int64, whence int) (int64, error) {
	if offset != 0 || whence != io.SeekStart {
		return 0, fmt.Errorf("seeking in a backup: %w", errors.ErrUnsupported)
	}
	u.clear = nil
	return u.file.Seek(0, io.SeekStart)
}
