package program

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/wait"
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

// awaitValid returns the first valid configuration, or else the last error.
func awaitValid(ctx context.Context, configure func() (*config.Options, error)) (*config.Options, error) {
	for attempt := 1; ; attempt++ {
		wait.Sleep(ctx, time.Second)
		o, err := configure()
		if err == nil || attempt == rereads || ctx.Err() != nil {
			return o, err
		}
	}
}
