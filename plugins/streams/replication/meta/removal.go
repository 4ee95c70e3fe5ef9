package meta

// A removed server stays out for as long as its process runs, and is registered again after its next start. It keeps
// its replica of the meta group, which then catches up like that of any server that was away.

// removal describes the removal of a server.
type removal struct {
	Revision uint64 `json:"revision"`
	// Start is status.Start of the removed process, as far as the leader knew it.
	Start uint64 `json:"start,omitempty"`
	// Dead is set if the server was offline, which gives up the streams that it held alone.
	Dead bool `json:"dead,omitempty"`
}

// bars reports whether the record is that of the removal of a server's running process. The record may be nil.
func (r *serverRecord) bars(server *status) bool {
	if r == nil || !r.Removed || r.Incarnation != server.Info.Incarnation {
		return false
	}
	startedSince := server.Start != 0 && server.Start != r.Removal.Start
	return !startedSince
}

// barredByLocked reports whether another server tells this one of its removal. One that lags may tell of a removal
// that this server has returned from.
func (c *Cluster) barredByLocked(p *peer, hasLeader bool) bool {
	self := c.peers[c.name]
	switch {
	case !p.member || p.Barred != self.Info.Incarnation:
		return false
	case p.BarredAt == 0: // an earlier release has recorded it
		return self.Start == 0 && !hasLeader
	}
	return p.BarredAt > c.joinedAt
}

// endStart makes every later removal apply to this process, if the server is a member. The replica must be up to date.
func (c *Cluster) endStart() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if self := c.peers[c.name]; self.Start != 0 && c.state.member(c.name) != nil {
		self.Start = 0
		c.joinedAt = c.state.cluster.Revision
		signal(c.wake)
	}
}

// Returning reports whether this server was removed before its start, and has not been registered again.
func (c *Cluster) Returning() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	self, record := c.peers[c.name], c.state.servers[c.name]
	if c.removed || self.Start == 0 {
		return false
	}
	for _, p := range c.peers {
		if p.member && p.Barred == self.Info.Incarnation {
			return true
		}
	}
	return record != nil && record.Removed
}
