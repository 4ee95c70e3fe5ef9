package engine

import (
	"context"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/catchup"
	"github.com/trellismq/trellis/sdk/storage"
)

// A committed batch that one store refuses would stop that replica for good, so the leader applies the smallest limits
// of all replicas. They start as portableLimits. A replica with smaller ones tells the leader, which records them in
// the check document for its successors. They never rise again.

// portableLimits are met by all built-in drivers, with or without encryption.
var portableLimits = storage.Limits{
	Batch: 128 << 20, Record: 64 << 20, Subject: 63 << 10, Document: storage.MaxDocument - 4<<10,
}

// logEntryReserve is room for the smaller batches that share an entry of the replication log with a large one.
const logEntryReserve = 640 << 10

// replicable returns the limits that are left of a store's, since it holds a whole entry of that log as one record.
func replicable(l storage.Limits) storage.Limits {
	if l.Record > 0 && l.Record < portableLimits.Record {
		l.Record = max(l.Record-logEntryReserve, l.Record/2)
	}
	return l
}

// applyLimitsLocked restricts the stream to the limits of all replicas.
func (r *Replica) applyLimitsLocked() {
	st := &r.stream.store
	st.limits = catchup.Smallest(r.ownLimits, r.sharedLimitsLocked())
	st.batchBytes = min(st.batchBytes, maxReplicatedBatchBytes, st.limits.Batch/2, st.limits.Record/2)
}

func (r *Replica) sharedLimitsLocked() storage.Limits {
	return catchup.Smallest(portableLimits, r.checker.Limits)
}

// AnnounceLimits tells the leader the limits of the local store, unless the leader is known to apply them. A follower
// should call it whenever it learns of a leader.
func (r *Replica) AnnounceLimits(ctx context.Context) error {
	return r.announceLimits(ctx, r.replicator.Ask)
}

func (r *Replica) announceLimits(ctx context.Context, call catchup.Call) error {
	r.stream.mu.Lock()
	shared := r.sharedLimitsLocked()
	r.stream.mu.Unlock()
	if catchup.Smallest(shared, r.ownLimits) == shared {
		return nil
	}
	return catchup.AnnounceLimits(ctx, call, r.ownLimits)
}

// restrict lowers the limits of all replicas, and returns when that is committed.
func (r *Replica) restrict(ctx context.Context, limits storage.Limits) error {
	s := r.stream
	s.mu.Lock()
	if s.stopped != nil {
		defer s.mu.Unlock()
		return s.stopped
	}
	r.restrictLocked(limits)
	return s.writer.flushAndUnlock(ctx)
}

func (r *Replica) restrictLocked(limits storage.Limits) {
	shared := r.sharedLimitsLocked()
	if smallest := catchup.Smallest(shared, limits); smallest != shared {
		r.checker.Limits = smallest
		r.checker.putLocked(r.stream.writer.batchLocked(), nil)
	}
	r.applyLimitsLocked()
}
