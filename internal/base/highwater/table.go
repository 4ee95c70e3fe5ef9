package highwater

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"github.com/trellismq/trellis/internal/base/fsync"
)

// FileName is the file in the store directory that holds the marks. The lock of the catalogue covers it.
const FileName = "trellis.marks"

// minAppends is how many lines may be appended before the file is rewritten, besides one for each mark.
const minAppends = 1000

// Table holds the marks that a server knows. It is safe for concurrent use, but calls of Save must not overlap.
type Table struct {
	path        string // empty if the marks are only in memory
	appendsLeft int    // belongs to Save; 0 while the file may end with a torn line

	mu      sync.Mutex // guards the fields below, and is not held during I/O
	marks   Marks
	unsaved Marks
}

// Open reads the marks in a directory, which may be "". After an error, the table has those that could be read.
func Open(dir string) (*Table, error) {
	t := &Table{marks: make(Marks), unsaved: make(Marks)}
	if dir == "" {
		return t, nil
	}
	t.path = filepath.Join(dir, FileName)
	text, err := os.ReadFile(t.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return t, fmt.Errorf("reading the high-water marks: %w", err)
	}
	marks, invalid := Decode(text)
	t.marks = marks
	if invalid > 0 {
		return t, fmt.Errorf("%s has %d invalid lines", t.path, invalid)
	}
	return t, nil
}

// Get returns a stream's mark, which is zero if it has none.
func (t *Table) Get(id ID) Mark {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.marks[id]
}

// All returns a copy of all marks.
func (t *Table) All() Marks {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.marks)
}

// Unsaved returns the changes since the last Save. A forgotten mark is zero.
func (t *Table) Unsaved() Marks {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.unsaved)
}

// Raise records a mark if it is higher than the stream's present one.
func (t *Table) Raise(id ID, m Mark) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m.Above(t.marks[id]) {
		t.marks[id] = m
		t.unsaved[id] = m
	}
}

// Forget removes a stream's mark.
func (t *Table) Forget(id ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, known := t.marks[id]; known {
		delete(t.marks, id)
		t.unsaved[id] = Mark{}
	}
}

// Save makes a result of Unsaved durable. If that is empty, it writes nothing.
func (t *Table) Save(changes Marks) error {
	if len(changes) > 0 && t.path != "" {
		if err := t.write(changes); err != nil {
			t.appendsLeft = 0
			return fmt.Errorf("writing the high-water marks: %w", err)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, m := range changes {
		if t.unsaved[id] == m {
			delete(t.unsaved, id)
		}
	}
	return nil
}

func (t *Table) write(changes Marks) error {
	if len(changes) > t.appendsLeft {
		all := t.All()
		t.appendsLeft = minAppends + len(all)
		return fsync.WriteFile(t.path, all.Encode(), 0o640)
	}
	t.appendsLeft -= len(changes)
	file, err := os.OpenFile(t.path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = file.Write(changes.Encode())
	return errors.Join(err, file.Sync(), file.Close())
}
