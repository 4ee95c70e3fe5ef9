package process

import (
	"context"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/proto"
	"google.golang.org/grpc"
)

// place is where a plugin is to be had.
type place interface {
	// connect starts the plugin if that is ours to do, and connects to it. ctx is for
	// connecting only.
	connect(ctx context.Context) (*connection, error)
	// grants are what a plugin there may do.
	grants() []artefact.Grant
	// String names the place for messages.
	String() string
}

// connection is a way to a plugin that runs.
type connection struct {
	conn *grpc.ClientConn
	pid  int // 0 when the process is not ours
	// ended is closed when the process has ended; nil when nobody can know.
	ended <-chan struct{}
	// reason says why it has; to be called after ended was closed.
	reason func() error
	// close gives up the connection, and ends the process if it is ours.
	close func()
	// kill ends the process at once; nil if it is not ours.
	kill func()
}

// dialOptions are what connections to plugins have in common.
func dialOptions() []grpc.DialOption {
	return append(proto.DialOptions(),
		grpc.WithInitialWindowSize(proto.Window), grpc.WithInitialConnWindowSize(proto.Window),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(proto.MaxMessage), grpc.MaxCallSendMsgSize(proto.MaxMessage)),
		grpc.WithDisableServiceConfig())
}
