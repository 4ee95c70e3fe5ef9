package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// raftLogNumber is the last byte of the Raft log's ID; the others are the group's.
	raftLogNumber = 5
	// documentPrefix begins the keys of the vote and the position.
	documentPrefix = "g/"
	// foundingIndex is the entry that the founders' state stands for. It is in no log: a later member must copy it.
	foundingIndex = 1
)

// disk is a replica's Raft state in one store epoch. After a failure it is loaded anew.
type disk struct {
	writer      *writer
	log         *raftLog
	vote        *voteStore
	positionKey []byte
	label       string
	created     bool // load found no usable state
}

func (g *Group) newDisk(storeEpoch uint64) *disk {
	prefix := documentPrefix + g.id.String()
	w := newWriter(g.options.Store, storeEpoch, g.poke)
	d := &disk{
		writer: w,
		log: &raftLog{
			writer: w, budget: g.budget, changed: &g.news, first: 1, batchBytes: g.options.BatchBytes,
			unsynced: g.options.Unsynced, cached: budget.Share{Pool: g.node.cache},
		},
		vote:        &voteStore{writer: w, key: []byte(prefix + "/vote"), mistakes: g.node.mistakes},
		positionKey: []byte(prefix + "/position"),
		label:       g.options.Name + " raft",
	}
	d.log.id[copy(d.log.id[:], g.id[:])] = raftLogNumber
	d.log.reset(&position{})
	return d
}

func (d *disk) putPosition(at *position) storage.Op {
	return putDocument(d.positionKey, at.stored().encode())
}

// resetLog empties the log, and returns the operations that do so in the store.
func (d *disk) resetLog(at *position, exists bool) []storage.Op {
	d.log.reset(at)
	ops := []storage.Op{{Kind: storage.Drop, Log: d.log.id}, {Kind: storage.Create, Log: d.log.id, Label: d.label}}
	if !exists {
		return ops[1:]
	}
	return ops
}

// logInfo returns nil if the Raft log does not exist.
func (d *disk) logInfo(ctx context.Context) (*storage.LogInfo, error) {
	logs, err := d.writer.store.Logs(ctx, d.log.id, 1)
	if err != nil || len(logs) == 0 || logs[0].ID != d.log.id {
		return nil, err
	}
	return &logs[0], nil
}

// readDocument returns nil for a document that is missing or damaged.
func readDocument[T any](
	ctx context.Context, store storage.Reader, key []byte, decode func([]byte) (T, error),
) (value *T, exists bool, err error) {
	documents, err := store.Documents(ctx, key, append(slices.Clip(key), 0), 1)
	if isDamage(err) {
		return nil, true, nil
	}
	if err != nil || len(documents) == 0 {
		return nil, false, err
	}
	decoded, err := decode(documents[0].Value)
	if isDamage(err) {
		return nil, true, nil
	}
	return &decoded, true, err
}

func isDamage(err error) bool {
	var damage *storage.DamageError
	return errors.As(err, &damage) || errors.Is(err, errMalformed)
}

// load reads the replica's Raft state, or creates it. A replica that may have lost any of it becomes a new member,
// since the old one's votes and acknowledgements no longer hold.
func (g *Group) load(ctx context.Context, d *disk, bootstrap []Member) (position, error) {
	o := &g.options
	v, hasVote, voteErr := readDocument(ctx, o.Store, d.vote.key, decodeVote)
	at, hasPosition, positionErr := readDocument(ctx, o.Store, d.positionKey, decodePosition)
	info, logErr := d.logInfo(ctx)
	if err := errors.Join(voteErr, positionErr, logErr); err != nil {
		return position{}, err
	}
	if v != nil && v.lineage > o.Lineage {
		return position{}, fmt.Errorf("the store holds lineage %d, which is later than %d", v.lineage, o.Lineage)
	}
	storedAsStandIn := at != nil && at.state.History == recovery.SetAside
	standsIn := storedAsStandIn || g.state().History == recovery.SetAside
	unused := !hasVote && !hasPosition && info == nil || v != nil && v.lineage < o.Lineage
	if unused || v == nil || v.left || at == nil {
		fresh := vote{lineage: o.Lineage, storeIncarnation: o.Incarnation}.renewed(g.node.random)
		var start position
		start.note(recovery.HistoryLost)
		if !unused && at != nil && at.partial() {
			start.note(recovery.CopyBegan)
		}
		if standsIn {
			start.note(recovery.FoundSetAside)
		}
		if unused && !standsIn && slices.Contains(bootstrap, Member{g.node.server, o.Incarnation}) {
			fresh.incarnation = o.Incarnation
			fresh.term = 1
			start = position{index: foundingIndex, term: 1, members: votersOf(foundingIndex, bootstrap...)}
		} else if !unused && (v == nil || !v.left) {
			g.logger.Warn("Replica lost its Raft state and rejoins as a new member")
			start.term = 1 // its machine has data, so a rescue should prefer it to an empty replica
		} else if unused && o.HasData {
			start.term = 1
		}
		wasForked := v != nil && at != nil && v.isForked(at)
		fresh.forked = wasForked || unused && o.HasData // without a log, nothing shows that the group has that data
		d.created = true
		ops := append(d.resetLog(&start, info != nil), d.vote.set(fresh), d.putPosition(&start))
		return start, d.writer.writeAndWait(ops...)
	}

	d.vote.set(*v)
	d.vote.promise(v.term, g.node.promiseTime) // in place of any that it has forgotten
	ops, err := d.loadLog(ctx, info, at)
	if err != nil && !isDamage(err) {
		return position{}, err
	}
	if err != nil {
		g.logger.Warn("Replica's Raft log is damaged; it rejoins as a new member", "error", err)
		ops = d.resetLog(at, info != nil)
	}
	if err != nil || v.storeIncarnation != o.Incarnation {
		v.storeIncarnation = o.Incarnation
		at.note(recovery.RolledBack)
		ops = append(ops, d.vote.set(v.renewed(g.node.random)), d.putPosition(at))
	}
	return *at, d.writer.writeAndWait(ops...)
}

// loadLog reads and verifies the log, and returns the operations that repair it. The replica needs only the entries
// after its position, so records up to there that the store reports as damaged are cut off. If it may lack a later
// entry, or any entry is malformed, the error is one of isDamage.
func (d *disk) loadLog(ctx context.Context, info *storage.LogInfo, at *position) (repairs []storage.Op, err error) {
	switch {
	case info == nil:
		// The log is created together with the vote and the position, which exist.
		return nil, fmt.Errorf("%w: the log is missing", errMalformed)
	case info.Cut != nil && info.Cut.Acknowledged:
		// The store has lost finished writes, so the replica may have confirmed entries that it no longer has.
		return nil, fmt.Errorf("%w: the log has lost its end", errMalformed)
	case info.Cut != nil:
		// A crash has torn a write that nobody was told of. That is normal, and the store's note of it is cleared.
		repairs = append(repairs, storage.Op{Kind: storage.Accept, Log: d.log.id})
	}
	d.log.reset(at)
	if info.Count == 0 && info.Last <= at.index {
		// The log is new or fully trimmed, and ends no later than the position. So there is nothing to verify.
		return repairs, nil
	}
	first, err := d.log.scanPastAppliedDamage(ctx, info.First, at)
	if err != nil {
		return nil, err
	}
	_, last, _ := d.log.extent()
	beginsTooLate := first > at.index+1 // entries between the position and the log are missing
	lacksItsEnd := last != info.Last    // the store has had later entries, which the replica may have confirmed
	endsTooEarly := last < at.index     // an entry is written before its steps (invariant 3), so some are lost
	if beginsTooLate || lacksItsEnd || endsTooEarly {
		return nil, fmt.Errorf("%w: the log has entries %d to %d, and %d is applied",
			errMalformed, first, last, at.index)
	}
	if first != info.First {
		// The scan has skipped damage, which is now removed from the store too.
		repairs = append(repairs, storage.Op{Kind: storage.TruncateBefore, Log: d.log.id, Seq: first})
	}
	return repairs, nil
}

// scanPastAppliedDamage is scan, but starts again behind damaged entries that are applied. It returns the index at
// which its last scan began.
func (l *raftLog) scanPastAppliedDamage(ctx context.Context, first uint64, at *position) (uint64, error) {
	for {
		err := l.scan(ctx, first, at)
		damage, isDamaged := errors.AsType[*storage.DamageError](err)
		switch {
		case !isDamaged:
			// The scan has succeeded, or has failed in a way that skipping records does not help with.
			return first, err
		case damage.Range.Last < first:
			// The damage names no records of this scan, so nothing can be skipped.
			return first, err
		case damage.Range.Last > at.index:
			// It reaches an entry that is not applied, and which the replica may have confirmed.
			return first, err
		}
		first = damage.Range.Last + 1
	}
}

// scan rebuilds the table from the records from index first onwards.
func (l *raftLog) scan(ctx context.Context, first uint64, at *position) error {
	l.reset(&position{index: first - 1, members: at.members})
	return storage.EachRecord(ctx, l.writer.store, l.id, storage.Range{First: first}, l.addStored)
}

func (l *raftLog) addStored(page []storage.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range page {
		r := &page[i]
		if r.Seq != l.lastLocked()+1 || len(r.Subject) != 1 {
			return fmt.Errorf("%w: entry %d is missing", errMalformed, l.lastLocked()+1)
		}
		e := raft.Log{Index: r.Seq, Term: uint64(r.Time)}
		if err := importEntry(&e, r.Subject[0], r.Payload); err != nil {
			return err
		}
		l.addLocked(&e)
		l.evictLocked()
		l.durable = r.Seq
	}
	return nil
}

// remove deletes the replica's Raft state from the store. With marker, a vote stays that forbids another bootstrap.
func (d *disk) remove(ctx context.Context, marker bool) error {
	info, err := d.logInfo(ctx)
	if err != nil {
		return err
	}
	ops := []storage.Op{
		{Kind: storage.Delete, Document: storage.Document{Key: d.vote.key}},
		{Kind: storage.Delete, Document: storage.Document{Key: d.positionKey}},
	}
	if marker {
		ops[0] = d.vote.set(vote{lineage: d.vote.get().lineage, left: true})
	}
	if info != nil {
		ops = append(ops, storage.Op{Kind: storage.Drop, Log: d.log.id})
	}
	d.writer.enqueue(storage.Durable, ops, nil)
	return errors.Join(d.writer.drain(ctx), d.writer.failure())
}
