package dial

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

const (
	// RetryDelay and RetryJitter are the pause between two attempts of a route or a gateway.
	RetryDelay  = time.Second
	RetryJitter = 100 * time.Millisecond

	maxBackoff = 30 * time.Second
)

// Policy holds the options that say how a [Loop] treats consecutive failures.
type Policy struct {
	Retries int  // after the first failure, until Loop.GiveUp is called
	Backoff bool // each further failure doubles the delay, up to 30 seconds
	// ErrorReports logs every n-th failure as an error, besides the first; the others are debug lines.
	// ReconnectErrorReports replaces it once a connection was established.
	ErrorReports, ReconnectErrorReports int
}

// Result says how an attempt has ended, and when the next one is due.
type Result struct {
	Err         error // why the attempt failed; nil resets the count of failures
	Established bool  // there was a connection, which is lost now
	Stop        bool  // there is no next attempt
	// The pause before the next attempt is Delay plus a random time of up to Jitter.
	Delay, Jitter time.Duration
}

// Logger receives the reports of failures.
type Logger interface {
	Errorf(format string, args ...any)
	Debugf(format string, args ...any)
}

// Logf writes one log line.
type Logf func(format string, args ...any)

// Loop keeps connecting to one remote. Its functions are called on the goroutine of [Loop.Run].
type Loop struct {
	Clock wait.Clock
	Log   Logger
	// Policy returns the current options, which a reload may change.
	Policy func() Policy
	// Attempt connects, and returns when that has failed or the connection is lost.
	Attempt func() Result
	// Report writes the line for a failure to logf. attempt counts the consecutive failures from 1.
	Report func(logf Logf, attempt int, err error)
	// GiveUp is called after each failure beyond Policy.Retries, and ends the loop by returning true. Nil never does.
	GiveUp func() bool
	// Wake ends a delay early; the jitter still follows. It may be nil.
	Wake <-chan struct{}
}

// Run makes attempts until ctx ends, a result says to stop, or the caller gives up.
func (l Loop) Run(ctx context.Context) {
	failures := 0
	reconnecting := false
	for {
		result := l.Attempt()
		if result.Stop || ctx.Err() != nil {
			return
		}
		if result.Err == nil {
			failures = 0
			reconnecting = reconnecting || result.Established
		} else {
			failures++
			policy := l.Policy()
			l.report(policy, failures, reconnecting, result.Err)
			if failures > policy.Retries && l.GiveUp != nil && l.GiveUp() {
				return
			}
			if policy.Backoff {
				result.Delay = wait.Delay(result.Delay, maxBackoff, failures-1)
			}
		}
		if !l.pause(ctx, result.Delay, rand.N(result.Jitter+1)) {
			return
		}
	}
}

func (l Loop) report(policy Policy, attempt int, reconnecting bool, err error) {
	every := policy.ErrorReports
	if reconnecting {
		every = policy.ReconnectErrorReports
	}
	logf := l.Log.Debugf
	if attempt == 1 || attempt%max(every, 1) == 0 {
		logf = l.Log.Errorf
	}
	l.Report(logf, attempt, err)
}

// pause waits between two attempts. It reports false if ctx ends first.
func (l Loop) pause(ctx context.Context, delay, jitter time.Duration) bool {
	if l.Wake == nil || delay == 0 {
		return wait.SleepOn(ctx, l.Clock, delay+jitter)
	}
	elapsed, release := l.Clock.After(delay)
	select {
	case <-elapsed:
	case <-l.Wake:
	case <-ctx.Done():
	}
	release()
	return wait.SleepOn(ctx, l.Clock, jitter)
}
