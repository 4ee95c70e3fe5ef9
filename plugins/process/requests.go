package process

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
)

// maxRequests limits the concurrent requests of one driver. Further messages wait.
const maxRequests = 1024

// serve handles a request of the driver, which may be nil.
func (s *session) serve(request *pluginpb.Request) {
	if request == nil {
		return
	}
	s.requests <- struct{}{}
	go func() {
		defer func() { <-s.requests }()
		answer, err := s.answer(request)
		if answer == nil {
			answer = new(pluginpb.Answer)
		}
		answer.Id, answer.Failure = request.GetId(), proto.EncodeFailure(err)
		_ = s.send(&pluginpb.FromBroker{Message: &pluginpb.FromBroker_Answer{Answer: answer}}) // may have exited
	}()
}

func (s *session) answer(request *pluginpb.Request) (*pluginpb.Answer, error) {
	switch r := request.GetRequest().(type) {
	case *pluginpb.Request_Announce:
		return nil, s.host.Announce(host.Change{Account: r.Announce.GetAccount(), Key: r.Announce.GetKey()})
	case *pluginpb.Request_Server:
		server, err := s.host.Server()
		return &pluginpb.Answer{Server: &pluginpb.Server{
			Id:      server.ID,
			Name:    server.Name,
			Version: server.Version,
			Host:    server.Host,
			Cluster: server.Cluster,
			Tags:    server.Tags,
			Xkey:    server.XKey,
		}}, err
	case *pluginpb.Request_Ask:
		return s.ask(r.Ask)
	case *pluginpb.Request_Sign:
		return data(s.host.Sign(r.Sign.GetData()))
	case *pluginpb.Request_Seal:
		return data(s.host.Seal(r.Seal.GetData(), r.Seal.GetRecipient()))
	case *pluginpb.Request_Unseal:
		return data(s.host.Unseal(r.Unseal.GetData(), r.Unseal.GetSender()))
	case *pluginpb.Request_Lookup:
		return s.lookup(r.Lookup)
	case *pluginpb.Request_Increment:
		return s.increment(r.Increment)
	case *pluginpb.Request_VerifyPassword:
		return s.verifyPassword(r.VerifyPassword)
	}
	return nil, fmt.Errorf("unknown host request: %w", host.ErrNotGranted)
}

func data(bytes []byte, err error) (*pluginpb.Answer, error) {
	return &pluginpb.Answer{Data: bytes}, err
}

// ask sends a request on behalf of the driver. It ends with the session.
func (s *session) ask(m *pluginpb.Ask) (*pluginpb.Answer, error) {
	ctx := s.stream.Context()
	if m.GetTimeout() != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, m.GetTimeout().AsDuration())
		defer cancel()
	}
	return data(s.host.Ask(ctx, host.Request{
		Account: m.GetAccount(), Subject: m.GetSubject(), Header: m.GetHeader(), Body: m.GetBody(),
	}))
}

func (s *session) lookup(m *pluginpb.Lookup) (*pluginpb.Answer, error) {
	if h, ok := s.host.(*authHost); ok {
		return h.lookup(m)
	}
	ctx, services, err := s.services(m.GetAccount())
	if err != nil {
		return nil, err
	}
	value, found, err := services.Lookup(ctx, string(m.GetBucket()), string(m.GetKey()))
	return &pluginpb.Answer{Data: value, Found: found}, err
}

func (s *session) increment(m *pluginpb.Increment) (*pluginpb.Answer, error) {
	ctx, services, err := s.services(m.GetAccount())
	if err != nil {
		return nil, err
	}
	count, err := services.Increment(ctx, string(m.GetKey()), m.GetDelta(), m.GetTtl().AsDuration())
	return &pluginpb.Answer{Count: count}, err
}
