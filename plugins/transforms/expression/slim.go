//go:build slim

package expression

import (
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/transform"
)

// Program is a compiled expression. A slim build never creates one.
type Program struct{}

func compile(string, resultKind, *budget.Lease) (*Program, error) { return nil, ErrOmitted }

// Reads returns no parts.
func (*Program) Reads() transform.Parts { return 0 }

// Scope evaluates nothing in a slim build.
type Scope struct{}

// NewScope returns a Scope.
func NewScope() *Scope { return &Scope{} }

// Release does nothing.
func (*Scope) Release() {}

// Bind does nothing.
func (*Scope) Bind(*transform.Message, *transform.Identity) {}

// LowerLimit does nothing.
func (*Scope) LowerLimit(int) {}

// Cost returns 0.
func (*Scope) Cost() int { return 0 }

// Test returns ErrOmitted.
func (*Scope) Test(*Program) (bool, error) { return false, ErrOmitted }

// Append returns ErrOmitted.
func (*Scope) Append(dst []byte, _ *Program) ([]byte, error) { return dst, ErrOmitted }
