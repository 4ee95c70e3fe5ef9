package consumer

import "time"

const (
	// minBacklog is the number of undelivered messages from which a consumer is catching up.
	minBacklog = 100
	// catchUpSpan is the time after such a delivery in which its next request or acknowledgement is expected.
	catchUpSpan = time.Second
)

// noteRemaining records how many messages a consumer has left after a delivery.
func (s *Set) noteRemaining(remaining uint64, now int64) {
	if remaining >= minBacklog {
		s.catchUpUntil.Store(now + int64(catchUpSpan))
	}
}

// CatchesUp reports whether a consumer is working through a backlog. Its speed then depends on how soon its requests
// and acknowledgements are handled.
func (s *Set) CatchesUp() bool {
	until := s.catchUpUntil.Load()
	return until != 0 && s.env.Now() < until
}
