package meta

import (
	"encoding/json"
)

// Servers exchange two kinds of numbers, and derive a third:
//
//   - A stream's bytes are those of one replica, wherever they are stored. Its leader reports them.
//   - A server's local bytes are what its max_file and max_mem limit: all its copies, without uploaded messages. That
//     server reports them, and placement uses them.
//   - An account's bytes are the sum over its streams, each counted once. See account_usage.go.

const usageMethod = "meta.stream_usage"

// LocalBytes is what counts against a server's limits.
type LocalBytes struct {
	File   int64 `json:"file,omitempty"`
	Memory int64 `json:"memory,omitempty"`
}

// usageReport is what a server tells another. The first one on a link is full, and the others have the changes.
type usageReport struct {
	Full  bool       `json:"full,omitempty"`
	Local LocalBytes `json:"local,omitzero"`
	// Led has the bytes of streams that the sender leads.
	Led map[ID]int64 `json:"led,omitempty"`
	// Resigned has the last bytes of streams that it no longer leads.
	Resigned map[ID]int64 `json:"resigned,omitempty"`
	// Heard has, in a full report, the bytes of all other streams. A server that has just started cannot learn
	// otherwise of those whose servers are down.
	Heard map[ID]int64 `json:"heard,omitempty"`
}

// usageExchange is this server's part in the exchange. It is guarded by Cluster.mu.
type usageExchange struct {
	local      func() LocalBytes // may be nil
	localIsDue bool              // a reading was asked for before its time
	unsent     *usageReport      // the changes since the last report; nil if there are none
}

// changes returns the next report, which is then due.
func (e *usageExchange) changes() *usageReport {
	if e.unsent == nil {
		e.unsent = &usageReport{Led: make(map[ID]int64), Resigned: make(map[ID]int64)}
	}
	return e.unsent
}

// ReportLocalBytes has read called every second. It must not block. nil ends the calls.
func (c *Cluster) ReportLocalBytes(read func() LocalBytes) {
	c.mu.Lock()
	c.exchange.local = read
	c.mu.Unlock()
	c.RefreshLocalBytes()
}

// RefreshLocalBytes has this server's local bytes reported without waiting for the next second. It does not block.
func (c *Cluster) RefreshLocalBytes() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.exchange.localIsDue = true
	signal(c.wake)
}

// ReportStreamBytes begins the reports about a stream that this server leads, and takes the stream out of
// [Cluster.UsageElsewhere]. first is its size now. size is called every second, and must take no lock. resign ends the
// reports, and puts the stream back with its last size. Further calls of it do nothing.
func (c *Cluster) ReportStreamBytes(id ID, first int64, size func() int64) (resign func(last int64)) {
	term := &ledTerm{size}
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.usage.stream(id)
	s.led = term
	c.noteLedLocked(id, s, first)
	c.recountLocked(id)
	signal(c.wake) // UsageWithout on other servers must know its leader
	return func(last int64) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if s.led != term {
			return
		}
		s.led = nil
		changes := c.exchange.changes()
		delete(changes.Led, id)
		changes.Resigned[id] = last
		c.noteResignedLocked(id, last)
		signal(c.wake)
	}
}

// AnnounceStreamBytes sends the size of a stream that this server has just brought into the cluster, so that the leader
// knows it before the next request of this server.
func (c *Cluster) AnnounceStreamBytes(id ID, size int64) {
	c.mu.Lock()
	if c.usage.stream(id).led == nil { // otherwise ReportStreamBytes has noted the size
		c.exchange.changes().Resigned[id] = size
		c.noteResignedLocked(id, size)
	}
	c.mu.Unlock()
	c.exchangeUsage(false)
}

func (c *Cluster) noteLedLocked(id ID, s *streamUsage, size int64) {
	s.bytes = size
	changes := c.exchange.changes()
	delete(changes.Resigned, id)
	changes.Led[id] = size
}

func (c *Cluster) receiveUsage(from string, body []byte) {
	var report usageReport
	if err := json.Unmarshal(body, &report); err != nil {
		c.log.Warn("Ignoring a malformed usage report", "server", from)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.applyUsageLocked(c.peerLocked(from), &report)
}

// exchangeUsage sends this server's usage where it is missing. isTick is set once in each statusInterval.
func (c *Cluster) exchangeUsage(isTick bool) {
	c.readLocalBytes(isTick)
	c.mu.Lock()
	defer c.mu.Unlock()
	if isTick {
		c.readLedStreamsLocked()
	}
	if isTick || c.usage.isStale {
		c.recountAllLocked()
	}
	var changes []byte
	if report := c.exchange.unsent; report != nil {
		report.Local = c.peers[c.name].local
		changes, _ = json.Marshal(report) // IDs and numbers always encode
		c.exchange.unsent = nil
	}
	for name, p := range c.peers {
		switch {
		case name == c.name:
		case !p.member:
			p.hasFullUsage = false // it misses these changes
		case !p.hasFullUsage:
			p.hasFullUsage = c.network.Notify(name, usageMethod, c.fullReportLocked())
		case changes != nil:
			p.hasFullUsage = c.network.Notify(name, usageMethod, changes)
		}
	}
}

func (c *Cluster) readLocalBytes(isTick bool) {
	c.mu.Lock()
	read, isDue := c.exchange.local, isTick || c.exchange.localIsDue
	c.exchange.localIsDue = false
	c.mu.Unlock()
	if read == nil || !isDue {
		return
	}
	local := read()
	c.mu.Lock()
	defer c.mu.Unlock()
	if self := c.peers[c.name]; self.local != local {
		self.local = local
		c.exchange.changes()
	}
}

func (c *Cluster) readLedStreamsLocked() {
	for id, s := range c.usage.streams {
		if s.led == nil {
			continue
		}
		if size := s.led.size(); size != s.bytes {
			c.noteLedLocked(id, s, size)
		}
	}
}

func (c *Cluster) fullReportLocked() []byte {
	report := usageReport{Full: true, Local: c.peers[c.name].local, Led: make(map[ID]int64), Heard: make(map[ID]int64)}
	for id, s := range c.usage.streams {
		if s.led != nil {
			report.Led[id] = s.bytes
		} else {
			report.Heard[id] = s.bytes
		}
	}
	encoded, _ := json.Marshal(report) // IDs and numbers always encode
	return encoded
}

// localBytes returns what counts against a limit of the peer, as far as that is known.
func (p *peer) localBytes(memory bool) int64 {
	switch {
	case p == nil:
		return 0
	case memory:
		return p.local.Memory
	}
	return p.local.File
}
