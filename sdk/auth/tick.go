package auth

import (
	"context"
	"errors"
)

// Ticker is the part of an [Authenticator] that does periodic work. In every runtime, the host calls it at the interval
// in [Description.Tick], and never if that is 0. A driver without periodic work embeds [NoTick].
type Ticker interface {
	// Tick is first called one interval after Open. Calls do not overlap each other or Close, but may be concurrent
	// with Authenticate. Tick must return when ctx ends, which is before the next tick is due and after at most 30
	// seconds. An error is logged and has no other effect.
	Tick(ctx context.Context) error
}

// NoTick implements Ticker for a driver without periodic work. Embed it in the authenticator.
type NoTick struct{}

var _ Ticker = NoTick{}

// Tick is not supported.
func (NoTick) Tick(context.Context) error { return errors.ErrUnsupported }
