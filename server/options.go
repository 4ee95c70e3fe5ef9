package server

import (
	"log/slog"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
)

// Options describe a server. The zero value is a core NATS server without authentication on a free port of 127.0.0.1.
//
// The configuration is built in this order: ConfigFile or Config, then the fields from Host to StoreDir that are set,
// then Configure. Every reload builds it again.
type Options struct {
	// ConfigFile is the path of a configuration file, in the nats-server format or, if it ends in .toml, in TOML.
	ConfigFile string
	// Config is a configuration in the nats-server format. It cannot be combined with ConfigFile. Paths in it are
	// relative to the working directory.
	Config string

	// Host is the address of the client listener. Unless the configuration sets it, the default is 127.0.0.1.
	Host string
	// Port is the port of the client listener; -1 selects a free one. Unless the configuration sets it, the default
	// is a free port.
	Port int
	// ServerName defaults to the server's id.
	ServerName string
	// JetStream enables JetStream.
	JetStream bool
	// StoreDir is the directory for streams. Unless the configuration sets it, the default is a temporary directory
	// that Shutdown removes.
	StoreDir string

	// Configure, if set, edits the configuration before it is validated.
	Configure func(*config.Options)

	// DontListen opens no client port. Clients connect through [Server.InProcessConn].
	DontListen bool
	// Drivers replaces [BuiltinDrivers].
	Drivers *Drivers
	// Modules are added to the built-in ones.
	Modules []module.Module
	// Logger receives the log; nil discards it. Its level decides whether debug lines are logged. The protocol trace is
	// logged at debug level if the configuration enables it.
	Logger *slog.Logger
	// Clock is the time source for pings, expiry, ack waits, message timestamps and drivers. The default is the system
	// clock. Socket deadlines and timeouts of calls to drivers always use real time.
	Clock clock.Clock
}
