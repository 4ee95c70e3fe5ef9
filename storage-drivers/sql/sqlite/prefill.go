package sqlite

import (
	"errors"
	"os"
)

// journalSize is the size in bytes at which the write-ahead log restarts, unless readers prevent that.
const journalSize = 64 << 20

// prefill preallocates the write-ahead log. A sync is slower when it extends the file, so the file is doubled in
// advance with zeros, which SQLite treats as the end of the log.
type prefill struct {
	path  string // of the write-ahead log
	limit int64  // see journalSizeFor
	size  int64  // as last preallocated; any other size means that the log has grown or is new
}

// keep extends the log if it has no room left. It is called in a write transaction, which excludes other writers.
func (r *prefill) keep() {
	info, err := os.Stat(r.path)
	if err != nil || info.Size() == r.size {
		return
	}
	end := info.Size()
	r.size = max(end, min(2*end, r.limit)) // a single transaction may have exceeded the limit
	if end < r.size {
		_ = fill(r.path, end, r.size) // the next commit reports a full disk
	}
}

// fill extends a file with zeros.
func fill(path string, from, to int64) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	zeros := make([]byte, min(to-from, 1<<20))
	for at := from; at < to && err == nil; at += int64(len(zeros)) {
		_, err = file.WriteAt(zeros[:min(int64(len(zeros)), to-at)], at)
	}
	return errors.Join(err, file.Close())
}
