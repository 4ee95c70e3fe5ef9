package datafile

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"
)

// compression is a format that an input can have.
type compression struct {
	name       string
	signatures []string
	// newReader is nil for a format that another program must undo.
	newReader func(io.Reader) (io.Reader, error)
}

var compressions = []compression{
	{"gzip", []string{"\x1f\x8b"}, func(from io.Reader) (io.Reader, error) { return gzip.NewReader(from) }},
	{"zstd", []string{"\x28\xb5\x2f\xfd", "\x50\x2a\x4d\x18"}, newZstdReader}, // pzstd begins with a skippable frame
	{name: "xz", signatures: []string{"\xfd7zXZ\x00"}},
	{name: "bzip2", signatures: []string{"BZh"}},
	{name: "lz4", signatures: []string{"\x04\x22\x4d\x18"}},
	{name: "age", signatures: []string{"age-encryption.org/", "-----BEGIN AGE "}},
}

const longestSignature = len("age-encryption.org/")

// newZstdReader starts no goroutine, so the reader need not be closed.
func newZstdReader(from io.Reader) (io.Reader, error) {
	return zstd.NewReader(from, zstd.WithDecoderConcurrency(1))
}

// detect returns the compression of an input that begins with start, or nil.
func detect(start []byte) (*compression, error) {
	matches := func(signature string) bool { return bytes.HasPrefix(start, []byte(signature)) }
	for i, c := range compressions {
		switch {
		case !slices.ContainsFunc(c.signatures, matches):
		case c.newReader == nil:
			return nil, fmt.Errorf("it was written by %s: pipe it through `%[1]s -d`, and give --from -", c.name)
		default:
			return &compressions[i], nil
		}
	}
	return nil, nil
}

func (c *compression) decompress(from io.Reader) (io.Reader, error) {
	reader, err := c.newReader(from)
	if err != nil {
		return nil, c.explain(err)
	}
	return decompressor{c, reader}, nil
}

func (c *compression) explain(err error) error {
	if err == nil || errors.Is(err, io.EOF) {
		return err
	}
	if errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		return fmt.Errorf("decompressing it as zstd: %w: pipe it through `zstd -d --long=31`, and give --from -", err)
	}
	return fmt.Errorf("decompressing it as %s: %w", c.name, err)
}

// decompressor names the format in its errors.
type decompressor struct {
	format *compression
	from   io.Reader
}

func (d decompressor) Read(p []byte) (int, error) {
	n, err := d.from.Read(p)
	return n, d.format.explain(err)
}

// rewinder reads at any offset of a stream, which it opens again to go back.
type rewinder struct {
	open     func() (io.Reader, error)
	from     io.Reader
	position int64
}

// ReadAt implements io.ReaderAt.
func (r *rewinder) ReadAt(p []byte, offset int64) (n int, err error) {
	if r.from == nil || offset < r.position {
		r.position = 0
		r.from, err = r.open()
		if err != nil {
			return 0, err
		}
	}
	skipped, err := io.CopyN(io.Discard, r.from, offset-r.position)
	for n < len(p) && err == nil { // io.ReadFull would report the stream's end like a truncated one
		var read int
		read, err = r.from.Read(p[n:])
		n += read
	}
	r.position += skipped + int64(n)
	return n, err
}
