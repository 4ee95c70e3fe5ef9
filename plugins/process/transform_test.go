package process

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc/codes"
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
