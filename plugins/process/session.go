package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
)

// opening holds the arguments with which a driver is opened, and reopened.
type opening struct {
	contract string
	manifest artefact.Manifest           // under which the broker calls the driver
	settings atomic.Pointer[option.JSON] // a reload can change the credentials of a store
	host     host.Host
	privacy  *privacy
	space    storage.Space // for a store
	claim    claim.Claim   // for a store
	readOnly bool          // a store must not be changed
	probe    bool          // a store need only read some documents
	existing atomic.Bool   // a store must not be created
	resets   resetHistory  // of all sessions
}

// session is a driver that is open in a plugin.
type session struct {
	*connection
	instance string // its ID in calls
	opened   *pluginpb.Opened
	stream   grpc.BidiStreamingClient[pluginpb.FromBroker, pluginpb.ToBroker]
	cancel   context.CancelFunc      // of the stream
	drop     context.CancelCauseFunc // cancels the stream too, and gives the reason
	host     host.Host
	sending  sync.Mutex    // held while something is sent
	requests chan struct{} // one for each that is being served
	served   atomic.Bool   // set after a successful call

	resets         *resetHistory
	earlyKeepalive chan struct{} // asks keepAlive not to wait for its interval

	stuck     chan struct{} // closed when a call has outlasted its deadline
	stuckOnce sync.Once

	over   chan struct{}    // closed when the plugin's stream has ended
	closed *pluginpb.Closed // its final message, or nil; written before over is closed
	broken error            // why the stream has ended; likewise
}

// errNoOpenResponse means that the plugin did not respond to Open as the protocol requires.
var errNoOpenResponse = errors.New("the plugin did not respond to Open")

// openSession opens the driver over a connection, which the session then owns.
func openSession(ctx context.Context, c *connection, o *opening) (*session, error) {
	s := &session{connection: c, host: o.host, requests: make(chan struct{}, maxRequests), over: make(chan struct{})}
	s.stuck = make(chan struct{})
	s.resets = &o.resets
	s.earlyKeepalive = make(chan struct{})
	lasting, drop := context.WithCancelCause(context.Background())
	cancel := func() { drop(nil) }
	s.cancel = cancel
	s.drop = drop
	defer context.AfterFunc(ctx, cancel)()
	var err error
	s.stream, err = pluginpb.NewPluginClient(c.conn).Open(o.withStoreContext(lasting))
	if err != nil {
		return nil, s.failed(ctx, err)
	}
	err = s.send(&pluginpb.FromBroker{Message: &pluginpb.FromBroker_Open{Open: &pluginpb.OpenRequest{
		Contract: o.contract, Settings: string(o.settings.Load().Text), Now: proto.EncodeTime(o.host.Now()),
	}}})
	for err == nil && s.opened == nil {
		var m *pluginpb.ToBroker
		m, err = s.stream.Recv()
		if err == nil {
			s.opened = m.GetOpened()
			s.serve(m.GetRequest())
		}
	}
	if err != nil {
		return nil, s.failed(ctx, err)
	}
	if s.opened.GetFailure() != nil {
		cancel()
		return nil, o.refused(s.opened)
	}
	s.instance = strconv.FormatUint(s.opened.GetInstance(), 10)
	go s.listen(lasting)
	if s.isRemote() {
		go s.keepAlive()
	}
	return s, nil
}

// failed cancels the stream and returns the cause of a failed Open.
func (s *session) failed(ctx context.Context, err error) error {
	s.cancel()
	if cause := endOf(ctx); cause != nil {
		return cause
	}
	return fmt.Errorf("%w: %w", errNoOpenResponse, err)
}

// RefusedError is the error of a driver that did not open although its plugin works.
type RefusedError struct{ Err error }

func (e *RefusedError) Error() string { return e.Err.Error() }

// Unwrap returns the reason.
func (e *RefusedError) Unwrap() error { return e.Err }

// refused returns the error of a driver that did not open, with the positions of invalid settings.
func (o *opening) refused(opened *pluginpb.Opened) error {
	if len(opened.GetComplaints()) > 0 {
		var report option.Report
		for _, c := range opened.GetComplaints() {
			at := o.settings.Load().Locate(option.Position{Line: int(c.GetLine())})
			report.Errorf(at, "%s", o.privacy.redact(c.GetText()))
		}
		return &RefusedError{report.Err()}
	}
	var found frame.Reply
	if len(opened.GetOpening()) > 0 && frame.ReadReply(opened.GetOpening(), frame.Open, &found) == nil &&
		found.Failure != nil {
		return &RefusedError{o.privacy.hide(found.Failure)}
	}
	return &RefusedError{o.decodeFailure(opened.GetFailure())}
}

// decodeFailure returns the plugin's error without its secrets, or nil.
func (o *opening) decodeFailure(m *pluginpb.Failure) error {
	return o.privacy.hide(proto.DecodeFailure(m))
}

func (s *session) send(m *pluginpb.FromBroker) error {
	s.sending.Lock()
	defer s.sending.Unlock()
	return s.stream.Send(m)
}

// listen receives the plugin's messages until the stream ends.
func (s *session) listen(lasting context.Context) {
	defer close(s.over)
	for {
		m, err := s.stream.Recv()
		if err != nil {
			s.broken = cmp.Or(context.Cause(lasting), err)
			return
		}
		s.closed = m.GetClosed()
		if s.closed != nil {
			return
		}
		s.serve(m.GetRequest())
	}
}

// context adds the session's ID to ctx, for calls into the driver.
func (s *session) context(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, proto.InstanceHeader, s.instance)
}

// exitGrace is how long a process may take to exit after it has closed its stream.
const exitGrace = 100 * time.Millisecond

// why returns why the plugin is gone. Call it after over is closed.
func (s *session) why() error {
	if s.ended == nil {
		return s.broken
	}
	select {
	case <-s.ended:
		return s.connection.reason()
	case <-time.After(exitGrace):
		return s.broken
	}
}

// errNotClosed means that the driver did not confirm Close.
var errNotClosed = errors.New("the plugin exited before Close completed")

// end closes the driver and the connection. It returns the driver's final message.
func (s *session) end(ctx context.Context) (*pluginpb.Closed, error) {
	defer s.connection.close()
	return s.finish(ctx)
}

// finish closes the driver and leaves its plugin running.
func (s *session) finish(ctx context.Context) (*pluginpb.Closed, error) {
	defer s.cancel()
	request := new(pluginpb.CloseRequest)
	if deadline, ok := ctx.Deadline(); ok {
		request.Timeout = durationpb.New(time.Until(deadline))
	}
	if err := s.send(&pluginpb.FromBroker{Message: &pluginpb.FromBroker_Close{Close: request}}); err != nil {
		return nil, errNotClosed
	}
	select {
	case <-s.over:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if s.closed == nil {
		return nil, errNotClosed
	}
	return s.closed, proto.DecodeFailure(s.closed.GetFailure())
}

// abandon closes a session without closing its driver.
func (s *session) abandon() {
	s.cancel()
	s.connection.close()
}

// gone reports whether the plugin's stream has ended.
func (s *session) gone() bool {
	select {
	case <-s.over:
		return true
	default:
		return false
	}
}

// lost reports whether a call failed because the plugin is gone, as opposed to an error that it returned.
func (s *session) lost(err error) bool {
	if code := status.Code(err); code != codes.Unavailable && code != codes.Canceled &&
		code != codes.FailedPrecondition && !isReset(err) &&
		!errors.Is(err, io.EOF) { // Send reports only io.EOF for an ended stream
		return false
	}
	if s.endsWithin(exitGrace) {
		return true
	}
	// A broken connection ends the session too, but on a busy machine listen can be late to notice.
	return s.conn.GetState() != connectivity.Ready && s.endsWithin(exitTimeout)
}

// endsWithin waits for the session to be over, and reports whether it is.
func (s *session) endsWithin(limit time.Duration) bool {
	select {
	case <-s.over:
		return true
	case <-time.After(limit):
		return s.gone()
	}
}
