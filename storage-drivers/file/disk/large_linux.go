package disk

import (
	"errors"
	"io"
	"io/fs"
	"slices"

	"golang.org/x/sys/unix"
)

// maxVector is the number of slices that one pwritev takes.
const maxVector = 1024

// WritePartsAt is WriteAt for the concatenation of parts, without a copy.
func (f *osFile) WritePartsAt(parts [][]byte, off int64) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var failure error
	err = raw.Control(func(fd uintptr) {
		failure = writeVector(func(parts [][]byte, off int64) (int, error) {
			return unix.Pwritev(int(fd), parts, off)
		}, parts, off)
	})
	if err = errors.Join(err, failure); err != nil {
		return &fs.PathError{Op: "write", Path: f.Name(), Err: err}
	}
	return nil
}

// writeVector calls write until it has taken all parts, none of which is empty. It does not modify parts.
func writeVector(write func([][]byte, int64) (int, error), parts [][]byte, off int64) error {
	for len(parts) > 0 {
		n, err := write(parts[:min(len(parts), maxVector)], off)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return err
		case n == 0:
			return io.ErrShortWrite
		}
		off += int64(n)
		for len(parts) > 0 && n >= len(parts[0]) {
			n -= len(parts[0])
			parts = parts[1:]
		}
		if n > 0 {
			parts = slices.Clone(parts)
			parts[0] = parts[0][n:]
		}
	}
	return nil
}

// Allocate reserves the blocks for n bytes that are written next, and leaves the file's length alone. It guarantees
// nothing; the write reports any failure. Only ext4 gains from it: that otherwise accounts for each page separately.
func (f *osFile) Allocate(off, n int64) {
	var system unix.Statfs_t
	if unix.Fstatfs(int(f.fd), &system) == nil && system.Type == unix.EXT4_SUPER_MAGIC {
		_ = unix.Fallocate(int(f.fd), unix.FALLOC_FL_KEEP_SIZE, off, n)
	}
}
