package plugin

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"google.golang.org/grpc"
	protobuf "google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
)

// remoteHost implements host.Host for a driver in a plugin process. It sends the driver's requests to the broker over
// the Open stream.
type remoteHost struct {
	log     *slog.Logger
	clock   clock
	sending sync.Mutex // serializes stream.Send
	stream  grpc.BidiStreamingServer[pluginpb.FromBroker, pluginpb.ToBroker]

	// closing is the broker's close request, or nil if the stream ended without one. It is written before gone is
	// closed, and read afterwards.
	closing *pluginpb.CloseRequest
	gone    chan struct{} // closed when the broker has sent a close request or disconnected

	mu      sync.Mutex // guards all below
	pending map[uint64]chan *pluginpb.Answer
	lastID  uint64
}

var _ host.Host = (*remoteHost)(nil)

func (h *remoteHost) send(m *pluginpb.ToBroker) error {
	h.sending.Lock()
	defer h.sending.Unlock()
	return h.stream.Send(m)
}

// receive dispatches the broker's responses until a close request arrives or the stream ends.
func (h *remoteHost) receive() {
	defer close(h.gone)
	for {
		m, err := h.stream.Recv()
		if err != nil {
			return
		}
		h.closing = m.GetClose()
		if h.closing != nil {
			return
		}
		if answer := m.GetAnswer(); answer != nil {
			h.mu.Lock()
			waiting := h.pending[answer.GetId()]
			delete(h.pending, answer.GetId())
			h.mu.Unlock()
			if waiting != nil {
				waiting <- answer
			}
		}
	}
}

// call sends a request to the broker and waits for the response.
func (h *remoteHost) call(ctx context.Context, request *pluginpb.Request) (*pluginpb.Answer, error) {
	// gRPC ends the stream, and with it the driver, if it cannot encode a message, as for a subject that is not UTF-8.
	if _, err := protobuf.Marshal(request); err != nil {
		return nil, fmt.Errorf("the request cannot be sent to the broker: %w", err)
	}
	answers := make(chan *pluginpb.Answer, 1)
	h.mu.Lock()
	h.lastID++
	request.Id = h.lastID
	h.pending[request.Id] = answers
	h.mu.Unlock()
	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.pending, request.Id)
	}()
	if err := h.send(&pluginpb.ToBroker{Message: &pluginpb.ToBroker_Request{Request: request}}); err != nil {
		return nil, host.ErrClosed
	}
	select {
	case answer := <-answers:
		return answer, proto.DecodeFailure(answer.GetFailure())
	case <-h.gone:
		return nil, host.ErrClosed
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// hostCallTimeout limits the requests that the broker answers itself: all except Ask.
const hostCallTimeout = 10 * time.Second

// callWithTimeout is call with a timeout of hostCallTimeout.
func (h *remoteHost) callWithTimeout(request *pluginpb.Request) (*pluginpb.Answer, error) {
	ctx, cancel := context.WithTimeout(context.Background(), hostCallTimeout)
	defer cancel()
	return h.call(ctx, request)
}

// Log implements host.Host.
func (h *remoteHost) Log() *slog.Logger { return h.log }

// Now implements host.Host.
func (h *remoteHost) Now() time.Time { return h.clock.now() }

// Announce implements host.Host.
func (h *remoteHost) Announce(change host.Change) error {
	_, err := h.callWithTimeout(&pluginpb.Request{Request: &pluginpb.Request_Announce{
		Announce: &pluginpb.Announce{Account: change.Account, Key: change.Key},
	}})
	return err
}

// Server implements host.Speaker.
func (h *remoteHost) Server() (host.Server, error) {
	answer, err := h.callWithTimeout(&pluginpb.Request{
		Request: &pluginpb.Request_Server{Server: &pluginpb.DescribeServer{}},
	})
	if err != nil {
		return host.Server{}, err
	}
	m := answer.GetServer()
	return host.Server{
		ID: m.GetId(), Name: m.GetName(), Version: m.GetVersion(), Host: m.GetHost(),
		Cluster: m.GetCluster(), Tags: m.GetTags(), XKey: m.GetXkey(),
	}, nil
}

// Ask implements host.Speaker.
func (h *remoteHost) Ask(ctx context.Context, r host.Request) ([]byte, error) {
	m := &pluginpb.Ask{Account: cmp.Or(r.Account, accountOf(ctx)), Subject: r.Subject, Header: r.Header, Body: r.Body}
	if deadline, ok := ctx.Deadline(); ok {
		m.Timeout = durationpb.New(time.Until(deadline))
	}
	answer, err := h.call(ctx, &pluginpb.Request{Request: &pluginpb.Request_Ask{Ask: m}})
	return answer.GetData(), err
}

// Sign implements host.Speaker.
func (h *remoteHost) Sign(data []byte) ([]byte, error) {
	answer, err := h.callWithTimeout(&pluginpb.Request{
		Request: &pluginpb.Request_Sign{Sign: &pluginpb.Sign{Data: data}},
	})
	return answer.GetData(), err
}

// Seal implements host.Speaker.
func (h *remoteHost) Seal(data []byte, recipient string) ([]byte, error) {
	seal := &pluginpb.Seal{Data: data, Recipient: recipient}
	answer, err := h.callWithTimeout(&pluginpb.Request{Request: &pluginpb.Request_Seal{Seal: seal}})
	return answer.GetData(), err
}

// Unseal implements host.Speaker.
func (h *remoteHost) Unseal(data []byte, sender string) ([]byte, error) {
	unseal := &pluginpb.Unseal{Data: data, Sender: sender}
	answer, err := h.callWithTimeout(&pluginpb.Request{Request: &pluginpb.Request_Unseal{Unseal: unseal}})
	return answer.GetData(), err
}
