package engine

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/engine/internal/catchup"
	"github.com/trellismq/trellis/plugins/engine/internal/layout"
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
		if received, _ := st.replica.repair(ctx, damage); received == 0 { // the error of the read says more
			return err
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
	switch {
	case received == 0:
	case d.Log == layout.Messages:
		s.store.Losses.Clear()
		s.logger().Warn("Replaced damaged messages with copies from another server",
			"first", d.Range.First, "last", d.Range.Last, "messages", received)
	default:
		s.logger().Warn("Replaced damaged records of the stream's state with copies from another server",
			"log", d.Log, "first", d.Range.First, "last", d.Range.Last)
	}
	return received, err
}

// Repair replaces the records that are known to be damaged with those of other replicas. Reads repair the damaged
// messages that they meet by themselves.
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
		failures = errors.Join(failures, err)
	}
	return failures
}

// Restore makes a replica usable that is incomplete only because records are damaged: it repairs them and reloads. The
// other replicas may be incomplete too. It fails without reloading if no damage is known, or some has no good copy.
func (r *Replica) Restore(ctx context.Context) error {
	for len(r.damage.list()) > 0 { // a load ends at the first damage to consumers or metadata
		if err := r.Repair(ctx); err != nil {
			return err
		}
		r.stream.store.Losses.Clear()
		if err := r.Reload(ctx); err == nil || ctx.Err() != nil {
			return err
		}
	}
	return r.Incomplete()
}

// Scrub reads all messages, and so repairs those that another replica has. It is safe for concurrent use.
func (r *Replica) Scrub(ctx context.Context) error {
	for from := uint64(1); ; {
		err := r.stream.eachRecord(ctx, layout.Messages, from, func(*storage.Record) error { return nil })
		damage, ok := catchup.DamageIn(err)
		if !ok || damage.Range.Last < from || damage.Range.Last >= storage.MaxSequence {
			return errors.Join(err, r.Repair(ctx))
		}
		from = damage.Range.Last + 1
	}
}
