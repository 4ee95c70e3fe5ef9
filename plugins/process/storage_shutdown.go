package process

import (
	"cmp"
	"context"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// lastAttemptsInterval is the time between the attempts of AwaitHealthy.
const lastAttemptsInterval = 500 * time.Millisecond

// AwaitHealthy waits until the plugin passes a health check, and cuts the back-off before its restarts short. When ctx
// ends, it returns why the plugin is down. Unlike responding, it leaves a plugin that hangs running.
func (s *store) AwaitHealthy(ctx context.Context) error {
	for {
		down := s.checkOnce(ctx)
		if down == nil {
			return nil
		}
		s.retryNow()
		if !wait.Sleep(ctx, lastAttemptsInterval) {
			return down
		}
	}
}

func (s *store) checkOnce(ctx context.Context) error {
	if current := s.running(); current != nil {
		err := s.askHealth(current.context(ctx), current)
		if status.Code(err) == codes.DeadlineExceeded || endOf(ctx) != nil {
			return errHangs
		}
		if !current.lost(err) {
			return nil
		}
	}
	return cmp.Or(s.currentStatus().Reason, errExited)
}
