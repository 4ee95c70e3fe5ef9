package process

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

// The supervisor may close the connection of a dead plugin before a call has noticed the death.
func TestCallThatThePluginsEndCancelsHasNotTimedOut(t *testing.T) {
	t.Parallel()
	ended := &session{over: make(chan struct{})}
	close(ended.over)
	lost, err := ended.failure(t.Context(), status.Error(codes.Canceled, "grpc: the client connection is closing"))
	if !lost || err == nil || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("lost: %v, error: %v", lost, err)
	}
}

func TestCallOnABrokenConnectionIsLostAlthoughTheEndIsNoticedLate(t *testing.T) {
	t.Parallel()
	conn, err := grpc.NewClient("unix:/nowhere", grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	dying := &session{connection: &connection{conn: conn}, over: make(chan struct{})}
	time.AfterFunc(2*exitGrace, func() { close(dying.over) })
	if !dying.lost(status.Error(codes.Unavailable, "error reading from server: EOF")) {
		t.Error("the call is not repeated")
	}
}
