package storage

import (
	"context"
	"errors"
)

// ErrRemote means that a read needs an object store that cannot be used now. The records are not damaged, and a later
// read may succeed. It is returned wrapped together with the cause.
var ErrRemote = errors.New("the object store is unavailable")

// Remote reports on the records that a store keeps in an object store. It is safe for concurrent use.
type Remote interface {
	// Held returns the number of these records and their bytes, see Record.Size. It may lag a few seconds behind
	// removals, and must be cheap enough to call for each record.
	Held() (records, bytes uint64)
	// Status returns the figures for monitoring.
	Status() RemoteStatus
	// SetUploadGate makes the store call gate before each upload from a log, so that the host can keep the records
	// local that it needs at a start. nil removes the gate. It does not block.
	SetUploadGate(log LogID, gate UploadGate)
	// KeepLocal stops all uploads from a log until the next SetUploadGate. It does not block.
	KeepLocal(log LogID)
}

// UploadGate returns the highest sequence of a log that may leave the local disk. It may first write to the store, and
// should return when its context ends.
type UploadGate func(ctx context.Context) uint64

// RemoteStatus is the state of a store's objects.
type RemoteStatus struct {
	Prefix  string // of the keys of the store's own objects; empty if it has none
	Failure error  // why the object store cannot be used, or is slow; nil if it works
	Blocked error  // why some records cannot be uploaded or rewritten although the object store works, or nil

	Objects, ObjectBytes uint64 // as stored, after compression
	Backlog              uint64 // bytes of local records that are due for upload
	Erasing              uint64 // objects that still hold erased records
	Borrowed             uint64 // objects under the prefix of another store, which are yet to be copied
	Retained             uint64 // unused objects that are not deleted yet, because a copy of the store may need them
	CacheBytes           uint64

	// These count since the store was opened.
	Puts, Gets, Deletes, Errors uint64
	Uploaded, Downloaded        uint64 // bytes
}
