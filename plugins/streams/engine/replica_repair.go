package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/catchup"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// replicaStore is the store as a replica's stream reads it.
type replicaStore struct {
	storage.Store
	replica *Replica
}

// Sync does nothing: syncing the local store would not hasten a commit.
func (replicaStore) Sync(context.Context) error { return nil }

// Read replaces damaged messages with copies from other replicas. Damage to the other logs is left to Replica.Repair,
// because those may be read with the stream locked.
func (st replicaStore) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	var previous catchup.Damage
	for {
		err := st.Store.Read(ctx, q, f)
		damage, ok := catchup.DamageIn(err)
		if !ok || damage == previous {
			return err
		}
		st.replica.damage.add(damage)
		if damage.Log != layout.Messages {
			return err
		}
		received, failure := st.replica.repair(ctx, damage)
		if received == 0 && failure != nil {
			return fmt.Errorf("%w; %w", err, failure)
		}
		previous = damage
	}
}

// damageSet is the damage that reads have met, and that is not repaired yet. It is safe for concurrent use.
type damageSet struct {
	mu     sync.Mutex
	ranges map[catchup.Damage]bool
}

func (s *damageSet) add(d catchup.Damage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ranges == nil {
		s.ranges = make(map[catchup.Damage]bool)
	}
	s.ranges[d] = true
}

func (s *damageSet) remove(d catchup.Damage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.ranges, d)
}

func (s *damageSet) list() []catchup.Damage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.ranges))
}

// repairTimeout limits how long a repair waits for each answer of another replica.
const repairTimeout = 5 * time.Second

// repair replaces damaged records with those of other replicas, and returns how many it has received.
func (r *Replica) repair(ctx context.Context, d catchup.Damage) (received int, err error) {
	s, replicas := r.stream, []catchup.Call{r.replicator.Ask}
	if r.others != nil {
		replicas = r.others()
	}
	if r.onlyCopy.Load() {
		replicas = nil
	}
	if source := r.source.Load(); source != nil {
		replicas = slices.Insert(replicas, 0, *source)
	}
	for i, call := range replicas {
		replicas[i] = func(ctx context.Context, request []byte) ([]byte, error) {
			ctx, cancel := context.WithTimeout(ctx, repairTimeout)
			defer cancel()
			return call(ctx, request)
		}
	}
	received, err = r.copier(nil).Repair(ctx, d, replicas)
	if err == nil {
		r.damage.remove(d)
	}
	if err == nil && received > 0 {
		r.repairs.Add(1)
	}
	if err == nil && d.Log == layout.Messages {
		s.store.Losses.Forget(d.Range)
	}
	switch {
	case received == 0:
	case d.Log == layout.Messages:
		s.logger().Warn("Replaced damaged messages with copies from another server",
			"first", d.Range.First, "last", d.Range.Last, "messages", received)
	default:
		s.logger().Warn("Replaced damaged records of the stream's state with copies from another server",
			"log", d.Log, "first", d.Range.First, "last", d.Range.Last)
	}
	return received, err
}

// Repair replaces the records that are known to be damaged with those of other replicas. Reads repair the damaged
// messages that they meet by themselves. Lost messages are no error.
func (r *Replica) Repair(ctx context.Context) error {
	s := r.stream
	for _, log := range layout.RequiredLogs {
		state, err := s.store.logState(ctx, s, log)
		if err != nil {
			return err
		}
		for _, damaged := range state.Damage {
			r.damage.add(catchup.Damage{Log: log, Range: damaged})
		}
	}
	var failures error
	for _, d := range r.damage.list() {
		_, err := r.repair(ctx, d)
		if err != nil && d.Log == layout.Messages && r.readAll(ctx, d.Range) == nil {
			r.damage.remove(d) // the rechecker goes on asking
			continue
		}
		failures = errors.Join(failures, err)
	}
	return failures
}

// Repairs returns how many damaged ranges have been replaced in full since the replica was attached.
func (r *Replica) Repairs() uint64 { return r.repairs.Load() }

// readAll reads a range of messages, which repairs them, and returns the first error other than a loss.
func (r *Replica) readAll(ctx context.Context, rest storage.Range) (failure error) {
	s := r.stream
	for rest.First <= rest.Last {
		err := storage.EachRecord(ctx, &s.store, s.id.Log(layout.Messages), rest,
			func([]storage.Record) error { return nil })
		unreadable, ok := storeio.UnreadableRange(err)
		if !ok || unreadable.Last < rest.First {
			return cmp.Or(failure, err)
		}
		if !errors.Is(err, ErrLost) {
			failure = cmp.Or(failure, err)
		}
		rest.First = unreadable.Last + 1
	}
	return failure
}

// Restore makes a replica usable that is incomplete only because records are damaged: it repairs them and reloads. The
// other replicas may be incomplete too. It fails without reloading if no damage is known, or some is unavailable.
func (r *Replica) Restore(ctx context.Context) error {
	var previous []catchup.Damage
	for { // a load ends at the first damage to consumers or metadata
		known := r.damage.list()
		if !slices.ContainsFunc(known, func(d catchup.Damage) bool { return !slices.Contains(previous, d) }) {
			return r.Incomplete()
		}
		previous = known
		if err := r.Repair(ctx); err != nil {
			return err
		}
		if err := r.Reload(ctx); err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// Scrub reads all messages, and so repairs those that another replica has. It fails if any is unavailable. It is safe
// for concurrent use.
func (r *Replica) Scrub(ctx context.Context) error {
	ctx = storage.WithUncachedPass(ctx)
	if err := cmp.Or(r.readAll(ctx, storage.Range{First: 1, Last: storage.MaxSequence}), r.Repair(ctx)); err != nil {
		return r.stream.advised(err)
	}
	return nil
}
