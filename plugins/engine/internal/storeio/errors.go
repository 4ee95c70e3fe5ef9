package storeio

import (
	"errors"
	"fmt"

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
