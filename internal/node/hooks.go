package node

import (
	"context"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/plugins/engine"
)

// Hooks replace parts of a server for tests. The zero value replaces nothing.
type Hooks struct {
	// Clock is the time source of the broker, the plugins and the drivers.
	Clock clock.Clock
	// OpenEngine replaces engine.Open.
	OpenEngine EngineOpener
	// Network opens the server's listeners and its connections to other servers. Drivers find it with hostnet.From.
	Network hostnet.Network
}

// EngineOpener opens an engine and returns it with the function that closes it.
type EngineOpener func(context.Context, engine.Options) (*engine.Engine, func(context.Context) error, error)

type hooksKey struct{}

// WithHooks returns a context that passes hooks through daemon.Run, whose public API has no place for them.
func WithHooks(ctx context.Context, h Hooks) context.Context {
	return context.WithValue(ctx, hooksKey{}, h)
}

// HooksFrom returns the hooks that [WithHooks] attached to ctx.
func HooksFrom(ctx context.Context) Hooks {
	h, _ := ctx.Value(hooksKey{}).(Hooks)
	return h
}
