package consumer

import (
	"cmp"
	"context"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// longPathPrefix returns the tokens before the stream's name in the long form of ack and flow control subjects.
func longPathPrefix(e *env.Stream) string {
	return cmp.Or(e.Domain, "_") + "." + broker.ShortHash(e.Account) + "."
}

// Patterns match the pull requests and acknowledgements to all consumers of the stream.
func (s *Set) Patterns() []string { return append(s.ackPatterns(), wire.PullPrefix+s.env.Name+".*") }

// PullSubjects returns the subjects on which the consumers take pull requests.
func (s *Set) PullSubjects() (subjects []string) {
	for _, c := range s.All() {
		subjects = append(subjects, c.pullSubjects()...)
	}
	return subjects
}

func (s *Set) ackPatterns() []string {
	path := s.env.Name + ".*."
	return []string{
		wire.AckPrefix + path + shortAckTokens,
		wire.AckPrefix + longPathPrefix(s.env) + path + longAckTokens,
	}
}

// Suspend stops deliveries until Resume, and waits until those in progress are sent or ctx ends. A delivery that is
// committed but not sent when the leadership ends would be repeated only after its ack wait.
func (s *Set) Suspend(ctx context.Context) {
	s.suspended.Store(true)
	s.callAll(ctx, func(*Consumer) {})
}

// callAll runs a task on the goroutine of each consumer, and waits until all have run or ctx ends.
func (s *Set) callAll(ctx context.Context, task func(*Consumer)) {
	consumers := s.All()
	done := make(chan struct{}, len(consumers))
	for _, c := range consumers {
		c.post(func() {
			task(c)
			done <- struct{}{}
		})
	}
	for range consumers {
		select {
		case <-done:
		case <-ctx.Done():
			return
		}
	}
}

// Resume undoes Suspend.
func (s *Set) Resume() {
	s.suspended.Store(false)
	for _, c := range s.All() {
		c.wake(time.Time{})
	}
}
