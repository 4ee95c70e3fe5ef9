package diary

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"

	"github.com/gofrs/flock"

	"github.com/trellismq/trellis/sdk/storage"
)

// writer is the applier of one open diary.
type writer struct {
	path string
	lock *flock.Flock
	file *os.File
	end  int64 // of the last whole line

	contents atomic.Pointer[contents] // what readers see
}

var _ storage.Applier = (*writer)(nil)

// Apply writes a line for each batch, and syncs them together. Readers see them afterwards.
func (w *writer) Apply(_ context.Context, batches []*storage.Batch) (int, error) {
	draft := w.contents.Load()
	var lines []byte
	var refusal error
	durable, applied := false, 0
	for _, b := range batches {
		next, err := draft.apply(b)
		if err != nil {
			refusal = err
			break
		}
		lines, err = appendLine(lines, entry{Batch: b})
		if err != nil {
			return 0, err
		}
		draft = next
		durable = durable || b.Durability == storage.Durable
		applied++
	}
	if err := w.write(lines, durable); err != nil {
		return 0, err
	}
	w.contents.Store(draft)
	return applied, refusal
}

func (w *writer) write(lines []byte, durable bool) error {
	n, err := w.file.WriteAt(lines, w.end)
	if err == nil && durable {
		err = w.file.Sync()
	}
	if err != nil {
		return fmt.Errorf("diary %s: %w", w.path, err)
	}
	w.end += int64(n)
	return nil
}

// Sync implements [storage.Applier].
func (w *writer) Sync(context.Context) error { return w.file.Sync() }

// Reopen reads the whole diary and starts a new epoch. After a failed write, only reading the file shows what it holds.
// Readers keep the old contents until then.
func (w *writer) Reopen(context.Context) (storage.Opening, error) {
	if err := w.release(); err != nil {
		return storage.Opening{}, err
	}
	opening, err := w.open()
	if err != nil {
		return storage.Opening{}, errors.Join(err, w.release())
	}
	return opening, nil
}

func (w *writer) open() (storage.Opening, error) {
	lock := flock.New(w.path + ".lock")
	switch held, err := lock.TryLock(); {
	case err != nil:
		return storage.Opening{}, fmt.Errorf("locking diary %s: %w", w.path, err)
	case !held:
		return storage.Opening{}, fmt.Errorf("diary %s: %w", w.path, storage.ErrLocked)
	}
	w.lock = lock
	found, end, err := replay(w.path)
	if err != nil {
		return storage.Opening{}, err
	}
	w.file, err = os.OpenFile(w.path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return storage.Opening{}, err
	}
	if err := errors.Join(w.file.Truncate(end), syncFolder(w.path)); err != nil { // drops a torn write
		return storage.Opening{}, err
	}
	w.end = end
	previous := found.state
	found.epoch++
	line, err := appendLine(nil, entry{Epoch: found.epoch})
	if err != nil {
		return storage.Opening{}, err
	}
	if err := w.write(line, true); err != nil {
		return storage.Opening{}, err
	}
	w.contents.Store(found)
	return storage.Opening{Epoch: found.epoch, Previous: previous, Class: storage.SurvivesPower}, nil
}

// syncFolder makes a new file's name durable. Windows needs no call for that.
func syncFolder(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	folder, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(folder.Sync(), folder.Close())
}

// Close implements [storage.Applier].
func (w *writer) Close(context.Context) (storage.State, error) {
	var err error
	if w.file != nil {
		err = w.file.Sync()
	}
	return w.contents.Load().state, errors.Join(err, w.release())
}

// release closes the file and releases the lock.
func (w *writer) release() error {
	var err error
	if w.file != nil {
		err = w.file.Close()
	}
	if w.lock != nil {
		err = errors.Join(err, w.lock.Unlock())
	}
	w.file, w.lock = nil, nil
	return err
}

// Check verifies the file's lines. The cursor is the offset of the next line.
func (w *writer) Check(_ context.Context, cursor []byte, budget int64) (storage.CheckSlice, error) {
	var from int64
	if cursor != nil {
		if _, err := fmt.Sscan(string(cursor), &from); err != nil {
			return storage.CheckSlice{}, fmt.Errorf("cursor %q: %w", cursor, err)
		}
	}
	text, err := os.ReadFile(w.path)
	if err != nil {
		return storage.CheckSlice{}, err
	}
	var slice storage.CheckSlice
	for rest := text[min(from, int64(len(text))):]; slice.Bytes < max(budget, 1); {
		line, after, whole := bytes.Cut(rest, []byte{'\n'})
		if !whole { // the end, or a line that is being written
			return slice, nil
		}
		if _, err := parseLine(line); err != nil {
			slice.Damage = append(slice.Damage, storage.Damage{
				Where: place(w.path, from), Bytes: uint64(len(line)), Why: err.Error(), Acknowledged: true,
			})
		}
		slice.Bytes += int64(len(line) + 1)
		from, rest = from+int64(len(line)+1), after
	}
	slice.Cursor = fmt.Append(nil, from)
	return slice, nil
}
