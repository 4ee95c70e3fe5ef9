package readonly

import (
	"context"
	"errors"
)

// ErrRequested is what a driver that follows the request reports in storage.Opening.Unwritable.
var ErrRequested = errors.New("the store was opened only for reading")

type contextKey struct{}

// Request returns a context for opening a store only for reading.
func Request(ctx context.Context) context.Context { return context.WithValue(ctx, contextKey{}, true) }

// Requested reports whether a context comes from Request.
func Requested(ctx context.Context) bool { return ctx.Value(contextKey{}) != nil }

type probeKey struct{}

// RequestProbe is Request for a caller that reads only some documents, to see whether it reaches the store. The driver
// may then leave out whatever those do not need, such as its list of logs.
func RequestProbe(ctx context.Context) context.Context {
	return context.WithValue(Request(ctx), probeKey{}, true)
}

// ProbeRequested reports whether a context comes from RequestProbe.
func ProbeRequested(ctx context.Context) bool { return ctx.Value(probeKey{}) != nil }
