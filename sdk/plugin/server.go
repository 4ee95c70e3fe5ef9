package plugin

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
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

// closeTimeout is the time limit for closing a driver if the broker sent none.
const closeTimeout = 10 * time.Second

// server implements the Plugin gRPC service, and tracks the open instances.
type server struct {
	pluginpb.UnimplementedPluginServer
	drivers Drivers
	log     *slog.Logger
	id      string // see proto.AcknowledgeHeader

	mu        sync.Mutex // guards all below
	instances map[uint64]*instance
	open      sync.WaitGroup // counts instances; Add is called under mu
}

func newServer(d Drivers, log *slog.Logger) *server {
	id := strconv.FormatUint(rand.Uint64(), 10)
	return &server{drivers: d, log: log, id: id, instances: make(map[uint64]*instance)}
}

func (s *server) register(g grpc.ServiceRegistrar) {
	pluginpb.RegisterPluginServer(g, s)
	if s.drivers.Auth != nil {
		pluginpb.RegisterAuthenticatorServer(g, authenticatorServer{server: s})
		pluginpb.RegisterAuthorizerServer(g, authenticatorServer{server: s})
	}
	if s.drivers.Transform != nil {
		pluginpb.RegisterTransformerServer(g, transformerServer{server: s})
	}
	if s.drivers.Storage != nil {
		pluginpb.RegisterStoreServer(g, storeServer{server: s})
	}
}

// drain waits until all instances are closed.
func (s *server) drain() { s.open.Wait() }

// Describe implements pluginpb.PluginServer.
func (s *server) Describe(ctx context.Context, _ *pluginpb.DescribeRequest) (*pluginpb.DescribeResponse, error) {
	text, err := s.announceManifest(ctx)
	if err != nil {
		return nil, err
	}
	err = grpc.SetHeader(ctx, metadata.Pairs(proto.AcknowledgeHeader, s.id))
	return &pluginpb.DescribeResponse{Manifest: text}, err
}

// announceManifest returns the text of the manifest, and puts its digest into the header of the call's response.
func (s *server) announceManifest(ctx context.Context) (string, error) {
	text, err := json.Marshal(s.drivers.Manifest())
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(text)
	return string(text), grpc.SetHeader(ctx, metadata.Pairs(proto.ManifestHeader, hex.EncodeToString(sum[:])))
}

// Open implements pluginpb.PluginServer. It opens a driver, and closes it when the broker requests that or disconnects.
func (s *server) Open(stream grpc.BidiStreamingServer[pluginpb.FromBroker, pluginpb.ToBroker]) error {
	if _, err := s.announceManifest(stream.Context()); err != nil {
		return err
	}
	if err := s.acknowledge(stream); err != nil {
		return err
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	request := first.GetOpen()
	if request == nil {
		return status.Error(codes.InvalidArgument, "the first message must be an open request")
	}
	i := newInstance(stream, s.log, request.GetNow())
	receiverDone := make(chan struct{})
	go func() {
		defer close(receiverDone)
		i.host.receive()
	}()
	opened := s.openInstance(stream.Context(), i, request)
	err = i.host.send(&pluginpb.ToBroker{Message: &pluginpb.ToBroker_Opened{Opened: opened}})
	if opened.GetFailure() != nil {
		s.open.Done()
		return err
	}
	<-receiverDone // returns at once if the send failed
	closing := i.host.closing
	closed := s.closeInstance(i, closing.GetTimeout())
	if closing == nil {
		return nil // the broker has disconnected
	}
	return i.host.send(&pluginpb.ToBroker{Message: &pluginpb.ToBroker_Closed{Closed: closed}})
}

// openInstance opens the driver of i and registers the instance.
func (s *server) openInstance(ctx context.Context, i *instance, request *pluginpb.OpenRequest) *pluginpb.Opened {
	i.id = rand.Uint64() // so no other instance behind a load balancer has a driver with this ID
	s.mu.Lock()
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

// closeInstance unregisters i and closes its driver.
func (s *server) closeInstance(i *instance, timeout *durationpb.Duration) *pluginpb.Closed {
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

// lookup returns the instance that the call's metadata names.
func (s *server) lookup(ctx context.Context) (*instance, error) {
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
	// A broker knows this text, and repeats the call in the hope of another instance.
	return nil, status.Error(codes.FailedPrecondition, fmt.Sprintf("no open driver with id %d", id))
}
