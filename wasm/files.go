package wasm

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
)

// The results of file functions that fail.
const (
	fileFailed = uint64(0xffffffff)
	noFile     = uint64(math.MaxUint64) // of the 64-bit file_size: -1
	sizeFailed = uint64(math.MaxUint64 - 1)
)

// withFile opens a granted file and calls do with it.
func withFile(i *instance, stack []uint64, flags int, do func(f *os.File) (uint64, error)) (uint64, error) {
	name := string(i.memoryAt(stack[0], stack[1]))
	f, err := i.hostState.files.OpenFile(name, flags, 0o600)
	if err != nil {
		return 0, err
	}
	result, err := do(f)
	return result, errors.Join(err, f.Close())
}

// finish returns a result to the guest, or logs err and returns fileFailed.
func (i *instance) finish(stack []uint64, result uint64, err error) {
	if err != nil {
		i.hostState.host.Log().Error("a file of the module", "error", err)
		result = fileFailed
	}
	stack[0] = result
}

// fileSize returns the length of a file, or -1 if it does not exist.
func fileSize(i *instance, stack []uint64) {
	info, err := i.hostState.files.Stat(string(i.memoryAt(stack[0], stack[1])))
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

// fileRead reads at an offset, and returns the number of bytes read.
func fileRead(i *instance, stack []uint64) {
	into := i.memoryAt(stack[3], stack[4])
	n, err := withFile(i, stack, os.O_RDONLY, func(f *os.File) (uint64, error) {
		n, err := f.ReadAt(into, int64(stack[2]))
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return uint64(n), err
	})
	i.finish(stack, n, err)
}

// fileWrite writes at an offset. It creates the file if necessary.
func fileWrite(i *instance, stack []uint64) {
	from := i.memoryAt(stack[3], stack[4])
	n, err := withFile(i, stack, os.O_WRONLY|os.O_CREATE, func(f *os.File) (uint64, error) {
		n, err := f.WriteAt(from, int64(stack[2]))
		return uint64(n), err
	})
	i.finish(stack, n, err)
}

// fileTruncate sets the length of a file.
func fileTruncate(i *instance, stack []uint64) {
	n, err := withFile(i, stack, os.O_WRONLY|os.O_CREATE,
		func(f *os.File) (uint64, error) { return 0, f.Truncate(int64(stack[2])) })
	i.finish(stack, n, err)
}

// fileSync flushes a file to stable storage.
func fileSync(i *instance, stack []uint64) {
	n, err := withFile(i, stack, os.O_WRONLY, func(f *os.File) (uint64, error) { return 0, f.Sync() })
	i.finish(stack, n, err)
}

// fileRemove removes a file. A missing file is not an error.
func fileRemove(i *instance, stack []uint64) {
	err := i.hostState.files.Remove(string(i.memoryAt(stack[0], stack[1])))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	i.finish(stack, 0, err)
}
