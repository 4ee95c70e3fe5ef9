package process

import (
	"context"
	"errors"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

// lastAttemptsInterval is the time between the attempts of CloseIfDown.
const lastAttemptsInterval = 500 * time.Millisecond

// CloseIfDown closes the store unless its plugin responds by a time, so that calls fail instead of waiting for it. It
// then returns why the plugin is down. The plugin always gets one more attempt, or one whole health check.
func (s *store) CloseIfDown(ctx context.Context, until time.Time) error {
	_, down := s.responding(ctx)
	for isFirst := !errors.Is(down, errHangs); down != nil && (isFirst || time.Now().Before(until)); isFirst = false {
		s.retryNow()
		if !wait.Sleep(ctx, lastAttemptsInterval) {
			break
		}
		_, down = s.responding(ctx)
	}
	if down != nil {
		_, _ = s.close(ctx) // down is the more useful error
	}
	return down
}
