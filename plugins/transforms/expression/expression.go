package expression

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/rejection"
)

const (
	// CostLimit bounds the work for one message; a small message has a lower limit. A unit is one operation, one list
	// element or 16 bytes of text.
	CostLimit = 1_000_000
	// MaxLength limits the source of an expression, in bytes.
	MaxLength = 4 << 10
)

var (
	// ErrCostLimit means that evaluation was stopped at the message's limit.
	ErrCostLimit = errors.New(rejection.OverCostLimit)
	// ErrOmitted means that this build cannot compile expressions.
	ErrOmitted = errors.New(
		"this is a slim build, without CEL expressions; install the full build, or build without -tags slim")
)

// Error is a mistake in the source of an expression.
type Error struct {
	Line, Column int // counted from 1, in characters
	Reason       string
}

func (e *Error) Error() string {
	if e.Line > 1 {
		return fmt.Sprintf("line %d, column %d: %s", e.Line, e.Column, e.Reason)
	}
	return fmt.Sprintf("column %d: %s", e.Column, e.Reason)
}

// resultKind is what the caller needs of a program's result.
type resultKind uint8

const (
	conditionResult resultKind = iota
	textResult
	payloadResult
)

// CompileCondition compiles an expression for [Scope.Test]. A mistake in it is an [*Error].
func CompileCondition(source string) (*Program, error) { return compile(source, conditionResult, nil) }

// CompileText compiles an expression for [Scope.Append] whose result is a string, bytes, a number, a bool, a timestamp
// or a duration. A mistake in it is an [*Error].
func CompileText(source string) (*Program, error) { return compile(source, textResult, nil) }

// CompilePayload compiles an expression for [Scope.Append] whose result is written as it is if it is a string or bytes,
// and as JSON otherwise. A mistake in it is an [*Error].
func CompilePayload(source string) (*Program, error) { return compile(source, payloadResult, nil) }

// CompileConditionWithin is CompileCondition for an account. It takes the memory from lease before it allocates that.
// The caller releases the lease, also after an error.
func CompileConditionWithin(source string, lease *budget.Lease) (*Program, error) {
	return compile(source, conditionResult, lease)
}

// CompilePayloadWithin is to CompilePayload what [CompileConditionWithin] is to CompileCondition.
func CompilePayloadWithin(source string, lease *budget.Lease) (*Program, error) {
	return compile(source, payloadResult, lease)
}
