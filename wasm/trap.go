package wasm

import (
	"errors"
	"fmt"
	"strings"

	"github.com/tetratelabs/wazero/sys"

	"github.com/trellismq/trellis/internal/base/redact"
)

// The failures of a guest. They are wrapped with the operation that failed.
var (
	// ErrGuest means that this runtime cannot run the module.
	ErrGuest = errors.New("not a guest")
	// ErrFuel means that a call exceeded its fuel budget.
	ErrFuel = errors.New("ran out of fuel")
	// ErrTrap means that a call trapped, as on an access out of bounds, a division by zero, an exit or a stack
	// overflow.
	ErrTrap = errors.New("trapped")
	// ErrTime means that a call exceeded its timeout, which host functions check.
	ErrTime = errors.New("took too long")
	// ErrAnswer means that a call returned an invalid result.
	ErrAnswer = errors.New("answered nonsense")
)

// trap classifies the error of a call, given the remaining fuel.
func (p *program) trap(err error, left int64) error {
	var exit *sys.ExitError
	var aborted *abortError
	switch {
	case errors.Is(err, ErrTime):
		return ErrTime
	case left < 0:
		return p.withStack(ErrFuel, err)
	case errors.As(err, &aborted):
		return fmt.Errorf("%w: %w", ErrTrap, redact.Quoting(aborted, aborted.place()))
	case errors.As(err, &exit):
		return fmt.Errorf("%w: it exited with code %d", ErrTrap, exit.ExitCode())
	}
	reason, _, _ := strings.Cut(err.Error(), "\n") // a stack trace follows
	return p.withStack(fmt.Errorf("%w: %s", ErrTrap, strings.TrimPrefix(reason, "wasm error: ")), err)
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
