package disk

import "errors"

// Disk is one directory tree. Names are relative to its root, with slashes. Its methods
// may be called concurrently.
//
// What survives a loss of power: the bytes of a file up to its last Sync, or Truncate followed by Sync; that a file or
// directory exists, is gone or has another name after SyncDir of the directory it is in. Anything
// else may be there, be missing, or be there in part.
type Disk interface {
	// Open opens a file for reading and writing. With Create it makes an empty one if there
	// is none; otherwise that is an fs.ErrNotExist.
	Open(name string, mode Mode) (File, error)
	// Remove removes a file that is not open, or an empty directory.
	Remove(name string) error
	// Rename gives a file that is not open another name; a file of that name is replaced.
	Rename(from, to string) error
	// List lists a directory in the order of names.
	List(dir string) ([]Entry, error)
	// MakeDir makes a directory, if there is none; its parent must exist.
	MakeDir(dir string) error
	// SyncDir makes durable which files are in a directory, and under which names.
	SyncDir(dir string) error
	// Lock takes the lock of a name for this process, against all others and against a second
	// Lock here, until unlock is called. It fails with ErrLocked at once. The
	// system gives it up when the process ends.
	Lock(name string) (unlock func() error, err error)
	// Place says where a file is, for messages.
	Place(name string) string
}

// ErrLocked: somebody else holds the lock.
var ErrLocked = errors.New("locked by another process")

// Mode says how a file is opened.
type Mode uint8

// The modes.
const (
	Existing Mode = iota
	Create
	ReadOnly // Existing, never written: it works on a file system that cannot be written
)

// Entry is a file or directory in a listing.
type Entry struct {
	Name string // without the directory
	Size int64  // of a file
	Dir  bool
}

// File is an open file. ReadAt and WriteAt may be called concurrently, as io.ReaderAt and
// io.WriterAt say; a write past the end makes the file longer.
type File interface {
	ReadAt(p []byte, off int64) (int, error)
	WriteAt(p []byte, off int64) (int, error)
	// WriteThrough is WriteAt for whole pages that are synced next, and hardly read. It may wait for the disk, so that the
	// two together take less time; it promises no more than WriteAt. Calls must not overlap with each other or with Close.
	WriteThrough(p []byte, off int64) (int, error)
	Size() (int64, error)
	Truncate(size int64) error
	// Hasten has the disk begin with n bytes that were written at an offset, so that the next Sync has less to wait for. It
	// promises nothing; what fails is told by that Sync.
	Hasten(off, n int64)
	// Sync makes durable what was written, and the file's size. After it has failed, nobody knows what is
	// durable, and a later success says nothing about it.
	Sync() error
	Close() error
}
