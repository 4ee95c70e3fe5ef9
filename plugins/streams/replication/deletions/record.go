package deletions

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/trellismq/trellis/internal/base/fsync"
)

const (
	fileName = "trellis.deleted"
	// Kept is how many of the latest deletions are remembered at least.
	Kept    = 8192
	idBytes = 15
)

// ID identifies a stream.
type ID = [idBytes]byte

// Record is the deletions that one server knows of. It is safe for concurrent use.
type Record struct {
	path string // empty if the server has no store directory

	mu      sync.Mutex
	content []byte // the IDs in the file, oldest first
	known   map[ID]bool
}

// Open reads the record in a store directory, which may be "". The record can be used even after an error.
func Open(dir string) (*Record, error) {
	r := &Record{known: make(map[ID]bool)}
	if dir == "" {
		return r, nil
	}
	r.path = filepath.Join(dir, fileName)
	content, err := os.ReadFile(r.path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	r.content = r.learn(content)
	return r, err
}

// learn notes the IDs in a list, and returns the list without an incomplete last one.
func (r *Record) learn(list []byte) []byte {
	list = list[:len(list)-len(list)%idBytes]
	for id := range slices.Chunk(list, idBytes) {
		r.known[ID(id)] = true
	}
	return list
}

// Has reports whether a stream is known to be deleted.
func (r *Record) Has(id ID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.known[id]
}

// Add records a deletion.
func (r *Record) Add(id ID) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known[id] {
		return nil
	}
	r.known[id] = true
	r.content = append(r.content, id[:]...)
	full := len(r.content) >= 2*Kept*idBytes
	if full {
		r.dropOldestLocked()
	}
	switch {
	case r.path == "":
		return nil
	case full:
		return fsync.WriteFile(r.path, r.content, 0o600)
	}
	file, err := os.OpenFile(r.path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(id[:], int64(len(r.content)-idBytes))
	return errors.Join(err, file.Close())
}

func (r *Record) dropOldestLocked() {
	dropped := len(r.content) - Kept*idBytes
	for id := range slices.Chunk(r.content[:dropped], idBytes) {
		delete(r.known, ID(id))
	}
	r.content = bytes.Clone(r.content[dropped:])
}
