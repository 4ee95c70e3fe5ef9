package archive

import (
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/s2"
)

// endReader counts the bytes that were read, and records whether the reader ran out.
type endReader struct {
	from  io.Reader
	count int64
	ended bool
}

func (r *endReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	r.count += int64(n)
	r.ended = r.ended || n == 0 && errors.Is(err, io.EOF)
	return n, err
}

// frameReader decompresses S2 frames. Its errors tell truncation from damage, and say where the damage is.
type frameReader struct {
	input  *endReader
	frames *s2.Reader
}

func newFrameReader(from io.Reader) *frameReader {
	input := &endReader{from: from}
	return &frameReader{input, s2.NewReader(input)}
}

func (r *frameReader) Read(p []byte) (int, error) {
	n, err := r.frames.Read(p)
	switch err {
	case s2.ErrCorrupt, s2.ErrCRC, s2.ErrTooLarge, s2.ErrUnsupported:
		if r.input.ended {
			return n, fmt.Errorf("%w after %d bytes", ErrTruncated, r.input.count)
		}
		return n, fmt.Errorf("%w: damage before byte %d: %w", ErrMalformed, r.input.count, err)
	}
	return n, err
}
