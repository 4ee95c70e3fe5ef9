package natsstore

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
)

// Limits of the files that are read whole, in bytes. A larger file is damaged.
const (
	maxKeySize   = 4 << 10  // keys and checksums
	maxPeersSize = 1 << 20  // the servers of a cluster
	maxStateSize = 64 << 20 // configurations, and the states of consumers and sources
)

var errIndexChecksum = errors.New("its checksum does not match")

// readOptional returns the content of a file, and whether it exists. The error is a *Damage if it exceeds the limit.
func readOptional(path string, limit int64) (content []byte, found bool, err error) {
	f, size, err := openOptional(path)
	if f == nil {
		return nil, false, err
	}
	defer f.Close()
	if size > limit {
		return nil, true, damaged(path, 0, "%d bytes exceed the limit of %d for such a file", size, limit)
	}
	content = make([]byte, size)
	_, err = io.ReadFull(f, content)
	return content, true, err
}

// openOptional returns a file and its size, or nil if it does not exist or there is an error.
func openOptional(path string) (*os.File, int64, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, nil
	} else if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, info.Size(), nil
}

// readIndex is readOptional for index.db, which grows with the stream's subjects and so has no limit. It reads the file
// into memory only if its checksum matches, and otherwise returns errIndexChecksum.
func readIndex(path, stream string) (content []byte, found bool, err error) {
	f, size, err := openOptional(path)
	if f == nil {
		return nil, false, err
	}
	defer f.Close()
	if size < checksumSize {
		return nil, true, errIndexChecksum
	}
	sum, stored := newChecksum(stream), make([]byte, checksumSize)
	if _, err := io.CopyN(sum, f, size-checksumSize); err != nil {
		return nil, true, err
	}
	if _, err := io.ReadFull(f, stored); err != nil {
		return nil, true, err
	}
	if !bytes.Equal(sum.Sum(nil), stored) {
		return nil, true, errIndexChecksum
	}
	return readOptional(path, size)
}
