package budget

import "sync/atomic"

// The parts of a server's memory, as divisors. The rest is for connections, the indexes of streams, memory stores, the
// copies that a write makes on its way to the disk, and the garbage collector.
const (
	inboxPart     = 16
	leaderPart    = 4
	routePart     = 64
	hubPart       = 8
	writePart     = 32
	cachePart     = 32 // for each kind of cache or buffer
	accountsPart  = 3  // and more while memory is free
	clientsPart   = 2
	probationPart = 16
	batchPart     = 4 // and more while memory is free

	guaranteedPart = 16 // of which each account gets an equal share in any shortage
	scratchPart    = 8  // for compilations, beside the free capacity: their estimates are upper bounds
	overdraftPart  = 8  // for one WorkingSet at a time

	// pressureDivisor shrinks the queues and caches while the live heap takes three quarters of the memory. It spares
	// the accounts' and the clients' parts, whose holders would be refused or closed.
	pressureDivisor = 4
)

// FallbackMemory limits each account, and all open atomic batches, on a server without a limit. It is in bytes.
const FallbackMemory = 256 << 20

// Server is the memory budget of one server. The zero Server has no limit. It is safe for concurrent use.
type Server struct {
	Inboxes     Pool // messages that wait for streams and other services
	Leaderless  Pool // messages that wait for the leader of their stream
	Routes      Pool // messages that wait to be written to routes
	Hubs        Pool // messages that wait to be written to the hubs of this leaf node
	Clients     Pool // messages that wait to be written to slow clients
	Writes      Pool // messages that streams have taken, and not yet committed
	Replication Pool // committed Raft entries that are kept for followers
	Accounts    Pool // the accounts' budgets; its limit is the least AccountsCapacity
	History     Pool // samples of the messages that deployed transforms have accepted
	Probation   Pool // samples of the messages of versions that may be rolled back

	cache       part
	limit       atomic.Int64
	heapLimited atomic.Bool
	batches     atomic.Int64 // bytes in open atomic batches
	working     atomic.Int64 // bytes in working sets, which bound the idle ones
	leased      atomic.Int64 // bytes in leases
	scratch     atomic.Int64 // bytes of running compilations
	lookahead   atomic.Int64 // bytes that connections hold ahead of transforms, and stores ahead of readers
	idle        idleList
	operator    atomic.Pointer[Account] // nil until Table.Operator is called
	onShortage  atomic.Pointer[func(*MemoryError)]

	// Table.Of makes these channels with the first account.
	overdraft    chan struct{} // held by the WorkingSet that is overdrawn
	scratchQueue chan struct{} // held by the compilation that is next to get memory
	scratchFreed chan struct{} // wakes that compilation
}

// SetLimit divides so many bytes. 0 removes the limit. Memory that is in use stays in use.
func (s *Server) SetLimit(bytes int64) {
	s.limit.Store(bytes)
	pressure := bytes / 4 * 3
	s.Inboxes.set(bytes/inboxPart, pressure)
	s.Leaderless.set(bytes/leaderPart, pressure)
	s.Routes.set(bytes/routePart, pressure)
	s.Hubs.set(bytes/hubPart, pressure)
	s.Clients.set(bytes/clientsPart, 0)
	s.Writes.set(bytes/writePart, pressure)
	s.Replication.set(bytes/cachePart, pressure)
	s.Accounts.set(bytes/accountsPart, 0)
	s.History.set(bytes/cachePart, pressure)
	s.Probation.set(bytes/probationPart, pressure)
	s.cache.set(bytes/cachePart, pressure)
}

// OnShortage sets the function that is called whenever an account is refused a share of the server's memory. It must
// not reserve memory.
func (s *Server) OnShortage(report func(*MemoryError)) { s.onShortage.Store(&report) }

// Limit returns the size of the budget in bytes, or 0.
func (s *Server) Limit() int64 { return s.limit.Load() }

// UnderPressure reports whether the parts are shrunk.
func (s *Server) UnderPressure() bool { return s.cache.shrunk() }

// CacheLimit returns how many bytes a cache may hold now, given its usual size. A nil Server has no limit.
func (s *Server) CacheLimit(usual int64) int64 {
	if s == nil {
		return usual
	}
	if limit := s.cache.Limit(); limit > 0 {
		return min(usual, limit)
	}
	return usual
}

// BufferLimit is CacheLimit for a buffer that keeps its size.
func (s *Server) BufferLimit(usual int64) int64 {
	if s == nil || s.Limit() == 0 {
		return usual
	}
	return min(usual, s.Limit()/cachePart)
}

// part is a size that shrinks under pressure.
type part struct {
	bytes    atomic.Int64
	pressure atomic.Int64 // the live heap above which it shrinks; 0 for never
}

func (p *part) set(bytes, pressure int64) {
	p.bytes.Store(bytes)
	p.pressure.Store(pressure)
}

func (p *part) shrunk() bool {
	pressure := p.pressure.Load()
	return pressure > 0 && liveHeap.Load() > pressure
}

// Limit returns the present size in bytes, or 0 for no limit.
func (p *part) Limit() int64 {
	if p.shrunk() {
		return p.bytes.Load() / pressureDivisor
	}
	return p.bytes.Load()
}

// Pool is a part of a server's memory that many holders share. One of them may use all of it. When it is used up, those
// with more than an equal share have to wait or shrink, and the others do not notice.
type Pool struct {
	part
	used, holders atomic.Int64
	resized       atomic.Pointer[chan struct{}] // nil until Resized is called
}

func (p *Pool) set(bytes, pressure int64) {
	before := p.bytes.Load()
	p.part.set(bytes, pressure)
	if bytes == before {
		return
	}
	resized := p.resized.Swap(nil)
	if resized != nil {
		close(*resized)
	}
}

// Resized returns a channel that is closed when the pool's configured size next changes. It is nil for a nil Pool.
func (p *Pool) Resized() <-chan struct{} {
	if p == nil {
		return nil
	}
	for {
		if resized := p.resized.Load(); resized != nil {
			return *resized
		}
		p.resized.CompareAndSwap(nil, new(make(chan struct{})))
	}
}

// Used returns the bytes that all holders have.
func (p *Pool) Used() int64 { return p.used.Load() }

// Share is what one holder has of a pool. It is safe for concurrent use.
type Share struct {
	// Pool must not change once the share is used. Nil has no limit.
	Pool  *Pool
	bytes atomic.Int64
}

// Set records how many bytes the holder has.
func (s *Share) Set(bytes int64) { s.changed(s.bytes.Swap(bytes), bytes) }

// Bytes returns them.
func (s *Share) Bytes() int64 { return s.bytes.Load() }

// Add records a change of them.
func (s *Share) Add(bytes int64) {
	now := s.bytes.Add(bytes)
	s.changed(now-bytes, now)
}

func (s *Share) changed(before, now int64) {
	if s.Pool == nil || before == now {
		return
	}
	s.Pool.used.Add(now - before)
	switch {
	case before == 0:
		s.Pool.holders.Add(1)
	case now == 0:
		s.Pool.holders.Add(-1)
	}
}

// Exceeds reports whether, with more bytes, the pool would hold over a percentage of its limit, and the holder over an
// equal share of that.
func (s *Share) Exceeds(percent, more int64) bool {
	return s.Pool != nil && s.above(s.Pool.Limit()/100*percent, more)
}

// Overflows is Exceeds for a holder that would have to drop messages. Pressure does not lower that level.
func (s *Share) Overflows(percent int64) bool {
	return s.Pool != nil && s.above(s.Pool.bytes.Load()/100*percent, 0)
}

func (s *Share) above(limit, more int64) bool {
	return limit > 0 && s.Pool.used.Load()+more > limit && s.bytes.Load()+more > limit/max(s.Pool.holders.Load(), 1)
}
