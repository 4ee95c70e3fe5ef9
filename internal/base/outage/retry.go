package outage

import (
	"errors"
	"time"
)

type throttled struct {
	error
	pause time.Duration
}

func (t throttled) Unwrap() error { return t.error }

// Throttled returns an error with the text and the chain of err, for a backend that asks for fewer requests. pause is
// how long it asks to be left alone, or zero if it does not say.
func Throttled(err error, pause time.Duration) error { return throttled{err, pause} }

// RetryAfter returns the pause that was given to [Throttled], and whether err comes from there.
func RetryAfter(err error) (time.Duration, bool) {
	t, found := errors.AsType[throttled](err)
	return t.pause, found
}
