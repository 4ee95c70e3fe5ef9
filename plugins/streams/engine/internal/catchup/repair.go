package catchup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/internal/base/mistake"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// Damage is a range of records that a store cannot read, in a log that all replicas share.
type Damage struct {
	Log   layout.Log
	Range storage.Range
}

// DamageIn returns the damage that the error of a read reports, if another replica could repair it.
func DamageIn(err error) (Damage, bool) {
	if err == nil {
		return Damage{}, false
	}
	damage, ok := errors.AsType[*storage.DamageError](err)
	if !ok || damage.Range.First == 0 {
		return Damage{}, false
	}
	_, log := layout.SplitLogID(damage.Log)
	return Damage{log, damage.Range}, isShared(log)
}

func isMissing(err error) bool {
	damage, ok := errors.AsType[*storage.DamageError](err)
	return ok && damage.Missing
}

// ErrNoCopy reports damaged records that no replica has supplied.
var ErrNoCopy = errors.New("no reachable replica can read the damaged records")

// Repair replaces damaged records with whatever each of the other replicas can read of them, until none is left. It
// returns how many records it has received. It does not use Fetch. If some are left, the error is
// storeio.ErrNoGoodCopy if all replicas have answered, and otherwise ErrNoCopy.
func (c *Copier) Repair(ctx context.Context, d Damage, replicas []Call) (received int, err error) {
	local, err := logState(ctx, c.Store, c.ID.Log(d.Log))
	if err != nil {
		return 0, err
	}
	d.Range.Last = min(d.Range.Last, local.Last)
	var failure error
	for i := 0; ; i++ {
		d.Range.First, err = c.firstDamaged(ctx, d)
		if err != nil || d.Range.First == 0 {
			return received, err
		}
		if i == len(replicas) && (failure == nil || mistake.SilenceIsDamage.Planted()) {
			return received, storeio.ErrNoGoodCopy
		}
		if i == len(replicas) {
			return received, fmt.Errorf("%w: %v", ErrNoCopy, failure)
		}
		n, err := c.repairFrom(ctx, replicas[i], askReadable, d)
		received += n
		if !errors.Is(err, errNoReplica) {
			failure = cmp.Or(failure, err)
		}
	}
}

// firstDamaged returns the first sequence in a range that cannot be read, or 0.
func (c *Copier) firstDamaged(ctx context.Context, d Damage) (uint64, error) {
	if d.Range.First > d.Range.Last {
		return 0, nil
	}
	err := storage.EachRecord(ctx, c.Store, c.ID.Log(d.Log), d.Range, func([]storage.Record) error { return nil })
	if found, ok := DamageIn(err); ok {
		return max(found.Range.First, d.Range.First), nil
	}
	return 0, err
}

func (c *Copier) repairFrom(ctx context.Context, replica Call, ask kind, d Damage) (received int, err error) {
	for rest := d.Range; rest.First != 0 && rest.First <= rest.Last; {
		c.source = nil // committed records are the same in any state of any replica
		records, next, err := c.fetchPage(ctx, replica, &request{kind: ask, log: d.Log, span: rest})
		if err == nil {
			err = c.writeRepair(ctx, storage.Op{Kind: storage.Repair, Log: c.ID.Log(d.Log), Records: records})
		}
		if err != nil {
			return received, err
		}
		received += len(records)
		rest.First = next
	}
	return received, nil
}

// writeRepair writes twice if the session has stopped. After a failure of the store, only the next write finds that
// out, however long ago the store has recovered, and the write after it reopens the session. A repair may be repeated.
func (c *Copier) writeRepair(ctx context.Context, op storage.Op) error {
	err := c.writeRecords(ctx, op)
	if errors.Is(err, storage.ErrStopped) {
		return c.writeRecords(ctx, op)
	}
	return err
}

// CanRead reports whether another replica can read the first page of a range of messages, without its caches.
func (c *Copier) CanRead(ctx context.Context, replica Call, messages storage.Range) bool {
	q := request{kind: askReadable, log: layout.Messages, span: messages, copied: asProof}
	records, _, err := c.fetchPage(ctx, replica, &q)
	return err == nil && len(records) > 0
}

// appendReadable appends a page that leaves out damaged records rather than repairing them. If all replicas answer and
// none supplies a record, the requester takes it for lost. So where this replica may yet get a record, the request
// fails instead.
func (s *Source) appendReadable(ctx context.Context, response []byte, q *request) ([]byte, error) {
	end, err := s.lastAnswerable(ctx, q)
	if err != nil {
		return nil, err
	}
	if q.copied == asProof {
		// A record in a cache does not prove that the store can still read it.
		ctx = storage.WithUncachedPass(ctx)
	}
	part := storage.Range{First: q.span.First, Last: end}
	for part.First <= end {
		page, next, err := readPage(ctx, s.Unrepaired, s.ID.Log(q.log), part)
		damage, damaged := DamageIn(err)
		switch {
		case err == nil:
			// The page is good. If it had to end before the request does, the requester continues behind it.
			if next == 0 && part.Last < q.span.Last {
				next = part.Last + 1
			}
			response = appendPage(response, page.Records, next)
			framePool.Put(page)
			return response, nil
		case !damaged:
			// The read has failed without naming damaged records, so it says nothing about them.
			return nil, err
		case damage.Range.Last < part.First || damage.Range.First > part.Last:
			// The store blames records that were not asked for, so leaving them out would not help.
			return nil, err
		case damage.Range.First > part.First:
			// The records before the damage may be good. Read them alone.
			part.Last = damage.Range.First - 1
		case isMissing(err):
			// The file or object with the first record is absent. It may come back, so that record is not lost.
			return nil, err
		case damage.Range.Last >= q.span.Last:
			// The rest of the request is damaged. An empty last page says that this replica has no good copy.
			return appendPage(response, nil, 0), nil
		default:
			// The first records are damaged. Go on behind them.
			part = storage.Range{First: damage.Range.Last + 1, Last: end}
		}
	}
	// The store ends before these records, which the replica may have in its Raft log.
	return nil, fmt.Errorf("it has not reached record %d", part.First)
}

// lastAnswerable returns the last sequence of a request of which the store can tell whether the replica has it.
func (s *Source) lastAnswerable(ctx context.Context, q *request) (uint64, error) {
	local, err := logState(ctx, s.Unrepaired, s.ID.Log(q.log))
	switch {
	case err != nil:
		return 0, err
	case local.Last >= q.span.Last:
		// The store has reached all of the requested records.
		return q.span.Last, nil
	case s.Copying(ctx):
		// An unfinished copy gets the later records only from other replicas, so it has no copy of its own to offer.
		return q.span.Last, nil
	default:
		// The later records may be in the replica's Raft log, and not in its store yet.
		return local.Last, nil
	}
}
