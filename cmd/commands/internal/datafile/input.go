package datafile

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/commands/internal/terminal"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
)

// Standard is the name of standard input or output.
const Standard = "-"

// Title names an input in a message.
func Title(name string) string {
	if name == Standard {
		return "standard input"
	}
	return name
}

// Input is a file or a pipe, which may be compressed. Its methods return the decompressed content.
type Input struct {
	// Progress, if set, gets the position of [Input.Reader] and the size, in stored bytes. An unknown size is 0.
	Progress func(position, size int64)

	file        *io.SectionReader // nil for a pipe
	pipe        io.Reader
	spooled     *spooledPipe // set by Keep
	compression *compression // nil if there is none
	closers     []func()
}

// Open opens a file, or stdin if the name is [Standard]. It waits for the first bytes of a pipe.
func Open(ctx context.Context, name string, stdin io.Reader) (*Input, error) {
	in, from := new(Input), stdin
	if name != Standard {
		err := stopped.AsInvoker(func() error {
			file, err := os.Open(name)
			from = file
			in.closers = append(in.closers, func() { _ = file.Close() }) // it is only read
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	if err := in.open(ctx, from); err != nil {
		in.Close()
		return nil, fmt.Errorf("%s: %w", Title(name), err)
	}
	return in, nil
}

// Section returns an input for a part of a plain file.
func Section(part *io.SectionReader) *Input { return &Input{file: part} }

func (in *Input) open(ctx context.Context, from io.Reader) error {
	if terminal.Is(from) {
		return usage.Errorf("it is a terminal: pipe the data in, or name its file")
	}
	in.file = regularFile(from)
	if in.file != nil {
		from = io.NewSectionReader(in.file.Outer())
	} else {
		from = in.interruptible(ctx, from)
	}
	buffered := bufio.NewReader(from)
	start, err := buffered.Peek(longestSignature)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if in.file == nil {
		in.pipe = buffered
	}
	in.compression, err = detect(start)
	return err
}

// regularFile returns the unread part of a regular file, or nil for anything else.
func regularFile(from io.Reader) *io.SectionReader {
	file, isFile := from.(*os.File)
	if !isFile {
		return nil
	}
	info, statErr := file.Stat()
	position, seekErr := file.Seek(0, io.SeekCurrent)
	if cmp.Or(statErr, seekErr) != nil || !info.Mode().IsRegular() {
		return nil
	}
	return io.NewSectionReader(file, position, max(info.Size()-position, 0))
}

// interruptible returns a reader that fails once ctx has ended, even while it waits.
func (in *Input) interruptible(ctx context.Context, from io.Reader) io.Reader {
	reader, writer := io.Pipe()
	go func() {
		_, err := io.Copy(writer, from)
		_ = writer.CloseWithError(err) // never fails
	}()
	stop := context.AfterFunc(ctx, func() { _ = writer.CloseWithError(ctx.Err()) })
	in.closers = append(in.closers, func() {
		stop()
		_ = reader.Close() // never fails
	})
	return reader
}

// Close releases the input and its spool.
func (in *Input) Close() {
	for _, release := range in.closers {
		release()
	}
}

// IsPipe reports whether the input can be read only once, unless it is kept.
func (in *Input) IsPipe() bool { return in.pipe != nil }

// Plain returns the input if it is a file that is not compressed, and otherwise nil.
func (in *Input) Plain() *io.SectionReader {
	if in.compression != nil {
		return nil
	}
	return in.file
}

// Keep lets a pipe be read again. Call it before any read.
func (in *Input) Keep(place Place) error {
	if !in.IsPipe() {
		return nil
	}
	spool, err := NewSpool(place)
	if err != nil {
		return err
	}
	in.closers = append(in.closers, spool.Close)
	in.spooled = &spooledPipe{pipe: in.pipe, spool: spool}
	return nil
}

// stored returns the bytes as they are stored, from the start.
func (in *Input) stored() io.Reader {
	switch {
	case in.file != nil:
		return io.NewSectionReader(in.file.Outer())
	case in.spooled != nil:
		return io.NewSectionReader(in.spooled, 0, math.MaxInt64)
	}
	return in.pipe
}

// Reader returns the content from its start.
func (in *Input) Reader() (io.Reader, error) {
	from := in.stored()
	if in.Progress != nil {
		counted := &countingReader{from: from, report: in.Progress}
		if in.file != nil {
			counted.size = in.file.Size()
		}
		from = counted
	}
	if in.compression == nil {
		return from, nil
	}
	return in.compression.decompress(from)
}

// ReaderAt returns the content of a file, or of a pipe that is kept. If that is compressed, only reads in ascending
// order are fast. The result is not safe for concurrent use.
func (in *Input) ReaderAt() io.ReaderAt {
	switch {
	case in.compression != nil:
		return &rewinder{open: func() (io.Reader, error) { return in.compression.decompress(in.stored()) }}
	case in.file != nil:
		return in.file
	}
	return in.spooled
}

// countingReader reports its position after each read.
type countingReader struct {
	from           io.Reader
	position, size int64
	report         func(position, size int64)
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	r.position += int64(n)
	r.report(r.position, r.size)
	return n, err
}

// spooledPipe copies a pipe to a spool as far as it is read. So input that is no backup is refused before it takes
// space.
type spooledPipe struct {
	pipe   io.Reader
	spool  *Spool
	buffer [64 << 10]byte
	err    error // why the pipe has ended
}

// ReadAt implements io.ReaderAt.
func (s *spooledPipe) ReadAt(p []byte, offset int64) (int, error) {
	for s.err == nil && s.spool.Size() < offset+int64(len(p)) {
		n, readErr := s.pipe.Read(s.buffer[:])
		_, writeErr := s.spool.Write(s.buffer[:n])
		s.err = cmp.Or(writeErr, readErr)
	}
	n, err := s.spool.ReadAt(p, offset)
	if errors.Is(err, io.EOF) {
		err = s.err
	}
	return n, err
}
