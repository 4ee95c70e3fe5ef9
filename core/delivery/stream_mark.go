package delivery

// Interest alone does not tell a stream from a subscriber. So servers with [Peer.Audiences] also announce a stream mark
// for the plain interest that may lead to a stream. A mark travels with that interest and ends with it, so a server
// knows whether a stream has a leader without asking. Marks cross routes and gateways, but no leaf node connection.
//
// The meta group cannot say who leads, because it may have lost its majority too. A separate subscription would show in
// limits and monitoring. Behind a leaf node connection, renames, relays and isolation would make healthy streams look
// leaderless.

// hidesStreams reports whether any plain interest of the peer may be that of a stream of this JetStream cluster. A
// gateway also speaks for the other servers of its cluster.
func (p *Peer) hidesStreams() bool { return !p.Audiences && (p.Replicates.Load() || p.Gateway != nil) }

// startsMarked reports whether a new subscription may lead to a stream although no peer has said so.
func (s *Subscription) startsMarked() bool {
	if peer := s.target.peer; peer != nil {
		return s.queue == "" && !s.leaf && peer.hidesStreams()
	}
	return s.takesBundles()
}

// SetStreamMark records whether a peer's plain subscription may lead to a stream.
func (s *Subscription) SetStreamMark(marked bool) {
	s.streamMark.Store(marked)
	s.Invalidate()
	s.countForGateways(false)
}
