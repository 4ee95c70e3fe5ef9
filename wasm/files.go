package wasm

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
)

// What functions on files return when they fail.
const (
	fileFailed = uint64(0xffffffff)
	noFile     = uint64(math.MaxUint64) // of the 64-bit file_size: -1
	sizeFailed = uint64(math.MaxUint64 - 1)
)

// withFile does something with a file that is granted; nobody gets at another.
func withFile(i *instance, stack []uint64, flags int, do func(f *os.File) (uint64, error)) (uint64, error) {
	name := string(i.piece(stack[0], stack[1]))
	f, err := i.seat.files.OpenFile(name, flags, 0o600)
	if err != nil {
		return 0, err
	}
	result, err := do(f)
	return result, errors.Join(err, f.Close())
}

// finish returns a result to the guest, and tells the log why there is none.
func (i *instance) finish(stack []uint64, result uint64, err error) {
	if err != nil {
		i.seat.host.Log().Error("a file of the module", "error", err)
		result = fileFailed
	}
	stack[0] = result
}

// fileSize returns the length of a file, or -1 when it is not there.
func fileSize(i *instance, stack []uint64) {
	info, err := i.seat.files.Stat(string(i.piece(stack[0], stack[1])))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		stack[0] = noFile
	case err != nil:
		i.finish(stack, 0, err)
		stack[0] = sizeFailed
	default:
		stack[0] = uint64(info.Size())
	}
}

// fileRead reads from an offset on, and returns how many bytes there were.
func fileRead(i *instance, stack []uint64) {
	into := i.piece(stack[3], stack[4])
	n, err := withFile(i, stack, os.O_RDONLY, func(f *os.File) (uint64, error) {
		n, err := f.ReadAt(into, int64(stack[2]))
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return uint64(n), err
	})
	i.finish(stack, n, err)
}

// fileWrite writes at an offset. The file is made when it is not there.
func fileWrite(i *instance, stack []uint64) {
	from := i.piece(stack[3], stack[4])
	n, err := withFile(i, stack, os.O_WRONLY|os.O_CREATE, func(f *os.File) (uint64, error) {
		n, err := f.WriteAt(from, int64(stack[2]))
		return uint64(n), err
	})
	i.finish(stack, n, err)
}

// fileTruncate gives a file another length.
func fileTruncate(i *instance, stack []uint64) {
	n, err := withFile(i, stack, os.O_WRONLY|os.O_CREATE, func(f *os.File) (uint64, error) { return 0, f.Truncate(int64(stack[2])) })
	i.finish(stack, n, err)
}

// fileSync returns when all that was written survives a loss of power.
func fileSync(i *instance, stack []uint64) {
	n, err := withFile(i, stack, os.O_WRONLY, func(f *os.File) (uint64, error) { return 0, f.Sync() })
	i.finish(stack, n, err)
}

// fileRemove removes a file; one that is not there does not matter.
func fileRemove(i *instance, stack []uint64) {
	err := i.seat.files.Remove(string(i.piece(stack[0], stack[1])))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	i.finish(stack, 0, err)
}
