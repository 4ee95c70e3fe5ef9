package routing

import (
	"slices"
	"time"

	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// A reload can call for a new handshake, or for another route for an account. Between servers with the extension
// ReplacesRoutes, that loses and reorders no message:
//
//  1. The old route retires: it gives up its slot on both servers, but goes on carrying its accounts.
//  2. The dialers fill the free slots.
//  3. Each server moves its own output. It announces its interest on the new routes too, and asks the other server not
//     to read on there before a marker has arrived on the old ones. It switches its publishers over, and sends the
//     markers. After a round trip, it withdraws its interest from the old routes.
//  4. Each server says when it has drained a retiring route. The route closes when both have.

const (
	// maxMarkerWait bounds the time for which a new route is not read. After it, messages may overtake older ones.
	maxMarkerWait = 10 * time.Second
	// maxAwaited is the number of routes that one INFO names, which keeps it short.
	maxAwaited = 16
)

// retirement is the progress of one side in giving up a route.
type retirement uint8

const (
	inService retirement = iota
	retiring             // the route has no slot, but may still carry accounts
	drained              // that side has sent its last interest and message on it
)

// replacesRoutes reports whether the peer of a registered route has the extension.
func (rt *route) replacesRoutes() bool { return rt.info.Extensions.ReplacesRoutes }

func (rt *route) sendChange(change peerproto.RouteChange) {
	rt.conn.Send((&peerproto.Info{RouteChange: &change}).Line())
}

// removeLocked takes a route out of service, without a loss if the peer can do that.
func (r *Router) removeLocked(rt *route) {
	server := rt.remote
	if server == nil || !rt.replacesRoutes() {
		rt.conn.Close(peer.RouteRemoved)
		return
	}
	if rt.ownSide != inService {
		return
	}
	rt.freeSlotLocked()
	rt.ownSide = retiring
	server.retiring = append(server.retiring, rt)
	rt.sendChange(peerproto.RouteChange{Retire: true})
}

// awaitsFreeSlot reports whether the server may still have a retiring route in its slot, and would refuse a new one.
func (server *remote) awaitsFreeSlot() bool {
	return slices.ContainsFunc(server.retiring, func(rt *route) bool { return rt.peerSide == inService })
}

// routeChangeLocked handles a step of the peer. It releases the lock while it waits for markers.
func (r *Router) routeChangeLocked(rt *route, change *peerproto.RouteChange) {
	server := rt.remote
	switch {
	case !rt.replacesRoutes():
		rt.conn.Fail(peer.ProtocolViolation, "route change received on a connection that has not negotiated them")
	case change.Retire:
		rt.peerSide = retiring
		r.removeLocked(rt)
		r.wakeDialersLocked(server, true)
		r.awaitDedicatedLocked(server)
		r.updateLayoutLocked(server)
	case change.Drained:
		rt.peerSide = drained
		rt.closeIfDrainedLocked()
	case len(change.Await) > 0:
		r.awaitMarkersLocked(rt, change)
	default:
		rt.marker = change.Marker
		server.signalMarker()
	}
}

// awaitMarkersLocked keeps rt from being read until the routes that the peer names have brought its marker, or closed.
func (r *Router) awaitMarkersLocked(rt *route, change *peerproto.RouteChange) {
	server, deadline := rt.remote, r.clock.Now().Add(maxMarkerWait)
	isBehind := func(other *route) bool {
		return other.marker < change.Marker && slices.Contains(change.Await, other.info.Nonce)
	}
	for slices.ContainsFunc(slices.Collect(server.routes()), isBehind) {
		if server.markerArrived == nil {
			server.markerArrived = make(chan struct{})
		}
		arrived := server.markerArrived
		r.mu.Unlock()
		rt.conn.Detach()
		r.clock.Await(deadline.Sub(r.clock.Now()), arrived, rt.conn.Released())
		r.mu.Lock()
		if rt.conn.Closed() {
			return
		}
		if !r.clock.Now().Before(deadline) {
			rt.conn.Noticef("A replaced route still has unread messages after %v; newer ones may overtake them",
				maxMarkerWait)
			return
		}
	}
}

func (server *remote) signalMarker() {
	if server.markerArrived != nil {
		close(server.markerArrived)
		server.markerArrived = nil
	}
}

func (rt *route) closeIfDrainedLocked() {
	if rt.ownSide == drained && rt.peerSide == drained {
		rt.conn.Close(peer.RouteRemoved)
	}
}

// updateLayoutLocked adopts the wanted layout if no account has to leave an open route for that. Otherwise it starts a
// move once the destinations are ready.
func (r *Router) updateLayoutLocked(server *remote) {
	if !server.info.Extensions.ReplacesRoutes || server.move != nil || r.closed {
		return
	}
	m := server.layout.nextMove(r.wantedLayoutLocked(server))
	gaining := server.layout.gainsIn(m.to)
	isPending := func(rt *route) bool { return !rt.isReadyLocked() }
	switch {
	case m.to.equal(server.layout):
	case len(m.sources) == 0:
		server.layout = m.to
		r.setPoliciesLocked(gaining)
		r.config.Dispatcher.SetRoutes(&server.selector, m.to.targetFor)
	case slices.ContainsFunc(m.destinations, isPending), slices.ContainsFunc(m.to.pool, isPending):
		// The accounts stay on their old routes until the dialers have done their part.
	default:
		server.move = &m
		r.setPoliciesLocked(gaining)
		r.startMoveLocked(server)
	}
	server.reportDrainedLocked()
}

// reportDrainedLocked tells the server of the retiring routes that carry nothing any more.
func (server *remote) reportDrainedLocked() {
	for _, rt := range server.retiring {
		if rt.ownSide == retiring && server.move == nil && !server.layout.uses(rt) {
			rt.ownSide = drained
			rt.sendChange(peerproto.RouteChange{Drained: true})
			rt.closeIfDrainedLocked()
		}
	}
}

// startMoveLocked is step 3 above, after the destinations have announced the interest.
func (r *Router) startMoveLocked(server *remote) {
	m := server.move
	r.lastMarker++
	marker := r.lastMarker
	var nonces []string
	for _, rt := range m.sources {
		nonces = append(nonces, rt.nonce)
	}
	for _, rt := range m.destinations {
		for some := range slices.Chunk(nonces, maxAwaited) {
			rt.sendChange(peerproto.RouteChange{Marker: marker, Await: some})
		}
	}
	epoch := r.config.Dispatcher.SetRoutes(&server.selector, m.to.targetFor)
	r.active.Go(func() {
		r.config.Dispatcher.AwaitRouteEpoch(r.ctx, epoch)
		for _, rt := range m.sources {
			rt.sendChange(peerproto.RouteChange{Marker: marker})
		}
		for _, rt := range m.destinations {
			rt.conn.RoundTrip(r.ctx)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		server.layout = m.to
		server.move = nil
		r.applyPoliciesLocked(server)
	})
}
