package process

import (
	"math/rand/v2"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

// timing holds the timeouts and the backoff for supervising plugins.
type timing struct {
	first, longest time.Duration // backoff before a restart
	starts         int           // consecutive failed starts, without a successful call, after which calls fail at once
	check          time.Duration // interval of health checks
	answer         time.Duration // timeout of a health check
	start          time.Duration // timeout for starting and opening
	close          time.Duration // timeout for closing
}

// stoppedRetry is the pause between the starts of a plugin that has failed too often. What it needs may be late.
const stoppedRetry = 20 * time.Second

var defaultTiming = timing{
	first: 100 * time.Millisecond, longest: 20 * time.Second, starts: 12,
	check: 10 * time.Second, answer: 5 * time.Second, start: 30 * time.Second, close: time.Minute,
}

// wait returns the delay after the given number of consecutive failures, at least 1. It doubles each time, with up to
// 50 % jitter, so that plugins that failed together do not restart together.
func (p *timing) wait(failures int) time.Duration {
	delay := wait.Delay(p.first, p.longest, failures-1)
	return delay - rand.N(delay/2+1)
}
