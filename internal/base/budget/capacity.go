package budget

import "sync/atomic"

// The heap belongs to the process, so these figures cover all its servers. They are in bytes.
var (
	// liveHeap is the size of the heap after the last collection, or 0 if that is not reported.
	liveHeap atomic.Int64
	// chargedHeap is what accounts, their compilations and atomic batches hold now.
	chargedHeap atomic.Int64
	// otherHeap is the part of liveHeap that was not charged. It includes what the charges underestimate.
	otherHeap atomic.Int64
	// inboxPeak is the most that inboxes have held while an atomic batch grew, since the last collection.
	inboxPeak atomic.Int64
	// inboxHeap is the part of otherHeap that those inboxes took. Their pooled buffers outlive one collection.
	inboxHeap atomic.Int64
)

// SetLiveHeap reports the size of the process's heap after a collection.
func SetLiveHeap(bytes int64) {
	other := max(bytes-chargedHeap.Load(), 0)
	inboxes := inboxPeak.Swap(0)
	inboxHeap.Store(min(inboxes, other))
	otherHeap.Store(other)
	liveHeap.Store(bytes)
}

// SetHeapLimited says whether the garbage collector keeps the process within the server's limit. Only then do accounts
// and atomic batches get the free memory. Otherwise garbage may double the heap, and other programs share the machine.
func (s *Server) SetHeapLimited(limited bool) { s.heapLimited.Store(limited) }

// freeBelow returns what the uncharged heap leaves of so many bytes, or 0 if that is unknown.
func (s *Server) freeBelow(bytes int64) int64 {
	if !s.heapLimited.Load() || liveHeap.Load() == 0 {
		return 0
	}
	return bytes - otherHeap.Load()
}

// AccountsCapacity returns how many bytes all accounts may hold now, or 0 for no limit.
func (s *Server) AccountsCapacity() int64 {
	free := s.freeBelow(s.Limit()/4*3) - batchCopies*s.batches.Load()
	return max(free, s.Accounts.Limit())
}

// leaseCapacity returns how many bytes all leases may hold. They cannot be reclaimed, so they must leave room for
// atomic batches, slow clients and inboxes even while those hold nothing.
func (s *Server) leaseCapacity() int64 { return s.Limit() / 5 * 2 }

// A watermark is how full the accounts' capacity may become, in sixteenths. The gaps keep room for admitted work when
// new work is refused, and for small accounts when a large one is.
type watermark int64

const (
	newInLargeAccount     watermark = 12
	runningInLargeAccount watermark = 14
	newInSmallAccount     watermark = 15
	runningInSmallAccount watermark = 16
)

// room returns how many more bytes the accounts may take below a watermark. It is negative above it. The
// instances of the operator's scripts count like the rest of the heap: they lower the capacity, but never below its
// least size. Otherwise calls that wait for a slow service could leave the tenants nothing.
func (s *Server) room(mark watermark) int64 {
	var scripts int64
	if operator := s.operator.Load(); operator != nil {
		scripts = operator.memory.Load()
	}
	capacity := max(s.AccountsCapacity()-scripts, s.Accounts.Limit())
	return capacity/16*int64(mark) - (s.Accounts.Used() - scripts)
}

// totalRoom is room for the accounts and the operator's scripts together. Idle memory is kept only within it.
func (s *Server) totalRoom(mark watermark) int64 {
	return s.AccountsCapacity()/16*int64(mark) - s.Accounts.Used()
}

// makeRoom reclaims idle memory until so many bytes fit below a watermark, and reports whether they do. It reclaims
// nothing if that cannot suffice, or an account at its watermark would keep closing the instances of all others.
func (s *Server) makeRoom(mark watermark, bytes int64) bool {
	if s.Limit() == 0 {
		return true
	}
	if bytes > s.room(mark)+s.working.Load() {
		return false
	}
	return s.idle.reclaimUntil(&s.idle.all, func() bool { return bytes <= s.room(mark) })
}

const (
	// minBatchLimit is the size in bytes that open atomic batches may reach under any budget.
	minBatchLimit = 32 << 20
	// batchCopies is how often an atomic batch is in memory while it is committed.
	batchCopies = 2
)

// BatchLimit returns how many bytes all open atomic batches may hold now.
func (s *Server) BatchLimit() int64 {
	if s.Limit() == 0 {
		return FallbackMemory
	}
	// The last 3/16 are kept for inboxes. So the messages of a fast publisher, which wait there, do not count against
	// its own batch.
	inboxes := min(inboxHeap.Load(), s.Limit()/16*3)
	free := s.freeBelow(s.Limit()/16*13+inboxes) - s.Accounts.Used()
	return max(free/batchCopies, s.Limit()/batchPart, minBatchLimit)
}

// AddBatch counts bytes of an open atomic batch, and reports whether they fit. The caller releases them in either case.
func (s *Server) AddBatch(bytes int64) bool {
	inboxPeak.Store(max(inboxPeak.Load(), s.Inboxes.Used())) // the next message repairs a lost update
	chargedHeap.Add(bytes)
	s.batches.Add(bytes)
	return s.idle.reclaimUntil(&s.idle.all, func() bool { return s.batches.Load() <= s.BatchLimit() })
}

// ReleaseBatch returns what AddBatch has counted.
func (s *Server) ReleaseBatch(bytes int64) {
	chargedHeap.Add(-bytes)
	s.batches.Add(-bytes)
}
