package mirror

import (
	"context"
	"time"
)

// monitorSession checks an open session at every heartbeat interval, and returns why it has ended.
func (w *worker) monitorSession(ctx context.Context, s *session) error {
	for {
		w.releasePredecessors(ctx, s)
		_ = w.saveFirstCopy(ctx) // the next check tries again
		tick, release := w.env.Clock.After(heartbeatInterval)
		select {
		case <-ctx.Done():
			release()
			return ctx.Err()
		case err := <-s.failed:
			release()
			return err
		case <-tick:
		}
		if err := w.checkContact(); err != nil {
			return err
		}
		w.updateDirectGets()
	}
}

// checkContact returns an error if the open session no longer hears from the upstream.
func (w *worker) checkContact() error {
	silence := time.Duration(w.env.Now() - w.activeAt.Load())
	switch {
	case w.linkLost():
		// The leaf node connection to the upstream is down. That is certain, so the session need not wait for the
		// heartbeat timeout, and the error can name the cause.
		return w.unreachable()
	case silence > heartbeatTimeout:
		// Even an idle consumer sends heartbeats. So the consumer is gone, or its deliveries do not get through.
		return w.silent()
	default:
		return nil
	}
}

// updateDirectGets applies mirror_direct, if the stream is a mirror that is fit to answer for its upstream.
func (w *worker) updateDirectGets() {
	switch {
	case !w.isMirror:
		// A source stores its copies under sequences of its own, so it cannot stand in for the upstream.
	case w.conflict.Load() != nil:
		// The mirror has other messages than the upstream under the same sequences. run has stopped its direct gets.
	case w.lag.Load() > maxDirectLag:
		// Its answers would be stale, so it does not begin to serve. A mirror that serves already goes on.
	default:
		// This is repeated at each check, because an update of the stream may turn mirror_direct on or off.
		w.serveDirectGets(w.stream.Config().MirrorDirect)
	}
}
