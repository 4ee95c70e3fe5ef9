package meta

import (
	"slices"
	"sync/atomic"
)

// Each stream counts once towards its account, even if several servers report it. Its size is the one in the latest
// report, and stays while the stream has no leader. Its account, storage type and number of replicas are those of its
// assignment.

// MaxReplicas is the highest number of replicas that usage tells apart.
const MaxReplicas = 5

// AccountUsage has the bytes of single replicas of an account's streams. It is safe for concurrent use.
type AccountUsage struct {
	bytes [MaxReplicas + 1][2]atomic.Int64 // by number of replicas, and storageIndex
}

// Bytes returns the sum of the streams with a number of replicas and a storage type.
func (u *AccountUsage) Bytes(replicas int, memory bool) int64 {
	return u.counter(replicas, memory).Load()
}

func (u *AccountUsage) counter(replicas int, memory bool) *atomic.Int64 {
	return &u.bytes[min(max(replicas, 1), MaxReplicas)][storageIndex(memory)]
}

// UsageElsewhere returns the usage of an account's streams that this server does not lead. It stays current.
func (c *Cluster) UsageElsewhere(account string) *AccountUsage {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.usage.account(account)
}

// UsageWithout returns the usage of an account's streams that neither this server nor one of the given servers leads.
// Unlike UsageElsewhere, it does not stay current.
func (c *Cluster) UsageWithout(account string, servers []string) *AccountUsage {
	c.mu.Lock()
	defer c.mu.Unlock()
	usage := new(AccountUsage)
	isGiven := func(r leaderReport) bool { return slices.Contains(servers, r.from.Info.Name) }
	for _, a := range c.state.accounts[account] {
		if s := c.usage.streams[a.ID]; s != nil && !slices.ContainsFunc(s.leaders, isGiven) {
			usage.counter(a.Replicas, a.Memory).Add(s.charge.bytes)
		}
	}
	return usage
}

// usageTable is what this server knows of the sizes of streams. It is guarded by Cluster.mu.
type usageTable struct {
	streams  map[ID]*streamUsage
	accounts map[string]*AccountUsage // derived from streams and the assignments
	isStale  bool                     // a server has come or gone, so everything must be counted again
}

// streamUsage is the size of one stream.
type streamUsage struct {
	bytes   int64
	led     *ledTerm       // nil unless this server leads it
	leaders []leaderReport // of the other servers that have not resigned; two for a moment, or if one is down
	charge  charge
}

// ledTerm is one period in which this server leads a stream.
type ledTerm struct{ size func() int64 }

type leaderReport struct {
	from  *peer
	bytes int64
}

// charge is an amount that was added to a counter of an AccountUsage.
type charge struct {
	counter *atomic.Int64 // nil for no charge
	bytes   int64
}

// replace changes the charge. A counter that has both the old and the new one never shows their sum, or neither.
func (c *charge) replace(next charge) {
	if c.counter != nil && c.counter == next.counter {
		c.counter.Add(next.bytes - c.bytes)
		c.bytes = next.bytes
		return
	}
	if c.counter != nil {
		c.counter.Add(-c.bytes)
	}
	if next.counter != nil {
		next.counter.Add(next.bytes)
	}
	*c = next
}

func (t *usageTable) stream(id ID) *streamUsage {
	if t.streams == nil {
		t.streams = make(map[ID]*streamUsage)
	}
	if t.streams[id] == nil {
		t.streams[id] = new(streamUsage)
	}
	return t.streams[id]
}

func (t *usageTable) account(name string) *AccountUsage {
	if t.accounts == nil {
		t.accounts = make(map[string]*AccountUsage)
	}
	if t.accounts[name] == nil {
		t.accounts[name] = new(AccountUsage)
	}
	return t.accounts[name]
}

// bytesOf returns the size of a stream, or 0 if that is unknown.
func (t *usageTable) bytesOf(id ID) int64 {
	if s := t.streams[id]; s != nil {
		return s.bytes
	}
	return 0
}

func (s *streamUsage) forgetLeader(p *peer) {
	s.leaders = slices.DeleteFunc(s.leaders, func(r leaderReport) bool { return r.from == p })
}

// onlineLeader returns the latest report of another server that is online and has not resigned, or nil.
func (s *streamUsage) onlineLeader() *leaderReport {
	for i, r := range slices.Backward(s.leaders) {
		if r.from.member {
			return &s.leaders[i]
		}
	}
	return nil
}

// applyUsageLocked takes in the report of another server.
func (c *Cluster) applyUsageLocked(from *peer, report *usageReport) {
	from.local = report.Local
	if report.Full {
		for _, s := range c.usage.streams {
			s.forgetLeader(from)
		}
	}
	for id, size := range report.Led {
		s := c.usage.stream(id)
		s.forgetLeader(from)
		s.leaders = append(s.leaders, leaderReport{from, size})
		if s.led == nil {
			s.bytes = size
		}
		c.recountLocked(id)
	}
	for id, last := range report.Resigned {
		c.usage.stream(id).forgetLeader(from)
		c.noteResignedLocked(id, last)
	}
	for id, size := range report.Heard {
		if c.usage.streams[id] == nil {
			c.usage.stream(id).bytes = size
			c.recountLocked(id)
		}
	}
}

// noteResignedLocked gives a stream the last size that a leader has seen, unless it has a successor already.
func (c *Cluster) noteResignedLocked(id ID, last int64) {
	s := c.usage.stream(id)
	switch successor := s.onlineLeader(); {
	case s.led != nil:
	case successor != nil:
		s.bytes = successor.bytes
	default:
		s.bytes = last
	}
	c.recountLocked(id)
}

// recountLocked follows a change of a stream's size, its leader or its assignment.
func (c *Cluster) recountLocked(id ID) {
	s := c.usage.streams[id]
	if s == nil {
		return
	}
	a := c.state.streams[id]
	isAssigned := a != nil && !a.Deleted
	hasLeader := s.onlineLeader() != nil
	isMember := func(server string) bool { return c.state.member(server) != nil }
	switch {
	case s.led != nil:
		// The frontend counts it, message by message.
		s.charge.replace(charge{})
	case !isAssigned && hasLeader:
		// The assignment or the leader's resignation is on its way.
		s.charge.replace(charge{})
	case !isAssigned:
		// It was deleted.
		s.charge.replace(charge{})
		delete(c.usage.streams, id)
	case !slices.ContainsFunc(a.Members, isMember):
		// Its data has left the cluster with the removed servers.
		s.charge.replace(charge{})
	default:
		s.charge.replace(charge{c.usage.account(a.Account).counter(a.Replicas, a.Memory), s.bytes})
	}
}

func (c *Cluster) recountAllLocked() {
	c.usage.isStale = false
	for id := range c.usage.streams {
		c.recountLocked(id)
	}
}
