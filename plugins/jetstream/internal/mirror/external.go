package mirror

import (
	"context"
	"errors"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// An upstream in another domain is behind a leaf node connection. Its API has subscribers here only while that is up.

// linkPoll is how often a worker looks whether a connection has come back.
const linkPoll = 250 * time.Millisecond

var errResponseTimeout = errors.New("timeout waiting for the upstream to create a consumer")

func (w *worker) isExternal() bool {
	return w.upstream.External != nil && w.upstream.External.APIPrefix != ""
}

// linked reports whether a subscription leads to the API of an external upstream.
func (w *worker) linked() bool {
	return w.isExternal() && w.env.Broker.Interested(w.env.Account,
		string(w.apiSubject("CONSUMER.CREATE."+w.upstream.Name)))
}

// unreachable returns the error for an upstream whose API has no responders.
func (w *worker) unreachable() *api.Error {
	if !w.isExternal() {
		return api.ErrStreamNotFound
	}
	return w.setupError("no responders on " + w.upstream.External.APIPrefix +
		": the leaf node connection is down, or the domain or import is wrong")
}

// reportable makes the silence of an external upstream an error that stream info shows.
func (w *worker) reportable(err error) error {
	if w.isExternal() && (err == errNoHeartbeat || err == errResponseTimeout) {
		return w.setupError(err.Error())
	}
	return err
}

func (w *worker) setupError(text string) *api.Error {
	e := *api.ErrSourceConsumerSetupFailed
	if w.isMirror {
		e = *api.ErrMirrorConsumerSetupFailed
	}
	e.Description = text
	return &e
}

// backOff sleeps for delay, or until the connection to an external upstream comes back.
func (w *worker) backOff(ctx context.Context, delay time.Duration) error {
	for down := false; w.isExternal() && delay > linkPoll; delay -= linkPoll {
		if !w.linked() {
			down = true
		} else if down {
			return ctx.Err()
		}
		if err := w.env.Sleep(ctx, linkPoll); err != nil {
			return err
		}
	}
	return w.env.Sleep(ctx, delay)
}
