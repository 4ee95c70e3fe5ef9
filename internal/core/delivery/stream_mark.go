package delivery

// Interest alone does not tell a stream from a subscriber. So servers with [Peer.Audiences] also announce a stream mark
// for the plain interest that may lead to a stream. A mark travels with that interest and ends with it, so a server
// knows whether a stream has a leader without asking. Marks cross routes and gateways, but no leaf node connection.

// streamMarkQueue is the queue of the interestKey under which marks are counted. No group has a space in its name.
const streamMarkQueue = " "

func (s *Subscription) streamMarkKey() interestKey { return interestKey{s.subject, streamMarkQueue} }

// hidesStreams reports whether any plain interest of the peer may be that of a stream of this JetStream cluster. A
// gateway also speaks for the other servers of its cluster.
func (p *Peer) hidesStreams() bool { return !p.Audiences && (p.Replicates || p.Gateway != nil) }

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
	if s.account.cluster.active.Load() {
		s.account.cluster.update(s, false)
	}
}

// countedMarks holds the subscriptions whose marks are part of some counts. The zero value is empty.
type countedMarks struct{ subs map[*Subscription]struct{} }

// recount records whether a subscription has a mark now, and returns the change of the count.
func (c *countedMarks) recount(sub *Subscription, removed bool) (delta int) {
	_, wasMarked := c.subs[sub]
	isMarked := sub.streamMark.Load() && !removed && !sub.closed.Load()
	switch {
	case isMarked == wasMarked:
		return 0
	case wasMarked:
		delete(c.subs, sub)
		return -1
	}
	if c.subs == nil {
		c.subs = make(map[*Subscription]struct{})
	}
	c.subs[sub] = struct{}{}
	return 1
}
