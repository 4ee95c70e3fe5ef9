package storage

import (
	"errors"
	"fmt"
)

// What a store answers. They come wrapped, with what was being done.
var (
	// ErrBusy: more bytes are waiting than the store takes. Try again when an earlier batch is done.
	ErrBusy = errors.New("store is busy")
	// ErrStopped: an earlier batch failed or was refused. Reopen.
	ErrStopped = errors.New("store has stopped")
	// ErrFenced: somebody else has opened the store since. This store is over: close it.
	ErrFenced = errors.New("store was taken over by another server")
	// ErrLocked: somebody else has the store open and cannot be fenced.
	ErrLocked = errors.New("store is open elsewhere")
	// ErrClosed: the store was closed.
	ErrClosed = errors.New("store is closed")
	// ErrNoLog: there is no such log.
	ErrNoLog = errors.New("no such log")
	// ErrFull: there is no room. The store stopped, and goes on after Reopen once there is.
	ErrFull = errors.New("no space left for the store")
)

// Why a batch is refused, beside ErrNoLog; always inside a [*RefusedError]. To submit the same again
// does not help.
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

// Damage is something stored that is not what was written.
type Damage struct {
	Log   LogID  // the log, zero for documents and for the store itself
	Range Range  // its records, zero if unknown
	Key   []byte // the document's key, nil if it is not about one
	Where string // file and offset, or table and key: where a person can look
	Bytes uint64 // how many are concerned; 0 if unknown
	Why   string // what was found
	// Acknowledged: what was done may be concerned.
	Acknowledged bool
}

// DamageError is returned by reads that would have to serve damaged bytes.
type DamageError struct{ Damage }

func (e *DamageError) Error() string {
	switch {
	case e.Key != nil:
		return fmt.Sprintf("document %q is damaged: %s (%s)", e.Key, e.Why, e.Where)
	case e.Range != Range{}:
		return fmt.Sprintf("log %v is damaged from %d to %d: %s (%s)", e.Log, e.Range.First, e.Range.Last, e.Why, e.Where)
	default:
		return fmt.Sprintf("store is damaged: %s (%s)", e.Why, e.Where)
	}
}

// CheckSlice is what Check found in one slice.
type CheckSlice struct {
	Cursor []byte // for the next slice; nil at the end
	Bytes  int64  // read
	Damage []Damage
}
