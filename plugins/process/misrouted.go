package process

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	protobuf "google.golang.org/protobuf/proto"
)

// maxMisses is how often in a row a call may reach an instance that does not have its driver. After that, the load
// balancer is taken to have dropped the right instance. The connection is closed, so the driver is opened in another.
const maxMisses = 200

// isMisrouted reports whether a call has reached an instance that does not have its driver. It has had no effect then.
func isMisrouted(err error) bool {
	return status.Code(err) == codes.FailedPrecondition &&
		strings.HasPrefix(status.Convert(err).Message(), "no open driver")
}

// call is a grpc.UnaryClientInterceptor.
func (r *router) call(
	ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
	options ...grpc.CallOption,
) (err error) {
	isHedgedAsAWhole := method == pluginpb.Plugin_Describe_FullMethodName
	for range maxMisses {
		if r.awaitsAcknowledgements() && !isHedgedAsAWhole {
			return invokeAcknowledged(ctx, method, request, reply, conn, options)
		}
		err = invoke(ctx, method, request, reply, conn, options...)
		if !isMisrouted(err) {
			return err
		}
		r.balanced.Store(true)
	}
	_ = conn.Close() // fails if another call has closed it
	return err
}

// stream is a grpc.StreamClientInterceptor.
func (r *router) stream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, streamer grpc.Streamer,
	options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	open := func(ctx context.Context) (grpc.ClientStream, error) {
		return streamer(ctx, desc, conn, method, options...)
	}
	if slices.Contains(options, grpc.CallOption(unrouted{})) {
		return open(ctx)
	}
	reopen := func() (grpc.ClientStream, error) {
		if r.awaitsAcknowledgements() {
			return reach(ctx, conn, open)
		}
		return open(ctx)
	}
	if method == pluginpb.Plugin_Open_FullMethodName { // which any instance can serve
		return reopen()
	}
	s := &repeatingStream{router: r, conn: conn, reopen: reopen}
	if r.awaitsAcknowledgements() { // RecvMsg opens the stream, so that no sender waits for that
		return s, nil
	}
	var err error
	s.ClientStream, err = open(ctx)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// repeatingStream keeps what it has sent until the first response shows that it has reached its driver.
type repeatingStream struct {
	router  *router
	conn    *grpc.ClientConn
	reopen  func() (grpc.ClientStream, error)
	settled atomic.Bool // the stream will not be replaced

	mu                sync.Mutex // guards all below until settled is set; only RecvMsg replaces the stream
	grpc.ClientStream            // nil until RecvMsg has opened it
	sent              []protobuf.Message
	sendClosed        bool
}

// SendMsg implements grpc.ClientStream.
func (s *repeatingStream) SendMsg(m any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.settled.Load() {
		s.sent = nil
		return s.ClientStream.SendMsg(m)
	}
	s.sent = append(s.sent, protobuf.Clone(m.(protobuf.Message))) // the caller reuses its buffers
	if s.ClientStream == nil {
		return nil
	}
	if err := s.ClientStream.SendMsg(m); !errors.Is(err, io.EOF) {
		return err
	}
	return nil // RecvMsg repeats the message, or says why the stream has ended
}

// CloseSend implements grpc.ClientStream.
func (s *repeatingStream) CloseSend() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sendClosed = true
	if s.ClientStream == nil {
		return nil
	}
	return s.ClientStream.CloseSend()
}

// RecvMsg implements grpc.ClientStream.
func (s *repeatingStream) RecvMsg(m any) (err error) {
	if s.settled.Load() {
		return s.ClientStream.RecvMsg(m)
	}
	if s.ClientStream == nil {
		if err := s.repeat(); err != nil {
			return err
		}
	}
	defer s.settled.Store(true)
	for range maxMisses {
		err = s.ClientStream.RecvMsg(m)
		if !isMisrouted(err) {
			return err
		}
		s.router.balanced.Store(true)
		if err := s.repeat(); err != nil {
			return err
		}
	}
	_ = s.conn.Close() // fails if another call has closed it
	return err
}

// repeat sends everything again on a new stream.
func (s *repeatingStream) repeat() error {
	next, err := s.reopen()
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ClientStream = next
	for _, m := range s.sent {
		_ = next.SendMsg(m) // RecvMsg reports a failure
	}
	if s.sendClosed {
		return next.CloseSend()
	}
	return nil
}
