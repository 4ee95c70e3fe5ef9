package program

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/trellismq/trellis/core/config"
)

// refusalVariable sets the exit code for an invalid configuration, so that a service manager can restart the server
// after every other failure. Without it the code is 1, as with nats-server.
const refusalVariable = "TRELLIS_INVALID_CONFIG_EXIT"

const (
	maxExitCode = 125 // shells use the higher ones
	// rereads is how often an invalid configuration is read again, once a second, before a refusal that is final. At a
	// boot, another service may be about to write a secret or a certificate.
	rereads = 5
)

// refusalCode returns the exit code for an invalid configuration.
func (p Process) refusalCode() (int, error) {
	text := p.variable(refusalVariable)
	if text == "" {
		return exitFailed, nil
	}
	code, err := strconv.Atoi(text)
	if err != nil || code < exitFailed || code > maxExitCode {
		return 0, fmt.Errorf("%s is %q: want an exit code from 1 to %d", refusalVariable, text, maxExitCode)
	}
	return code, nil
}

// errInterrupted means that a signal has ended the wait for a valid configuration.
var errInterrupted = errors.New("stopped by a signal")

// awaitValid returns the first valid configuration, or else the last error.
func awaitValid(
	ctx context.Context, signals <-chan os.Signal, configure func() (*config.Options, error),
) (*config.Options, error) {
	for attempt := 1; ; attempt++ {
		if stopsWithin(ctx, signals, time.Second) {
			return nil, errInterrupted
		}
		o, err := configure()
		if err == nil || attempt == rereads {
			return o, err
		}
	}
}

// stopsWithin reports whether the server is asked to stop within some time. Other signals have nothing to act on yet.
func stopsWithin(ctx context.Context, signals <-chan os.Signal, limit time.Duration) bool {
	over := time.After(limit)
	for {
		select {
		case s := <-signals:
			if a := actions[s]; a != actionReopen && a != actionReload {
				return true
			}
		case <-ctx.Done():
			return true
		case <-over:
			return false
		}
	}
}
