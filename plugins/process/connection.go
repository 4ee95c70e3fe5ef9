package process

import (
	"context"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/proto"
	"google.golang.org/grpc"
)

// endpoint is a program or an address at which a plugin is reached.
type endpoint interface {
	// connect starts the plugin if it is a program, and connects to it. ctx applies only to connecting.
	connect(ctx context.Context) (*connection, error)
	// manifest returns the manifest of the plugin at a connection.
	manifest(ctx context.Context, c *connection) (artefact.Manifest, error)
	// open opens a driver over a connection to it, unless its manifest no longer fits the one that was loaded.
	open(ctx context.Context, c *connection, o *opening) (*session, error)
	// grants returns the plugin's capabilities.
	grants() []artefact.Grant
	// String names the endpoint in messages.
	String() string
}

// connection is a connection to a running plugin.
type connection struct {
	conn   *grpc.ClientConn
	router *router      // nil unless the plugin is external
	pid    int          // 0 for an external plugin
	sum    artefact.Sum // of the file that was started; zero for an external plugin
	// fromSDK is set if an external plugin is known to be built with sdk/plugin.
	fromSDK bool
	// ended is closed when the process has exited; nil for an external plugin.
	ended <-chan struct{}
	// reason returns why it has. Call it after ended is closed.
	reason func() error
	// close closes the connection, and stops a process that the broker started.
	close func()
	// kill kills the process; nil for an external plugin.
	kill func()
}

func (c *connection) isRemote() bool { return c.router != nil }

// dialOptions returns the options of all connections to plugins.
func dialOptions() []grpc.DialOption {
	return append(proto.DialOptions(),
		grpc.WithInitialWindowSize(proto.Window), grpc.WithInitialConnWindowSize(proto.Window),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(proto.MaxMessage),
			grpc.MaxCallSendMsgSize(proto.MaxMessage)),
		grpc.WithDisableServiceConfig())
}
