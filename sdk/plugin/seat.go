package plugin

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"
)

// seat is the broker as a driver sees it: what it asks goes over the call in which it was
// opened.
type seat struct {
	log     *slog.Logger
	clock   clock
	sending sync.Mutex // held while something is sent
	stream  grpc.BidiStreamingServer[pluginpb.FromBroker, pluginpb.ToBroker]

	// closing is what the broker said at the end, nil when it said nothing. It is written
	// before gone is closed, and read after.
	closing *pluginpb.CloseRequest
	gone    chan struct{} // closed when the broker listens no more

	mu    sync.Mutex // guards all below
	asked map[uint64]chan *pluginpb.Answer
	last  uint64
}

var _ host.Host = (*seat)(nil)

func (s *seat) send(m *pluginpb.ToBroker) error {
	s.sending.Lock()
	defer s.sending.Unlock()
	return s.stream.Send(m)
}

// listen takes what the broker says until it says close or is gone.
func (s *seat) listen() {
	defer close(s.gone)
	for {
		m, err := s.stream.Recv()
		if err != nil {
			return
		}
		s.closing = m.GetClose()
		if s.closing != nil {
			return
		}
		if answer := m.GetAnswer(); answer != nil {
			s.mu.Lock()
			waiting := s.asked[answer.GetId()]
			delete(s.asked, answer.GetId())
			s.mu.Unlock()
			if waiting != nil {
				waiting <- answer
			}
		}
	}
}

// ask sends a request and waits for the answer.
func (s *seat) ask(ctx context.Context, request *pluginpb.Request) (*pluginpb.Answer, error) {
	answers := make(chan *pluginpb.Answer, 1)
	s.mu.Lock()
	s.last++
	request.Id = s.last
	s.asked[request.Id] = answers
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.asked, request.Id)
	}()
	if err := s.send(&pluginpb.ToBroker{Message: &pluginpb.ToBroker_Request{Request: request}}); err != nil {
		return nil, host.ErrClosed
	}
	select {
	case answer := <-answers:
		return answer, proto.DecodeFailure(answer.GetFailure())
	case <-s.gone:
		return nil, host.ErrClosed
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// patience is how long a driver waits for answers of the broker itself.
const patience = 10 * time.Second

// demand is ask for what the broker answers by itself.
func (s *seat) demand(request *pluginpb.Request) (*pluginpb.Answer, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return s.ask(ctx, request)
}

// Log implements host.Host.
func (s *seat) Log() *slog.Logger { return s.log }

// Now implements host.Host.
func (s *seat) Now() time.Time { return s.clock.now() }

// Announce implements host.Host.
func (s *seat) Announce(change host.Change) error {
	_, err := s.demand(&pluginpb.Request{Request: &pluginpb.Request_Announce{
		Announce: &pluginpb.Announce{Account: change.Account, Key: change.Key},
	}})
	return err
}

// Server implements host.Speaker.
func (s *seat) Server() (host.Server, error) {
	answer, err := s.demand(&pluginpb.Request{Request: &pluginpb.Request_Server{Server: &pluginpb.DescribeServer{}}})
	if err != nil {
		return host.Server{}, err
	}
	m := answer.GetServer()
	return host.Server{
		ID: m.GetId(), Name: m.GetName(), Version: m.GetVersion(), Host: m.GetHost(), Cluster: m.GetCluster(), Tags: m.GetTags(), XKey: m.GetXkey(),
	}, nil
}

// Ask implements host.Speaker.
func (s *seat) Ask(ctx context.Context, r host.Request) ([]byte, error) {
	m := &pluginpb.Ask{Account: r.Account, Subject: r.Subject, Header: r.Header, Body: r.Body}
	if deadline, ok := ctx.Deadline(); ok {
		m.Timeout = durationpb.New(time.Until(deadline))
	}
	answer, err := s.ask(ctx, &pluginpb.Request{Request: &pluginpb.Request_Ask{Ask: m}})
	return answer.GetData(), err
}

// Sign implements host.Speaker.
func (s *seat) Sign(data []byte) ([]byte, error) {
	answer, err := s.demand(&pluginpb.Request{Request: &pluginpb.Request_Sign{Sign: &pluginpb.Sign{Data: data}}})
	return answer.GetData(), err
}

// Seal implements host.Speaker.
func (s *seat) Seal(data []byte, recipient string) ([]byte, error) {
	answer, err := s.demand(&pluginpb.Request{Request: &pluginpb.Request_Seal{Seal: &pluginpb.Seal{Data: data, Recipient: recipient}}})
	return answer.GetData(), err
}

// Unseal implements host.Speaker.
func (s *seat) Unseal(data []byte, sender string) ([]byte, error) {
	answer, err := s.demand(&pluginpb.Request{Request: &pluginpb.Request_Unseal{Unseal: &pluginpb.Unseal{Data: data, Sender: sender}}})
	return answer.GetData(), err
}
