package process

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/storage"
)

// A store that is reopened before the end of its plugin is known has what comes of the next one.
func TestReopenedWhileThePluginEnds(t *testing.T) {
	dying := &session{over: make(chan struct{})}
	s := &store{supervisor: &supervisor{current: dying, changed: make(chan struct{})}, of: dying, writer: new(writer)}
	next := errors.New("what came of the next plugin")
	conn, err := grpc.NewClient("unix:/nowhere", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithUnaryInterceptor(func(context.Context, string, any, any, *grpc.ClientConn, grpc.UnaryInvoker, ...grpc.CallOption) error {
			close(dying.over)
			s.setState(artefact.Stopped, nil, next)
			return status.Error(codes.Unavailable, "connection refused")
		}))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	dying.connection = &connection{conn: conn}
	if _, err := s.Reopen(t.Context()); !errors.Is(err, next) {
		t.Errorf("error %v", err)
	}
}

// silentStream is the stream of batches to a plugin that does not answer.
type silentStream struct {
	grpc.ClientStream
	ended chan struct{}
}

func (silentStream) Send(*pluginpb.Frame) error { return nil }

func (silentStream) CloseSend() error { return nil }

func (s silentStream) Recv() (*pluginpb.Frame, error) {
	<-s.ended
	return nil, status.Error(codes.Canceled, "the connection is closing")
}

func TestCloseThatIsCutShortFailsAllBatchesBeforeItReturns(t *testing.T) {
	t.Parallel()
	for _, batches := range []int{0, 1, 2, 100} {
		t.Run(fmt.Sprint(batches, " batches"), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				stream := silentStream{ended: make(chan struct{})}
				s := &store{
					supervisor: &supervisor{changed: make(chan struct{}), ended: make(chan struct{}), forget: func() {}},
					writer:     newWriter(stream, &storage.Opening{Epoch: 1}, func() int64 { return 0 }, func() {}),
				}
				s.cancel = func() { close(s.ended) }
				results := make(chan error, 2*batches)
				for i := range batches {
					batch := &storage.Batch{Epoch: 1, Number: uint64(i + 1)}
					if err := s.Submit(batch, func(err error) { results <- err }); err != nil {
						t.Fatal(err)
					}
				}
				ctx, cancel := context.WithCancel(t.Context())
				cancel()
				if _, err := s.Close(ctx); !errors.Is(err, context.Canceled) {
					t.Errorf("Close returns %v", err)
				}
				atClose := len(results)
				close(stream.ended)
				synctest.Wait()
				if atClose != batches || len(results) != batches {
					t.Errorf("%d batches were done when Close returned, and %d are now", atClose, len(results))
				}
				for len(results) > 0 {
					if err := <-results; err == nil {
						t.Error("a batch has succeeded without an answer")
					}
				}
			})
		})
	}
}
