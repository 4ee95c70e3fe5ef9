package plugin

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
)

// closeTimeout is how long drivers may take to close when the broker did not say.
const closeTimeout = 10 * time.Second

// server serves what the drivers open.
type server struct {
	pluginpb.UnimplementedPluginServer
	drivers Drivers
	log     *slog.Logger

	mu        sync.Mutex // guards all below
	instances map[uint64]*instance
	last      uint64
	open      sync.WaitGroup // of instances; added to under mu
}

func newServer(d Drivers, log *slog.Logger) *server {
	return &server{drivers: d, log: log, instances: make(map[uint64]*instance)}
}

func (s *server) register(g *grpc.Server) {
	pluginpb.RegisterPluginServer(g, s)
	if s.drivers.Auth != nil {
		pluginpb.RegisterAuthenticatorServer(g, authenticatorServer{server: s})
	}
	if s.drivers.Transform != nil {
		pluginpb.RegisterTransformerServer(g, transformerServer{server: s})
	}
	if s.drivers.Storage != nil {
		pluginpb.RegisterStoreServer(g, storeServer{server: s})
	}
}

// drain waits until everything is closed that was open.
func (s *server) drain() { s.open.Wait() }

// Describe implements pluginpb.PluginServer.
func (s *server) Describe(context.Context, *pluginpb.DescribeRequest) (*pluginpb.DescribeResponse, error) {
	text, err := json.Marshal(s.drivers.Manifest())
	if err != nil {
		return nil, err
	}
	return &pluginpb.DescribeResponse{Manifest: string(text)}, nil
}

// Open implements pluginpb.PluginServer: it opens a driver, and closes it when the broker
// says so or is gone.
func (s *server) Open(stream grpc.BidiStreamingServer[pluginpb.FromBroker, pluginpb.ToBroker]) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	request := first.GetOpen()
	if request == nil {
		return status.Error(codes.InvalidArgument, "the first message must be an open request")
	}
	i := newInstance(stream, s.log, request.GetNow())
	listening := make(chan struct{})
	go func() {
		defer close(listening)
		i.seat.listen()
	}()
	opened := s.start(stream.Context(), i, request)
	err = i.seat.send(&pluginpb.ToBroker{Message: &pluginpb.ToBroker_Opened{Opened: opened}})
	if opened.GetFailure() != nil {
		s.open.Done()
		return err
	}
	<-listening // it ends at once when nothing could be sent
	closing := i.seat.closing
	closed := s.end(i, closing.GetTimeout())
	if closing == nil {
		return nil // nobody is there to be told
	}
	return i.seat.send(&pluginpb.ToBroker{Message: &pluginpb.ToBroker_Closed{Closed: closed}})
}

// start opens the driver of an instance.
func (s *server) start(ctx context.Context, i *instance, request *pluginpb.OpenRequest) *pluginpb.Opened {
	s.mu.Lock()
	s.last++
	i.id = s.last
	s.open.Add(1)
	s.mu.Unlock()
	opened, err := i.open(ctx, s.drivers, request)
	if err != nil {
		opened.Failure = proto.EncodeFailure(err)
		return opened
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.instances[i.id] = i
	opened.Instance = i.id
	return opened
}

// end closes an instance.
func (s *server) end(i *instance, timeout *durationpb.Duration) *pluginpb.Closed {
	defer s.open.Done()
	s.mu.Lock()
	delete(s.instances, i.id)
	s.mu.Unlock()
	limit := closeTimeout
	if timeout != nil {
		limit = timeout.AsDuration()
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return i.close(ctx)
}

// called returns the instance that a call goes into.
func (s *server) called(ctx context.Context) (*instance, error) {
	values := metadata.ValueFromIncomingContext(ctx, proto.InstanceHeader)
	if len(values) != 1 {
		return nil, status.Errorf(codes.InvalidArgument, "the header %s is missing", proto.InstanceHeader)
	}
	id, err := strconv.ParseUint(values[0], 10, 64)
	if err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "the header %s: %v", proto.InstanceHeader, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := s.instances[id]; i != nil {
		return i, nil
	}
	return nil, status.Error(codes.FailedPrecondition, fmt.Sprintf("no open driver with id %d", id))
}
