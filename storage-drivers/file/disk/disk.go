package disk

import "errors"

// Disk is one directory tree. Names are relative to its root, with slashes. Its methods may be called concurrently.
//
// A file's content and length survive a power loss as of its last Sync. The creation, removal or renaming of an entry
// survives after SyncDir of its directory. Any other change may be kept, lost or kept in part.
type Disk interface {
	// Open opens a file for reading and writing. If the file is missing, Create makes an empty one, and the other modes
	// fail with fs.ErrNotExist.
	Open(name string, mode Mode) (File, error)
	// Remove removes a file that is not open, or an empty directory.
	Remove(name string) error
	// Rename renames a file that is not open, and replaces any file with the new name.
	Rename(from, to string) error
	// List lists a directory, sorted by name.
	List(dir string) ([]Entry, error)
	// MakeDir creates a directory unless it exists. Its parent must exist.
	MakeDir(dir string) error
	// SyncDir makes the entries of a directory durable.
	SyncDir(dir string) error
	// Lock takes an exclusive lock on a name until unlock is called or the process ends. If another process or an
	// earlier call holds it, Lock fails at once with ErrLocked.
	Lock(name string) (unlock func() error, err error)
	// Place returns the path of a file, for messages.
	Place(name string) string
}

// ErrLocked means that the lock is already held.
var ErrLocked = errors.New("locked by another process")

// Mode says how a file is opened.
type Mode uint8

// The modes.
const (
	Existing Mode = iota
	Create
	ReadOnly // like Existing, but it works on a read-only file system
)

// Entry is a file or directory in a listing.
type Entry struct {
	Name string // without the directory
	Size int64  // of a file
	Dir  bool
}

// File is an open file. ReadAt and WriteAt may be called concurrently, as io.ReaderAt and io.WriterAt specify. A write
// past the end extends the file.
type File interface {
	ReadAt(p []byte, off int64) (int, error)
	WriteAt(p []byte, off int64) (int, error)
	// WriteThrough is WriteAt for whole pages that are synced next and rarely read. It may wait for the disk to make
	// the write and the sync faster together, but guarantees no more than WriteAt. Calls must not overlap with each
	// other or with Close.
	WriteThrough(p []byte, off int64) (int, error)
	Size() (int64, error)
	Truncate(size int64) error
	// Hasten starts the writeback of n bytes at an offset, so that the next Sync has less to wait for. It guarantees
	// nothing; that Sync reports any failure.
	Hasten(off, n int64)
	// Sync makes the file's content and length durable. After a failure it is unknown what is durable, even if a later
	// call succeeds.
	Sync() error
	Close() error
}
