package mirror

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/core/delivery/withheld"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// An upstream in another domain is behind a leaf node connection. Its API has subscribers here only while that is up.

// linkPoll is how often a worker looks whether a connection has come back.
const linkPoll = 250 * time.Millisecond

// lagIsOld ends the description of an outage. What the upstream stores meanwhile cannot be known.
const lagIsOld = "; lag is as of the last contact"

var errResponseTimeout = errors.New("timeout waiting for the upstream to create a consumer")

func (w *worker) isExternal() bool {
	return w.upstream.External != nil && w.upstream.External.APIPrefix != ""
}

// linked reports whether a subscription leads to the API of an external upstream.
func (w *worker) linked() bool {
	return w.isExternal() && w.env.Broker.Interested(w.env.Account,
		string(w.apiSubject("CONSUMER.CREATE."+w.upstream.Name)))
}

// linkLost reports whether the connection that the latest session used is down.
func (w *worker) linkLost() bool { return w.wasLinked.Load() && !w.linked() }

// unreachable returns the error for an upstream whose API has no responders.
func (w *worker) unreachable() *api.Error {
	if !w.isExternal() {
		return api.ErrStreamNotFound
	}
	return w.setupError("no responders on " + w.upstream.External.APIPrefix +
		": the leaf node connection is down, or the domain or import is wrong" + lagIsOld)
}

// silent returns the error for a session without heartbeats. Stream info shows it until a message arrives, because
// the API may keep creating consumers whose deliveries are not permitted to cross.
func (w *worker) silent() error {
	if !w.isExternal() {
		return errNoHeartbeat
	}
	w.blocked.Store(w.setupError(errNoHeartbeat.Error() +
		": the connection is stalled, or permissions or imports block the deliveries" + lagIsOld))
	return errNoHeartbeat
}

// unblock records that deliveries arrive.
func (w *worker) unblock() {
	if w.blocked.Load() != nil {
		w.blocked.Store(nil)
	}
}

// subjectWithheld returns the error for a delivery that arrived without its stored subject.
func (w *worker) subjectWithheld(seq uint64) *api.Error {
	return w.setupError(fmt.Sprintf("message %d of the upstream arrived without its subject: "+
		"the leaf node's user needs permission to publish to the subjects of the stream", seq))
}

// obstacleIn returns the error for a message that a heartbeat says cannot cross a leaf node connection, or nil.
func (w *worker) obstacleIn(block []byte) *api.Error {
	if seq := header.Get(block, withheld.DeniedField); len(seq) > 0 {
		return w.setupError(fmt.Sprintf("message %d of the upstream is denied: remove its subject from deny_exports "+
			"or from the subscribe deny list of the leaf node's user, or leave it out with a filter",
			wire.ParseSequence(seq)))
	}
	if seq := header.Get(block, withheld.FailedField); len(seq) > 0 {
		return w.setupError(fmt.Sprintf("a transform fails on message %d of the upstream, or splits it, as the log "+
			"there shows: mend the transform, exempt leaf nodes by its except_kinds, or delete that message",
			wire.ParseSequence(seq)))
	}
	return nil
}

// reportable makes the silence of an external upstream an error that stream info shows.
func (w *worker) reportable(err error) error {
	if w.isExternal() && err == errResponseTimeout {
		return w.setupError(err.Error() + lagIsOld)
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

// awaitRetry sleeps for delay, or until the connection to an external upstream comes back. It reports false if ctx ends
// first.
func (w *worker) awaitRetry(ctx context.Context, delay time.Duration) bool {
	for down := false; w.isExternal() && delay > linkPoll; delay -= linkPoll {
		if !w.linked() {
			down = true
		} else if down {
			return ctx.Err() == nil
		}
		if !wait.SleepOn(ctx, w.env.Clock, linkPoll) {
			return false
		}
	}
	return wait.SleepOn(ctx, w.env.Clock, delay)
}
