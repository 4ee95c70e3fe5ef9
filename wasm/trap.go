package wasm

import (
	"errors"
	"fmt"
	"strings"

	"github.com/tetratelabs/wazero/sys"

	"github.com/trellismq/trellis/internal/base/redact"
)

// What can be wrong with a guest. They come wrapped, with what it was doing.
var (
	// ErrGuest: the module is not a guest that this runtime can run.
	ErrGuest = errors.New("not a guest")
	// ErrFuel: a call did more work than it may.
	ErrFuel = errors.New("ran out of fuel")
	// ErrTrap: a call ended in the middle: by a memory access that cannot be, a division by zero, an exit, too deep a recursion.
	ErrTrap = errors.New("trapped")
	// ErrTime: a call took longer than it may, in functions of the host.
	ErrTime = errors.New("took too long")
	// ErrAnswer: what a call returned is no answer to it.
	ErrAnswer = errors.New("answered nonsense")
)

// trap says what ended a call of a guest that had so much fuel left.
func trap(err error, left int64) error {
	var exit *sys.ExitError
	var aborted *abortError
	switch {
	case errors.Is(err, ErrTime):
		return ErrTime
	case left < 0:
		return ErrFuel
	case errors.As(err, &aborted):
		return fmt.Errorf("%w: %w", ErrTrap, redact.Quoting(aborted, aborted.place()))
	case errors.As(err, &exit):
		return fmt.Errorf("%w: it exited with code %d", ErrTrap, exit.ExitCode())
	}
	reason, _, _ := strings.Cut(err.Error(), "\n") // what follows is a trace of the stack
	return fmt.Errorf("%w: %s", ErrTrap, strings.TrimPrefix(reason, "wasm error: "))
}

// meteredError is the error of a call with the fuel that it has used.
type meteredError struct {
	error
	fuel int64
}

func (e meteredError) Unwrap() error { return e.error }

// FuelUsed lets the host tell whether a failure depends on the message.
func (e meteredError) FuelUsed() int64 { return e.fuel }

// metered adds the fuel to the error of the latest call. A call that was stopped for its length has used its budget.
func (i *instance) metered(err error, budget int64) error {
	if errors.Is(err, ErrFuel) || errors.Is(err, ErrTime) {
		return meteredError{err, budget}
	}
	return meteredError{err, budget - i.left()}
}
