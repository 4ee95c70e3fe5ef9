package virtual

import (
	"context"
	"io"
	"os"
	"testing"
	"time"

	"github.com/trellismq/trellis/auth-drivers/callout"
	"github.com/trellismq/trellis/auth-drivers/jwt"
	"github.com/trellismq/trellis/auth-drivers/nkey"
	"github.com/trellismq/trellis/auth-drivers/oidc"
	"github.com/trellismq/trellis/auth-drivers/tlsmap"
	"github.com/trellismq/trellis/auth-drivers/token"
	"github.com/trellismq/trellis/auth-drivers/userpass"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/server/node"
	"github.com/trellismq/trellis/server/standard"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/enginetest"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// MoreStorage is further drivers for all servers. Only TestMain may set it.
var MoreStorage []storage.Driver

// NewClock returns a clock at the current second, because JWT libraries and clients stamp real time.
func NewClock() *clocktest.Manual { return clocktest.NewAt(time.Now().Truncate(time.Second)) }

// Start is server.Start for a server in this process that takes its time from clock. Inside vnet.Test it is on the
// in-memory network, and a nil clock stands for the time of the bubble.
func Start(tb testing.TB, clock *clocktest.Manual, o server.Options) *server.Server {
	tb.Helper()
	return server.Start(tb, inProcess(clock, o))
}

// StartRealTime is Start on the real clock. It saves the start of a process, which costs more than most tests do. If
// [server.BinaryVariable] names a program, it runs that instead.
func StartRealTime(tb testing.TB, o server.Options) *server.Server {
	tb.Helper()
	if os.Getenv(server.BinaryVariable) != "" {
		return server.Start(tb, o)
	}
	return Start(tb, nil, o)
}

// Launch is Start for a server that may fail to start; see server.Launch.
func Launch(tb testing.TB, clock *clocktest.Manual, o server.Options) *server.Server {
	tb.Helper()
	return server.Launch(tb, inProcess(clock, o))
}

func inProcess(clock *clocktest.Manual, o server.Options) server.Options {
	drivers := daemon.Drivers{
		Auth: []auth.Driver{
			jwt.Driver{}, nkey.Driver{}, tlsmap.Driver{}, userpass.Driver{}, token.Driver{}, callout.Driver{},
			oidc.Driver{},
		},
		Storage: append([]storage.Driver{file.Driver{}, memory.Driver{}}, MoreStorage...),
	}
	hooks := node.Hooks{Provide: streamhost.EngineOpener(enginetest.Opener).Provide}
	if clock != nil {
		hooks.Clock = clock
	}
	if network := vnet.Current(); network != nil {
		hooks.Network = network.Host("daemon")
	}
	o.InProcess = func(args []string, stdout, stderr io.Writer, signals <-chan os.Signal) int {
		ctx := node.WithHooks(context.Background(), hooks)
		return program.Run(ctx, program.Process{
			Args: args, Environment: os.LookupEnv, Stdout: stdout, Stderr: stderr, Signals: signals,
		}, standard.With(drivers)...)
	}
	return o
}
