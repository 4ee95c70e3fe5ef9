package storemove

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/deployments/rollout"
	streaming "github.com/trellismq/trellis/plugins/streaming/store"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// streamID is what the IDs of a stream's logs have in common.
type streamID = [15]byte

func ownerOf(log storage.LogID) streamID { return streamID(log[:len(streamID{})]) }

// jetStreamKind is the engine's kind of JetStream streams, which include the state of MQTT.
const jetStreamKind = "js"

// stream is a stream or a replica on this server.
type stream struct {
	id    streamID
	name  engine.Name
	store string         // where it is; empty while it has no data
	plain *engine.Stream // nil for a replica
	// bound is the store that it is moving to, or that its assignment names.
	bound    []string
	replicas int // as assigned, or 0
}

func (s *stream) holds(store string) bool { return s.store == store || slices.Contains(s.bound, store) }

func (s *stream) selectedBy(q Selection) bool {
	return !q.Narrowed() || s.name.Kind == jetStreamKind &&
		cmp.Or(q.Account, s.name.Account) == s.name.Account && cmp.Or(q.Stream, s.name.Stream) == s.name.Stream
}

func (s *stream) String() string {
	switch {
	case s.name.Kind == jetStreamKind:
		return fmt.Sprintf("stream %q of account %q", s.name.Stream, s.name.Account)
	case s.name == streaming.RegistryName || s.name == streaming.NodeName:
		return "the state of NATS Streaming"
	case s.name.Kind == streaming.Kind:
		return fmt.Sprintf("channel %q", s.name.Stream)
	}
	return fmt.Sprintf("stream %x", s.id)
}

// streams returns the server's streams in all stores.
func (s *Server) streams() map[streamID]*stream {
	all := make(map[streamID]*stream)
	if s.Engine == nil {
		return all
	}
	for _, plain := range s.Engine.Streams() {
		destination := plain.MoveStatus().Destination // first, so that a switch in between is seen in one of the two
		all[plain.ID()] = &stream{
			id: plain.ID(), name: plain.Name(), store: plain.Settings().Store, plain: plain,
			bound: []string{destination},
		}
	}
	for _, r := range s.Engine.Replicas() {
		all[r.ID] = &stream{id: r.ID, name: r.Name, store: r.Store}
	}
	for _, c := range s.Controllers {
		for _, local := range c.Copies() {
			a := local.Assignment()
			if a.Deleted || all[a.ID] == nil && a.Store == "" && a.SharedStore == "" {
				continue
			}
			if all[a.ID] == nil {
				name := engine.Name{Kind: jetStreamKind, Account: a.Account, Stream: a.Name}
				all[a.ID] = &stream{id: a.ID, name: name}
			}
			all[a.ID].bound = append(all[a.ID].bound, a.Store, a.SharedStore)
			if a.EntersSharedStore() {
				all[a.ID].bound = append(all[a.ID].bound, a.StoreMove.To)
			}
			all[a.ID].replicas = a.Replicas
		}
	}
	return all
}

// size is the extent of some logs.
type size struct{ records, bytes uint64 }

// listing is the logs of a store.
type listing struct {
	logs    map[storage.LogID]string // their labels
	streams map[streamID]size
}

func list(ctx context.Context, s *store.Store) (listing, error) {
	l := listing{make(map[storage.LogID]string), make(map[streamID]size)}
	if s == nil {
		return l, nil
	}
	session, _ := s.Session()
	defer session.Close(ctx) //nolint:errcheck // it has written nothing
	err := storage.EachLog(ctx, session, func(info *storage.LogInfo) error {
		l.logs[info.ID] = info.Label
		sum := l.streams[ownerOf(info.ID)]
		l.streams[ownerOf(info.ID)] = size{sum.records + info.Count, sum.bytes + info.Bytes}
		return nil
	})
	if err != nil {
		return l, fmt.Errorf("listing the logs of store %q: %w", s.Name(), err)
	}
	return l, nil
}

// inventory is what a store holds.
type inventory struct {
	listing
	listed      map[storage.LogID]bool // the catalogue's entries for it
	all         map[streamID]*stream   // of the server
	held        []*stream              // those that are in the store or bound for it, by name
	deployments []storage.LogID        // their modules
	hasRecords  bool                   // it is the home of the deployments
	meta        bool                   // it has the replica of the meta group
	metaLog     storage.LogID
	// Of the other logs, stale counts those whose stream is in another store, and unknown has the labels of the rest.
	stale   int
	unknown []string
}

// takeInventory lists the logs before the streams, so that a stream that moves meanwhile is not taken for unknown.
func (s *Server) takeInventory(ctx context.Context, name string) (*inventory, error) {
	source := s.Stores.Store(name)
	logs, err := list(ctx, source)
	if err != nil {
		return nil, err
	}
	inv := &inventory{listing: logs, listed: make(map[storage.LogID]bool), all: s.streams()}
	if catalogue := s.Stores.Catalogue(); catalogue != nil {
		for _, id := range catalogue.In(name) {
			inv.listed[id] = true
		}
	}
	inv.held = slices.DeleteFunc(slices.Collect(maps.Values(inv.all)), func(s *stream) bool { return !s.holds(name) })
	slices.SortFunc(inv.held, func(a, b *stream) int {
		return cmp.Or(cmp.Compare(a.name.Kind, b.name.Kind), cmp.Compare(a.name.Account, b.name.Account),
			cmp.Compare(a.name.Stream, b.name.Stream))
	})
	inv.hasRecords = s.Deployments != nil && s.Deployments.Home() == name
	if s.Meta != nil {
		var home *store.Store
		home, inv.metaLog = s.Meta.Home()
		inv.meta = home == source
	}
	for id, label := range logs.logs {
		switch owner := inv.all[ownerOf(id)]; {
		case s.isShared(name) && rollout.IsModuleLog(id): // a copy of what every server has
		case s.Deployments != nil && rollout.IsModuleLog(id):
			inv.deployments = append(inv.deployments, id)
		case owner != nil && owner.holds(name), inv.meta && id == inv.metaLog:
		case owner != nil && owner.store != "", s.Meta != nil && id == inv.metaLog:
			inv.stale++
		default:
			inv.unknown = append(inv.unknown, cmp.Or(label, id.String()))
		}
	}
	return inv, nil
}

func (inv *inventory) hasDeployments() bool { return inv.hasRecords || len(inv.deployments) > 0 }

// absentLogs returns the catalogue's entries for the store that have no log there, and no stream that may create one.
func (inv *inventory) absentLogs(name string) []storage.LogID {
	return slices.DeleteFunc(slices.Collect(maps.Keys(inv.listed)), func(id storage.LogID) bool {
		_, exists := inv.logs[id]
		owner := inv.all[ownerOf(id)]
		return exists || owner != nil && owner.holds(name)
	})
}
