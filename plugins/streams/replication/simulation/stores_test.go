package simulation

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/enginetest"
	"github.com/trellismq/trellis/test/kit/simkit"
)

// catalogue records the store of each log. Its entries are durable once they are visible.
type catalogue struct {
	mu     sync.Mutex
	stores map[storage.LogID]string
}

func (c *catalogue) clone() *catalogue {
	c.mu.Lock()
	defer c.mu.Unlock()
	return &catalogue{stores: maps.Clone(c.stores)}
}

func (c *catalogue) get(id storage.LogID) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stores[id]
}

func (c *catalogue) set(id storage.LogID, store string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stores == nil {
		c.stores = make(map[storage.LogID]string)
	}
	c.stores[id] = store
}

func (c *cluster) storesOf(server string) []string {
	if len(c.names) > 3 && server == c.names[len(c.names)-1] {
		return []string{dataStore}
	}
	return []string{dataStore, otherStore}
}

// stores are a server's stores as its engine sees them.
type stores struct {
	enginetest.Shelf
	server *server

	mu          sync.Mutex
	plainMoving map[meta.ID]bool
}

func (s *stores) Open(ctx context.Context, name string) (engine.Session, error) {
	inspect := func(batch *storage.Batch) {
		s.server.inspect(name, batch)
		s.watchMarkers(batch)
	}
	return simkit.SlowStores{Stores: s.Shelf, Delay: s.server.sync, Inspect: inspect}.Open(ctx, name)
}

func (s *stores) Where(id storage.LogID) string { return s.server.disks.catalogue.get(id) }

func (s *stores) Place(id storage.LogID, store, _ string) error {
	if s.Where(id) != store {
		s.server.disks.catalogue.set(id, store)
		s.server.sync()
	}
	return nil
}

func (s *stores) Forget(id storage.LogID) error {
	s.server.disks.catalogue.set(id, "")
	return nil
}

// movesPlainStream reports whether writes must take no time. A plain stream is locked while it switches stores, and
// virtual time stands still while a goroutine waits for a mutex.
func (s *stores) movesPlainStream() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.plainMoving) > 0
}

// watchMarkers follows the documents that a move writes first, and deletes last.
func (s *stores) watchMarkers(batch *storage.Batch) {
	for _, op := range batch.Ops {
		var id meta.ID
		digits, isMarker := bytes.CutPrefix(op.Document.Key, []byte("m/"))
		if !isMarker || id.UnmarshalText(digits) != nil || s.server.controller == nil {
			continue
		}
		local, begins := s.server.controller.Copy(id), op.Kind == storage.Put
		s.mu.Lock()
		if s.plainMoving == nil {
			s.plainMoving = make(map[meta.ID]bool)
		}
		delete(s.plainMoving, id)
		if begins && (local == nil || local.Replica() == nil) {
			s.plainMoving[id] = true
		}
		s.mu.Unlock()
		early := begins && local != nil && local.Leads() && len(local.Assignment().Unmoved()) > 1
		s.server.cluster.moves.add(moveEvent{id, s.server.name, begins, early})
	}
}

// moveEvent is a write of a move's marker.
type moveEvent struct {
	stream meta.ID
	server string
	begins bool
	early  bool // a leader has begun before its followers were done
}

type moveTrace struct {
	mu     sync.Mutex
	events []moveEvent
}

func (t *moveTrace) add(e moveEvent) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.events = append(t.events, e)
}

// take returns the events of a stream since the last call.
func (t *moveTrace) take(id meta.ID) []moveEvent {
	t.mu.Lock()
	defer t.mu.Unlock()
	events := slices.DeleteFunc(t.events, func(e moveEvent) bool { return e.stream != id })
	t.events = nil
	return events
}

// beginMove asks for the other store for a replicated stream that the operator leaves alone.
func (s *simulation) beginMove() meta.ID {
	s.settle()
	spec := specOf("MOVED", pick(s.random, 2, 3, 3))
	spec.Store = otherStore // so that all its servers have both stores
	var a *meta.Assignment
	s.await("the stream to move", time.Second, func() error {
		return s.ask(s.anyServer(), func(m *meta.Cluster, ctx context.Context) (err error) {
			a, err = m.Create(ctx, spec, "")
			if errors.Is(err, meta.ErrNameInUse) {
				return nil
			}
			return err
		})
	})
	s.work(0)
	s.sleep(time.Second)
	s.await("the stream's store", 250*time.Millisecond, s.storesAsAssigned)
	s.settle()
	s.moves.take(a.ID)
	s.work(0)
	spec.Replicas = a.Replicas
	if a.Store == otherStore {
		spec.Store = pick(s.random, "", dataStore)
	}
	s.Logf("MOVE %v to store %q", a.ID, spec.Store)
	s.await("the request to move", time.Second, func() error {
		return s.ask(s.anyServer(), func(m *meta.Cluster, ctx context.Context) error {
			_, err := m.Update(ctx, a.ID, spec, "")
			return err
		})
	})
	return a.ID
}

// moveInOrder moves a stream to another store without a fault, and checks the order of its replicas.
func (s *simulation) moveInOrder() {
	id := s.beginMove()
	s.await("the move", 50*time.Millisecond, func() error {
		s.workload.hurry()
		if slices.ContainsFunc(s.assignments(), func(a *meta.Assignment) bool { return a.StoreMove != nil }) {
			return errors.New("it is under way")
		}
		return nil
	})
	s.settle()
	var order []string
	for _, e := range s.moves.take(id) {
		if e.early {
			s.Violate("the leader %s has moved before its followers", e.server)
		}
		if e.begins || slices.Contains(order, e.server) { // a leaving server deletes the marker with its copy
			order = append(order, e.server)
		}
	}
	order = slices.Compact(order)
	if len(slices.Compact(slices.Sorted(slices.Values(order)))) < len(order) {
		s.Violate("replicas have moved at the same time: %v", order)
	}
}

// interruptMove crashes a server, or fails one of its disks, at some step of a replica's move.
func (s *simulation) interruptMove() {
	id := s.beginMove()
	s.sleep(pick(s.random, time.Millisecond, 60*time.Millisecond))
	victim := s.anyServer()
	for range 1000 {
		if events := s.moves.take(id); len(events) > 0 {
			victim = events[len(events)-1].server
			break
		}
		s.workload.hurry()
		time.Sleep(time.Millisecond)
	}
	s.sleep(20 * time.Millisecond)
	switch disks := s.server(victim).disks; s.random.IntN(4) {
	case 0:
		s.Logf("DISK of %s fails", victim)
		fault := faulty.Fault{Kind: pick(s.random, faulty.Write, faulty.Sync), Times: s.random.IntN(3)}
		pick(s.random, disks.data, disks.other).Inject(fault)
	case 1:
		s.crash(s.loss(), s.names...)
	default:
		s.crash(s.loss(), victim)
	}
	s.sleep(pick(s.random, 50*time.Millisecond, 5*time.Second))
	s.heal()
}

// storesAsAssigned returns nil if all copies are in the stores that their streams name. Only replicas of a stream that
// names one return there after a restore.
func (s *simulation) storesAsAssigned() error {
	for _, a := range s.assignments() {
		if (s.restored || s.rescued) && (a.Store == "" || !a.Replicated()) {
			continue
		}
		for _, name := range a.Members {
			if got := s.server(name).stores.Where(messagesOf(a.ID)); got != cmp.Or(a.Store, dataStore) {
				return fmt.Errorf("%s has %s in the store %q, want %q", name, a.Name, got, a.Store)
			}
		}
	}
	return nil
}

func messagesOf(id meta.ID) (log storage.LogID) {
	log[copy(log[:], id[:])] = messageLog
	return log
}

// checkStores verifies that each copy is in its stream's store, and in no other.
func (s *simulation) checkStores() {
	s.await("the copies to be in their stores", 250*time.Millisecond, s.storesAsAssigned)
	s.settle()
	if s.Count("the next start will") > 0 || s.Count("Failed to move stream") > 0 { // a failed store keeps its copy
		s.crash(faulty.LoseNothing(), s.names...)
		s.heal()
		s.settle()
	}
	for _, running := range s.running() {
		for name, opened := range running.stores.Shelf {
			session, _ := opened.Session()
			err := storage.EachLog(context.Background(), session, func(l *storage.LogInfo) error {
				where := running.stores.Where(l.ID)
				if l.ID[len(l.ID)-1] == messageLog && where != "" && where != name {
					s.Violate("%s has a stale copy of %v in the store %q", running.name, l.ID, name)
				}
				return nil
			})
			if err != nil {
				s.abort("%s cannot list the store %q: %v", running.name, name, err)
			}
		}
	}
}
