package fuel

import (
	"errors"
	"fmt"
)

// The kinds of [Error], for errors.Is.
var (
	// ErrMalformed means that the bytes are not a well-formed module.
	ErrMalformed = errors.New("malformed module")
	// ErrUnsupported means that the module uses a feature that the pass cannot meter.
	ErrUnsupported = errors.New("unsupported feature")
	// ErrLimit means that the module exceeds a limit that no real guest reaches.
	ErrLimit = errors.New("limit exceeded")
	// ErrCost means that compiling the module would take more memory than [Estimate] was given.
	ErrCost = errors.New("too much memory")
	// ErrReserved means that the module already exports the name [Global], as a metered module does.
	ErrReserved = errors.New("reserved name")
)

// NoFunction is the Function of an [Error] outside of function bodies.
const NoFunction = -1

// An Error says why and where a module is refused.
type Error struct {
	// Kind is one of the sentinels of this package.
	Kind error
	// Function is the index of the function in the module's index space, imports first, or [NoFunction].
	Function int
	// Offset is the position in the module's bytes.
	Offset int
	// Reason describes what was found there.
	Reason string
}

func (e *Error) Error() string {
	where := fmt.Sprintf("offset %#x", e.Offset)
	if e.Function != NoFunction {
		where = fmt.Sprintf("function %d, %s", e.Function, where)
	}
	return fmt.Sprintf("%v: %s (%s)", e.Kind, e.Reason, where)
}

// Unwrap returns the kind.
func (e *Error) Unwrap() error { return e.Kind }
