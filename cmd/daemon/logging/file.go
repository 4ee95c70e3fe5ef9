package logging

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"
)

// fileMode is the mode of a new log file.
const fileMode fs.FileMode = 0o640

// file writes lines to a file, and rotates it at a size limit (logging, rotation and reopen).
type file struct {
	path  string
	limit int64 // bytes above which the file is rotated; 0: never
	keep  int   // files, the current one included; 0: all
	now   func() time.Time

	out       *os.File // nil while it cannot be opened
	size      int64
	next      int64 // size above which the next rotation is tried
	large     bool  // was already above the limit when first opened
	fresh     bool  // created by this process, and still empty
	pending   []byte
	own       int       // leading bytes of pending that never trigger a rotation
	formatter formatter // for the log's own lines
}

func openFile(path string, limit int64, keep int) (*file, error) {
	f := &file{path: path, limit: limit, keep: keep, now: time.Now, next: limit}
	if err := f.open(); err != nil {
		return nil, err
	}
	f.large = f.overLimit()
	return f, nil
}

// open opens the file at the path, or creates it.
func (f *file) open() error {
	const flags = os.O_APPEND | os.O_CREATE | os.O_WRONLY
	out, err := os.OpenFile(f.path, flags|os.O_EXCL, fileMode)
	fresh := err == nil
	if errors.Is(err, fs.ErrExist) {
		out, err = os.OpenFile(f.path, flags, fileMode)
	}
	if err != nil {
		return fmt.Errorf("error opening file: %w", err)
	}
	info, err := out.Stat()
	if err != nil {
		out.Close()
		return fmt.Errorf("error opening file: %w", err)
	}
	f.out = out
	f.size = info.Size()
	f.fresh = fresh
	if !info.Mode().IsRegular() {
		f.limit = 0 // a device or a pipe must not be renamed
	}
	return nil
}

func (f *file) add(e entry, lines formatter) {
	f.formatter = lines
	f.pending = lines.appendLine(f.pending, e)
}

// insert puts one of the log's own lines before the pending ones. Such lines never trigger a rotation, or a limit below
// their length would rotate forever.
func (f *file) insert(severity level, format string, args ...any) {
	e := entry{level: severity, at: f.now(), text: fmt.Appendf(nil, format, args...)}
	line := f.formatter.appendLine(nil, e)
	f.pending = slices.Concat(line, f.pending)
	f.own += len(line)
}

func (f *file) flush() error {
	if err := f.ensureExists(); err != nil {
		return err
	}
	if f.large {
		f.insert(levelInfo, "Rotating logfile...")
		f.own, f.large = 0, false
	}
	for len(f.pending) > 0 {
		if f.out == nil {
			if err := f.open(); err != nil {
				return err
			}
		}
		n, err := f.out.Write(f.pending[:f.bytesBeforeRotation()])
		f.size += int64(n)
		f.fresh = f.fresh && n == 0
		ours := n <= f.own
		f.own = max(f.own-n, 0)
		f.pending = append(f.pending[:0], f.pending[n:]...)
		if err != nil {
			return err
		}
		if !ours && f.overLimit() {
			f.rotate()
		}
	}
	return nil
}

// ensureExists recreates the file if it was deleted, since writes to it would succeed but be unreadable. A renamed file
// stays in use until reopen. It also updates the size, in case another program truncated the file.
func (f *file) ensureExists() error {
	if f.out == nil {
		return f.open()
	}
	info, err := f.out.Stat()
	if err != nil {
		return err
	}
	if isLinked(info) {
		f.size = info.Size()
		return nil
	}
	// An error in closing a deleted file does not matter.
	_ = f.out.Close()
	f.out = nil
	if err := f.open(); err != nil {
		return err
	}
	if len(f.pending) > 0 {
		f.insert(levelWarn, "The log file had been deleted and was created again")
	}
	return nil
}

// overLimit reports whether the file is due for rotation.
func (f *file) overLimit() bool { return f.limit > 0 && f.size > f.next }

// bytesBeforeRotation returns how many pending bytes go into the current file: all, or up to the end of the line that
// exceeds the limit.
func (f *file) bytesBeforeRotation() int {
	room := max(f.next-f.size, int64(f.own))
	if f.limit <= 0 || room >= int64(len(f.pending)) {
		return len(f.pending)
	}
	if end := bytes.IndexByte(f.pending[room:], '\n'); end >= 0 {
		return int(room) + end + 1
	}
	return len(f.pending)
}

// reopen opens the path again and closes the old file, which may have been renamed.
func (f *file) reopen() error {
	before := f.out
	if err := f.open(); err != nil {
		return err
	}
	f.next = f.limit
	if before == nil {
		return nil
	}
	// All writes to it have completed.
	_ = before.Close()
	return nil
}

// close closes the file, and removes it if it is new and empty.
func (f *file) close() error {
	if f.out == nil {
		return nil
	}
	err := f.out.Close()
	if f.fresh {
		err = errors.Join(err, os.Remove(f.path))
	}
	return err
}
