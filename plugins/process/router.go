package process

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// A load balancer may send a call to an instance that is frozen, which looks like a slow driver. So behind one, the
// broker sends a call's messages only after the plugin has acknowledged the call. Until then it can start the call
// again without running it twice.

const (
	// hedgeDelay is how long an attempt may be without a response before another one starts beside it.
	hedgeDelay = 150 * time.Millisecond
	// maxHedges limits those further attempts.
	maxHedges = 64
	// probeTimeout is how long a plugin has to show that its acknowledgements arrive. A proxy may hold them back.
	probeTimeout = 3 * time.Second
)

// router takes the calls of one connection to their driver. It is safe for concurrent use.
type router struct {
	// balanced is set when the calls have turned out to reach several instances.
	balanced atomic.Bool
	// acknowledges is set when an acknowledgement has arrived.
	acknowledges atomic.Bool
}

func (r *router) awaitsAcknowledgements() bool { return r.balanced.Load() && r.acknowledges.Load() }

// learn finds out from samples of the instances how calls must be made.
func (r *router) learn(ctx context.Context, conn *grpc.ClientConn, sampled []description) {
	for _, d := range sampled {
		if d.process == "" {
			return
		}
		if d.wasHedged || d.process != sampled[0].process {
			r.balanced.Store(true)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	bidirectional := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	probe, err := reach(ctx, conn, func(ctx context.Context) (grpc.ClientStream, error) {
		return conn.NewStream(ctx, bidirectional, pluginpb.Plugin_Open_FullMethodName, unrouted{})
	})
	if err != nil {
		return
	}
	r.acknowledges.Store(true)
	_ = probe.CloseSend()                     // never fails
	_ = probe.RecvMsg(new(pluginpb.ToBroker)) // the end of the stream; a load balancer may limit how many are cancelled
}

// processIn returns the ID of the plugin's process in the header of a response, or "".
func processIn(header metadata.MD) string {
	if values := header.Get(proto.AcknowledgeHeader); len(values) > 0 {
		return values[0]
	}
	return ""
}

// unrouted marks a stream that the router leaves as it is.
type unrouted struct{ grpc.EmptyCallOption }

// invokeAcknowledged makes a unary call, and sends the request only to the instance that has acknowledged it.
func invokeAcknowledged(
	ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, options []grpc.CallOption,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	options = append(slices.Clip(options), grpc.CallOption(unrouted{}))
	stream, err := reach(ctx, conn, func(ctx context.Context) (grpc.ClientStream, error) {
		return conn.NewStream(ctx, new(grpc.StreamDesc), method, options...)
	})
	if err != nil {
		return err
	}
	if err := stream.SendMsg(request); err != nil {
		return err
	}
	return stream.RecvMsg(reply)
}

var errNotAcknowledged = errors.New("the plugin has responded before it got a request")

// reach returns a stream that the plugin has acknowledged, and on which nothing has been sent. ctx must end eventually.
func reach(
	ctx context.Context, conn *grpc.ClientConn, open func(context.Context) (grpc.ClientStream, error),
) (grpc.ClientStream, error) {
	ctx = metadata.AppendToOutgoingContext(ctx, proto.AcknowledgeHeader, "1")
	stream, _, err := hedge(ctx, func(ctx context.Context) (stream grpc.ClientStream, err error) {
		for range maxMisses {
			stream, err = open(ctx)
			if err == nil {
				err = awaitAcknowledgement(stream)
			}
			if !isMisrouted(err) {
				return stream, err
			}
		}
		_ = conn.Close() // fails if another call has closed it
		return nil, err
	})
	return stream, err
}

func awaitAcknowledgement(stream grpc.ClientStream) error {
	header, _ := stream.Header() // RecvMsg has the error
	if processIn(header) != "" {
		return nil
	}
	if err := stream.RecvMsg(new(pluginpb.Frame)); err != nil {
		return err
	}
	return errNotAcknowledged
}

// hedge starts an attempt, and another one after each hedgeDelay. It returns the result of the first that ends, and
// whether that has overtaken another. The context of that attempt lasts as long as ctx; the others are cancelled.
func hedge[T any](ctx context.Context, attempt func(context.Context) (T, error)) (_ T, overtook bool, _ error) {
	type result struct {
		number int
		value  T
		err    error
	}
	results := make(chan result, 1+maxHedges)
	var cancels []context.CancelFunc
	var attempts sync.WaitGroup
	defer attempts.Wait()
	delays := time.NewTicker(hedgeDelay)
	defer delays.Stop()
	for {
		if number := len(cancels); number <= maxHedges {
			own, cancel := context.WithCancel(ctx)
			cancels = append(cancels, cancel)
			attempts.Go(func() {
				value, err := attempt(own)
				results <- result{number, value, err}
			})
		}
		select {
		case <-delays.C:
		case first := <-results:
			for number, cancel := range cancels {
				if number != first.number || first.err != nil {
					cancel()
				}
			}
			return first.value, first.number > 0, first.err
		}
	}
}
