package module

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"reflect"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/provided"
	"github.com/trellismq/trellis/sdk/option"
)

// Host is one module's access to one server. The server fills it in. Its functions are safe for concurrent use.
type Host struct {
	// Context ends when the shutdown begins.
	Context context.Context
	// Log writes to the server's log.
	Log *slog.Logger
	// Clock is the server's time source.
	Clock clock.Clock

	// Broker returns the broker, from the stage BeforeClients on.
	Broker func() *broker.Broker
	// Options returns the active options, which must not be modified. During a reload they are still the old ones, so
	// a component's functions use those that they are given.
	Options func() *config.Options
	// Settings returns the module's block of the given options, with defaults. It is nil without Module.Options.
	Settings func(*config.Options) *option.Settings

	// Listen and Dial use the server's network, which tests may replace. They are for connections that carry no
	// messages of clients: package codec serves those, with logins, permissions and transforms.
	Listen func(ctx context.Context, network, address string) (net.Listener, error)
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
	// HandleHTTP serves a path on the monitoring port, below http_base_path, which the handler does not see. A path
	// that ends with a slash includes those below it. Call it from Module.New. A path that is taken fails the start.
	HandleHTTP func(path string, handler http.Handler)

	// Go runs a goroutine that the shutdown waits for. It must return when Context ends.
	Go func(func())
	// Fail logs an error and shuts the server down, with exit code 1.
	Fail func(error)

	// Provided holds the values of [Provide] and [Find]. Modules do not use it directly.
	Provided *provided.Values
}

// Provide offers a value to the other modules, under the type T. Called from Module.New, it lasts as long as the
// server. Called from a component's Start or Listen, it lasts until just before that component's Stop. It must not be
// called at other times.
func Provide[T any](h *Host, value T) { h.Provided.Add(reflect.TypeFor[T](), value) }

// Find returns the value that was provided first under exactly the type T. It reports false while the provider is
// absent or stopped.
func Find[T any](h *Host) (value T, found bool) {
	value, found = h.Provided.First(reflect.TypeFor[T]()).(T)
	return value, found
}
