package jetstream

import (
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
)

// A mirror with mirror_direct answers its upstream's direct gets once it has caught up. Only its leader knows the lag,
// so the leader tells the followers when they may answer too.

// reportMirrorCurrent notifies the followers if this server leads a mirror that answers for its upstream, or has
// stopped because it differs from its upstream.
func (l *localCopy) reportMirrorCurrent() {
	s, c := l.leader(), l.cluster
	if s == nil || !s.replicated || !s.Config().MirrorDirect {
		return
	}
	method := methodMirrorCurrent
	switch {
	case s.upstreams.Conflict() != nil:
		method = methodMirrorStopped
	case !s.upstreams.ServesDirectGets():
		return
	}
	l.mirrorCurrent.Store(method == methodMirrorCurrent)
	id := l.ID()
	for _, server := range c.onlineOf(l.Assignment().Members) {
		if server != c.name {
			c.Transport.Notify(server, method, id[:])
		}
	}
}

// mirrorReceiver returns the handler of the notification that a mirror is current, or that it has stopped.
func (c *cluster) mirrorReceiver(current bool) func(from string, id []byte) {
	return func(_ string, id []byte) {
		if len(id) != len(meta.ID{}) {
			return
		}
		l := c.localCopy(meta.ID(id))
		if l == nil {
			return
		}
		was := l.mirrorCurrent.Swap(current)
		if was != current {
			l.Wake()
		}
	}
}

// syncUpstreamGetsLocked serves the upstream's direct gets on a follower of a mirror. On the leader, the mirror's
// worker does.
func (l *localCopy) syncUpstreamGetsLocked(r *replica.Replica, config *api.StreamConfig) (err error) {
	switch {
	case config.Mirror == nil || !config.MirrorDirect || !l.mirrorCurrent.Load() || l.Leads():
		closeDirectGets(&l.upstreamGets)
	case l.upstreamGets == nil:
		l.upstreamGets, err = l.startDirectGets(r, config.Mirror.Name)
	}
	return err
}
