package module

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"reflect"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module/provided"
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

	// ForCaller returns connections that log a remote caller in, with the credentials that the module gives to its NATS
	// client. The server applies permissions, limits, transforms and re-checks as for any client.
	ForCaller func(Caller) Connector
	// ForAccount returns connections to an account that need no credentials, and have all its rights. Take the name
	// from the module's settings, never from a caller. They have the type MODULE and the user "module:NAME".
	ForAccount func(account string) Connector
	// ForReader returns a reader for a caller and a subject, which may have wildcards. caller is the client ID of a
	// connection from ForCaller that has logged in.
	ForReader func(caller uint64, subject string) Reader
	// TLS returns the configuration of the server's tls block, or nil without one. Reloads replace it, so call it for
	// each connection, from the stage BeforeClients on. The result must not be modified.
	TLS func() *tls.Config

	// Listen and Dial use the server's network, which tests may replace. They apply no logins, permissions or
	// transforms: use ForCaller or package codec for those. While the server is short of file descriptors, a listener
	// closes new connections instead of returning them.
	Listen func(ctx context.Context, network, address string) (net.Listener, error)
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
	// HandleHTTP serves a path on the monitoring port, below http_base_path, which the handler does not see. A path
	// that ends with a slash includes those below it. Call it from Module.New. A path that is taken fails the start.
	HandleHTTP func(path string, handler http.Handler)

	// AskPeers sends a JSON request to one of Component.Endpoints on each other JetStream server of this server's
	// cluster, and waits until ctx ends. The result has an entry for each, also if it is offline, in the order of their
	// names. It is empty without routes. An error means that this server does not know the members, or is none.
	AskPeers func(ctx context.Context, endpoint string, request any) ([]PeerAnswer, error)
	// CheckArrivals returns an error while a server may still bring streams into this server's JetStream cluster, as
	// when a configured route has never answered. Until then, a stream that is not found may exist on that server.
	CheckArrivals func() error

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
