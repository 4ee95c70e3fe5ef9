package storeio

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/sdk/storage"
)

// The failures of a read. Each matches ErrUnreadable, and one of the other two.
var (
	ErrUnreadable  = errors.New("stream cannot be read")
	ErrUnavailable = fmt.Errorf("%w for now", ErrUnreadable)
	ErrLost        = fmt.Errorf("%w: messages are lost", ErrUnreadable)
)

// LostError is the failure of a read whose page would begin with a lost message. It matches ErrLost.
type LostError struct {
	Range storage.Range // has that message, and only lost or removed ones
	Cause error
}

func (e *LostError) Error() string {
	return fmt.Sprintf("%v from %d to %d: %v", ErrLost, e.Range.First, e.Range.Last, e.Cause)
}

func (e *LostError) Unwrap() []error { return []error{ErrLost, e.Cause} }

// UnavailableError is the failure of a read of messages that are not known to be lost. It matches ErrUnavailable.
type UnavailableError struct {
	Range storage.Range
	Exact bool // see Failure
	Cause error
}

func (e *UnavailableError) Error() string {
	return fmt.Sprintf("%v at message %d: %v", ErrUnavailable, e.Range.First, e.Cause)
}

// Unwrap lists the general advice last, so that the cause's own comes first.
func (e *UnavailableError) Unwrap() []error {
	return []error{ErrUnavailable, e.Cause, new(diagnosis.Unavailable(e, e.Exact))}
}

// UnreadableRange returns the messages, lost or unavailable, that a read has failed on, if they are known exactly.
func UnreadableRange(err error) (storage.Range, bool) {
	if lost, ok := errors.AsType[*LostError](err); ok {
		return lost.Range, true
	}
	if unavailable, ok := errors.AsType[*UnavailableError](err); ok && unavailable.Exact {
		return unavailable.Range, true
	}
	return storage.Range{}, false
}

// ErrNoGoodCopy reports damaged records for which all other replicas were asked, and have answered without one.
var ErrNoGoodCopy = errors.New("no other replica has a good copy")
