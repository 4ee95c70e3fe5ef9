package delivery

// sendsFor says on whose behalf a source sends. It decides which of the source's references are set, and what the
// source waits for. The source of a deferred queue has the value of the queue's owner.
type sendsFor uint8

const (
	// forServer sends a few messages of the server itself, such as a response. It has no target of its own.
	forServer sendsFor = iota
	// forService is a service with a target of its own. Much else depends on it, so it waits for no stream.
	forService
	// forWaitingService is a service that sends what clients have caused earlier, such as the publications of
	// transforms. It has a goroutine of its own, and waits as a client would.
	forWaitingService
	// forLeaderQueue sends the messages of a leader queue, and waits as a client would.
	forLeaderQueue
	// forBacklog runs the deliver hook for the messages in a tenant's backlog.
	forBacklog
	// forClient is a client's connection. A [Publisher] owns the source, as it does with the next two values.
	forClient
	// forEvents publishes the client events of an account, as a client would that has no user.
	forEvents
	// forLeaf is a leaf node connection. It has a peer and a leaf link.
	forLeaf
	// forPeer is a route or a gateway. It has a peer, and no target of its own.
	forPeer
)

// sendsFor returns the value that follows from the configuration. An owner within this package may replace it.
func (c *SourceConfig) sendsFor() sendsFor {
	switch {
	case c.Peer != nil && c.Peer.leafLink() != nil:
		return forLeaf
	case c.Peer != nil:
		return forPeer
	case c.Own == nil:
		return forServer
	case c.Own.waitsLikeClient:
		return forWaitingService
	}
	return forService
}

// isConnection reports whether a [Publisher] owns the source.
func (pr *profile) isConnection() bool { return pr.sendsFor >= forClient && pr.sendsFor <= forLeaf }

// isService reports whether the source belongs to the target of a service.
func (pr *profile) isService() bool {
	return pr.sendsFor == forService || pr.sendsFor == forWaitingService
}

// isPeer reports whether the messages come from another server.
func (pr *profile) isPeer() bool { return pr.sendsFor == forLeaf || pr.sendsFor == forPeer }

func (pr *profile) isRouteOrGateway() bool { return pr.sendsFor == forPeer }

func (pr *profile) isLeaf() bool { return pr.sendsFor == forLeaf }

// isHub reports whether the source is a leaf node that has logged in here. Its clients act as that user.
func (pr *profile) isHub() bool { return pr.sendsFor == forLeaf && !pr.leaf.Spoke }

// isSpoke reports whether the source is a hub at which this server has logged in.
func (pr *profile) isSpoke() bool { return pr.sendsFor == forLeaf && pr.leaf.Spoke }

// waitsLikeClient reports whether the source sends what clients have caused earlier, on a goroutine of its own.
func (pr *profile) waitsLikeClient() bool {
	return pr.sendsFor == forWaitingService || pr.sendsFor == forLeaderQueue
}

// sendsForOthers reports whether the source is a service whose messages are delegated ones.
func (pr *profile) sendsForOthers() bool { return pr.isService() && pr.own.sendsForOthers }
