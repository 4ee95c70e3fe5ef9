package node

import (
	"context"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/plugins/module"
)

// Hooks replace parts of a server for tests. The zero value replaces nothing.
type Hooks struct {
	// Clock is the time source of the broker, the plugins and the drivers.
	Clock clock.Clock
	// Provide adds values for the modules to find, such as a streamhost.EngineOpener.
	Provide func(*module.Host)
	// Network opens the server's listeners and its connections to other servers. Drivers find it with hostnet.From.
	Network hostnet.Network
}

type hooksKey struct{}

// WithHooks returns a context that passes hooks through program.Run, whose public API has no place for them.
func WithHooks(ctx context.Context, h Hooks) context.Context {
	return context.WithValue(ctx, hooksKey{}, h)
}

// HooksFrom returns the hooks that [WithHooks] attached to ctx.
func HooksFrom(ctx context.Context) Hooks {
	h, _ := ctx.Value(hooksKey{}).(Hooks)
	return h
}
