package fuel

import (
	"errors"
	"fmt"
)

// The kinds of refusal; errors.Is finds them behind an [Error].
var (
	// ErrMalformed says that the bytes are not a well-formed module.
	ErrMalformed = errors.New("malformed module")
	// ErrUnsupported says that the module uses what the pass does not know, and therefore could not meter.
	ErrUnsupported = errors.New("unsupported feature")
	// ErrLimit says that the module is larger in some respect than any honest guest.
	ErrLimit = errors.New("limit exceeded")
	// ErrCost says that compiling the module would take more memory than [Estimate] was given.
	ErrCost = errors.New("too much memory")
	// ErrReserved says that the module exports the name [Global] itself. One that was metered before does.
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
	// Reason is what was found there.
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
