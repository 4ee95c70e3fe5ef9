package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// MaxSize is the largest file that [Read] accepts, in bytes.
const MaxSize = 16 << 20

// ErrTooLarge is the cause of the error for a file above the size limit.
var ErrTooLarge = errors.New("file is too large")

// Read returns the text of a file of up to [MaxSize] bytes, decoded by [Decode]. Errors are of type *fs.PathError.
func Read(path string) ([]byte, error) {
	raw, err := ReadRaw(path, MaxSize)
	if err != nil {
		return nil, err
	}
	text, err := Decode(raw)
	if err != nil {
		return nil, &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return text, nil
}

// ReadRaw is os.ReadFile with a limit in bytes. A regular file above the limit is refused without being read; a pipe or
// a device is read up to the limit.
func ReadRaw(path string, limit int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var size int64
	if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
		size = info.Size()
	}
	var content []byte
	switch {
	case size > limit:
	case size > 0:
		buffer := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
		_, err = buffer.ReadFrom(io.LimitReader(file, limit+1))
		content = buffer.Bytes()
	default:
		content, err = io.ReadAll(io.LimitReader(file, limit+1))
	}
	if err != nil {
		return nil, err
	}
	if max(size, int64(len(content))) > limit {
		err := fmt.Errorf("%w: the limit is %s", ErrTooLarge, inMiB(limit))
		return nil, &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return content, nil
}

func inMiB(bytes int64) string {
	if bytes%(1<<20) != 0 {
		return fmt.Sprintf("%d bytes", bytes)
	}
	return fmt.Sprintf("%d MiB", bytes>>20)
}
