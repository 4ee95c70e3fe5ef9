package process

import (
	"math/rand/v2"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

// pace is how patiently plugins are started again, and asked how they are.
type pace struct {
	first, longest time.Duration // to wait before another start
	starts         int           // that may fail in a row, without a call answered in between, before it is given up
	check          time.Duration // between two questions whether it still answers
	answer         time.Duration // to answer that
	start          time.Duration // to start and to open
	close          time.Duration // to close, when the caller has more patience than that
}

var defaultPace = pace{
	first: 100 * time.Millisecond, longest: 30 * time.Second, starts: 12,
	check: 10 * time.Second, answer: 5 * time.Second, start: 30 * time.Second, close: time.Minute,
}

// wait is how long to wait after so many failures in a row, 1 or more: each time twice as long,
// and by chance up to half less, so that plugins which failed together do not start together.
func (p *pace) wait(failures int) time.Duration {
	delay := wait.Delay(p.first, p.longest, failures-1)
	return delay - rand.N(delay/2+1)
}
