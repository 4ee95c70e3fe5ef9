package storage

import (
	"errors"
	"fmt"
)

// Errors of a store. They are returned wrapped, with the operation as context.
var (
	// ErrBusy means that the queued batches exhaust the store's byte budget. Retry when an earlier batch is done.
	ErrBusy = errors.New("store is busy")
	// ErrStopped means that an earlier batch failed or was refused. Call Reopen.
	ErrStopped = errors.New("store has stopped")
	// ErrFenced means that another store has since opened the same data. This one cannot be resumed: close it.
	ErrFenced = errors.New("store was taken over by another server")
	// ErrLocked means that another store has the data open and cannot be fenced.
	ErrLocked = errors.New("store is open elsewhere")
	// ErrClosed means that the store was closed.
	ErrClosed = errors.New("store is closed")
	// ErrNoLog means that the log does not exist.
	ErrNoLog = errors.New("no such log")
	// ErrFull means that the store ran out of space and stopped. Reopen resumes it once there is space.
	ErrFull = errors.New("no space left for the store")
)

// Reasons for refusing a batch, in addition to ErrNoLog. They are always wrapped in a [*RefusedError]. Submitting the
// same batch again does not help.
var (
	ErrLogExists = errors.New("log exists already")
	ErrSequence  = errors.New("sequence out of order")
	ErrRevision  = errors.New("document has another revision")
	ErrTooLarge  = errors.New("exceeds the store's limit")
	ErrMalformed = errors.New("malformed batch")
)

// RefusedError says which operation of a batch was refused and why. The batch
// has changed nothing.
type RefusedError struct {
	Number uint64 // of the batch
	Op     int    // index in Batch.Ops; -1 for the batch as a whole
	Kind   OpKind
	Log    LogID
	Err    error
}

func (e *RefusedError) Error() string {
	if e.Op < 0 {
		return fmt.Sprintf("batch %d was refused: %v", e.Number, e.Err)
	}
	return fmt.Sprintf("batch %d was refused at operation %d (%v, log %v): %v", e.Number, e.Op, e.Kind, e.Log, e.Err)
}

func (e *RefusedError) Unwrap() error { return e.Err }

// Damage describes stored data that differs from what was written.
type Damage struct {
	Log   LogID  // the damaged log; zero for a document or the store itself
	Range Range  // the damaged records; zero if unknown
	Key   []byte // the damaged document's key; nil for other damage
	Where string // the location for an operator: file and offset, or table and key
	Bytes uint64 // size of the damage; 0 if unknown
	Why   string // what was found
	// Acknowledged means that the damage may affect batches that were reported done.
	Acknowledged bool
	// Missing means that the data was not read at all: its file or object is absent, or another is in its place. It
	// may come back, so the host repairs it from another copy or waits, and never takes it for lost by itself.
	Missing bool `json:",omitempty"`
}

// DamageError is returned by a read that would otherwise have to return damaged bytes. It is a verdict on this copy, so
// a driver returns it only for data that it has read. Every other error of a read means that the records are
// unavailable for now, and the reader waits. A read never omits a stored record that it cannot reach.
type DamageError struct{ Damage }

func (e *DamageError) Error() string {
	switch {
	case e.Key != nil:
		return fmt.Sprintf("document %q is damaged: %s (%s)", e.Key, e.Why, e.Where)
	case e.Missing && e.Range != Range{}:
		return fmt.Sprintf("log %v cannot be read from %d to %d: %s (%s)",
			e.Log, e.Range.First, e.Range.Last, e.Why, e.Where)
	case e.Range != Range{}:
		return fmt.Sprintf("log %v is damaged from %d to %d: %s (%s)",
			e.Log, e.Range.First, e.Range.Last, e.Why, e.Where)
	default:
		return fmt.Sprintf("store is damaged: %s (%s)", e.Why, e.Where)
	}
}

// CheckSlice is the result of one call of [Store.Check].
type CheckSlice struct {
	Cursor []byte // for the next slice; nil at the end
	Bytes  int64  // bytes read
	Damage []Damage
}
