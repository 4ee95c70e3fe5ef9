package process

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/trellismq/trellis/sdk/artefact"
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
