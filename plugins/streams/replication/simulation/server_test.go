package simulation

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/plugins/deployments/rollout"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

const (
	kind      = "simulation"
	account   = "A"
	dataStore = "data"
	// otherStore is a second store, which the last server of a large cluster lacks.
	otherStore = "other"
	// messageLog is the last byte of the ID of a stream's message log.
	messageLog = 1
)

// disks are a server's storage: one disk for each store of streams, their catalogue, and a disk for the meta group.
type disks struct {
	data, other, meta *faulty.Disk
	catalogue         *catalogue
}

func newDisks() disks { return disks{faulty.New(), faulty.New(), faulty.New(), new(catalogue)} }

// after returns what a crash leaves.
func (d disks) after(loss faulty.Loss) disks {
	return disks{d.data.Crash(loss), d.other.Crash(loss), d.meta.Crash(loss), d.catalogue.clone()}
}

// server is one run of a server, from its start to its end.
type server struct {
	cluster *cluster
	name    string
	disks   disks

	engine     *engine.Engine
	transport  *transport.Transport
	meta       *meta.Cluster
	controller *controller.Controller
	feed       *controller.Feed
	data       *store.Store
	stores     *stores
	deployer   *rollout.Manager
	pipeline   *pipeline
	closers    []func() // in the order of acquisition

	alive   atomic.Bool // false from the moment of a crash
	stalled atomic.Bool // its data disk does not complete durable writes
}

func (s *server) openStore(name string, disk *faulty.Disk) (opened *store.Store, incarnation uint64, err error) {
	ctx, driver := context.Background(), file.Driver{Disk: disk}
	const text = `{"dir": "x", "journal_size": 131072, "segment_size": 32768, "reserve": 0}`
	settings, err := conformance.Settings(s.cluster.t, driver.Describe().Options, text)
	if err != nil {
		return nil, 0, err
	}
	opened, err = store.Open(ctx, store.Options{
		Name: name, Driver: driver, Settings: settings, Host: new(conformance.Host), Log: s.cluster.Logger(s.name),
	})
	if err != nil {
		return nil, 0, err
	}
	s.closers = append(s.closers, func() { _, _ = opened.Close(ctx) })
	incarnation, err = opened.Incarnation(ctx)
	return opened, incarnation, err
}

func (s *server) openEngine() (local map[string]meta.LocalStore, err error) {
	s.stores = &stores{Shelf: make(enginetest.Shelf), server: s}
	local = make(map[string]meta.LocalStore)
	for _, name := range s.cluster.storesOf(s.name) {
		disk := map[string]*faulty.Disk{dataStore: s.disks.data, otherStore: s.disks.other}[name]
		opened, incarnation, err := s.openStore(name, disk)
		if err != nil {
			return nil, err
		}
		s.stores.Shelf[name] = &enginetest.Store{Store: opened}
		local[name] = meta.LocalStore{Incarnation: incarnation}
	}
	s.data = s.stores.Shelf[dataStore].Store
	s.engine, err = engine.Open(context.Background(), engine.Options{Stores: s.stores, Log: s.cluster.Logger(s.name)})
	if err == nil {
		s.closers = append(s.closers, func() { _ = s.engine.Close(context.Background()) })
	}
	return local, err
}

// open assembles the server as server/node does.
func (s *server) open(level int) error {
	c, ctx, log := s.cluster, context.Background(), s.cluster.Logger(s.name)
	local, err := s.openEngine()
	if err != nil {
		return err
	}
	metaStore, _, err := s.openStore("meta", s.disks.meta)
	if err != nil {
		return err
	}
	s.transport, err = c.network.Connect(s.name, log)
	if err != nil {
		return err
	}
	node := consensus.NewNode(consensus.Options{
		Server: s.name, Network: s.transport, Logger: log, Loading: true, Seed: c.identifiers.Uint64(),
		Mistakes: c.mistakes,
	})
	s.closers = append(s.closers, s.transport.Close, node.Close)
	s.meta, err = meta.Open(ctx, meta.Options{
		Transport: s.transport, Node: node, Store: metaStore, Topology: s.topology, Log: log, Level: level,
		Random: c.identifiers.Uint64, Self: meta.ServerInfo{
			Cluster: "C", Tags: []string{s.name}, Stores: local,
			File: meta.StoreInfo{Incarnation: local[dataStore].Incarnation, Capacity: -1},
		},
	})
	if err != nil {
		return err
	}
	replica.ExpectStored(node, s.engine)
	s.controller = controller.New(ctx, controller.Options{
		Engine: s.engine, Node: node, Catalog: s.meta, Moves: s.meta, Log: log, Kind: kind,
		Incarnation: func(store string) uint64 { return local[store].Incarnation },
		NewService:  func(local *controller.Copy) controller.Service { return &service{server: s, local: local} },
		LogBytes:    c.logBytes, CheckInterval: time.Second, Mistakes: c.mistakes,
	})
	s.feed = controller.NewFeed(s.controller, s.meta, func(e *engine.Stream) (meta.Spec, error) {
		return specOf(e.Name().Stream, 1), nil
	})
	if c.prepare != nil {
		s.feed.Prepare = func(context.Context) error { return c.prepare(s.name) }
	}
	s.feed.Start()
	s.closers = append(s.closers, func() { s.meta.Close(ctx) }, func() { s.controller.Close(ctx) }, s.feed.Close)
	return s.openDeployments()
}

func specOf(name string, replicas int) meta.Spec {
	return meta.Spec{Account: account, Name: name, Replicas: replicas, Config: []byte(name)}
}

// topology is that of a server whose routes list all others.
func (s *server) topology() meta.Topology {
	linked := s.transport.Peers()
	return meta.Topology{Peers: linked, Configured: linked, Unanswered: len(s.cluster.names) - 1 - len(linked)}
}

func (s *server) close() {
	for _, release := range slices.Backward(s.closers) {
		release()
	}
}

// sync takes the time of a durable write.
func (s *server) sync() {
	if s.stores.movesPlainStream() {
		return
	}
	time.Sleep(200*time.Microsecond + upTo(s.cluster.delays, 2*time.Millisecond))
	for s.alive.Load() && s.stalled.Load() {
		time.Sleep(100 * time.Millisecond)
	}
}

// inspect checks that the meta group has ordered each deletion of a stream's data, except that of a stale copy.
func (s *server) inspect(store string, batch *storage.Batch) {
	for _, op := range batch.Ops {
		id := meta.ID(op.Log[:len(meta.ID{})])
		if op.Kind != storage.Drop || op.Log[len(id)] != messageLog || s.meta == nil || !s.alive.Load() {
			continue
		}
		if where := s.stores.Where(op.Log); where != "" && where != store {
			continue
		}
		a := s.meta.Get(id)
		ordered := s.meta.Disowns(id) || a != nil && a.Role(s.name) == meta.Obsolete
		if !ordered && !s.cluster.history.wasDestroyed(id) && !s.wasDisowned(id) {
			s.cluster.Violate("%s deletes its copy of %v without an order: %+v", s.name, id, a)
		}
	}
}

// wasDisowned reports whether the deletion of an old copy has begun. The server may have become a member since.
func (s *server) wasDisowned(id meta.ID) bool {
	a := s.meta.Get(id)
	if a == nil {
		return false
	}
	_, released := a.Released[s.name]
	return released && s.cluster.Count("Deleting an old copy") > 0
}

// health is what /healthz reports.
func (s *server) health() error {
	if err := s.feed.Health(); err != nil {
		return fmt.Errorf("%s %w", s.name, err)
	}
	for _, local := range s.controller.Copies() {
		a := local.Assignment()
		if err := local.Health(); err != nil && a.Role(s.name) != meta.Obsolete {
			return fmt.Errorf("%s on %s: %w", a.Name, s.name, err)
		}
	}
	return nil
}

// service is the frontend of a copy. It passes the outcome of each publish to the channel in its tag.
type service struct {
	controller.Offline
	server  *server
	local   *controller.Copy
	adopted atomic.Pointer[engine.Stream]

	appending sync.Mutex // held from the check that the copy leads until the engine has the batch
	unsettled atomic.Int64
}

func (*service) Admit(_, _ int64) error { return nil }

// Sync returns when a plain stream that is no longer served has settled all batches, as JetStream does.
func (f *service) Sync() {
	for !f.local.Leads() && f.local.Replica() == nil && !f.idle() {
		time.Sleep(time.Millisecond)
	}
}

func (f *service) idle() bool {
	f.appending.Lock()
	defer f.appending.Unlock()
	return f.unsettled.Load() == 0
}

func (*service) Settings(a *meta.Assignment, _ bool) (engine.Settings, error) {
	return engine.Settings{Store: cmp.Or(a.Store, dataStore)}, nil
}

func (f *service) Maintain(context.Context) error {
	if plain := f.local.Stream(); f.local.Replica() == nil && f.adopted.Load() != plain {
		plain.Adopt(f)
		f.adopted.Store(plain)
	}
	return nil
}

func (f *service) Settled(batches []*engine.Batch) {
	for _, b := range batches {
		if f.server.alive.Load() {
			b.Messages[0].Tag.(chan engine.Outcome) <- b.Messages[0].Outcome
		}
		f.unsettled.Add(-1)
	}
}

// writer is a stream on a server that takes its writes.
type writer struct {
	*engine.Stream
	service *service
}

// writable returns nil unless this server takes the stream's writes.
func (f *service) writable() *writer {
	stream := f.local.Stream()
	if !f.local.Leads() || f.local.Replica() == nil && f.adopted.Load() != stream {
		return nil
	}
	return &writer{stream, f}
}

var errNoAnswer = errors.New("no answer")

// submit passes a message to the engine, unless the server has stopped taking the stream's writes.
func (w *writer) submit(m engine.Message) error {
	f := w.service
	f.appending.Lock()
	defer f.appending.Unlock()
	if f.local != nil && (!f.local.Leads() || f.local.Stream() != w.Stream) {
		return engine.ErrFollowing
	}
	f.unsettled.Add(1)
	w.Append(&engine.Batch{Messages: []engine.Message{m}})
	return nil
}

// publish stores a message, and returns its sequence. The body is padded with blanks to a size.
func (w *writer) publish(body string, size int) (uint64, error) {
	answer := make(chan engine.Outcome, 1)
	m := engine.Message{Subject: []byte("s"), Body: fmt.Appendf(nil, "%-*s", size, body), Tag: answer}
	if err := w.submit(m); err != nil {
		return 0, err
	}
	select {
	case outcome := <-answer:
		return outcome.Seq, outcome.Err
	case <-time.After(time.Second):
		return 0, errNoAnswer
	}
}

// contents returns the bodies of all messages by sequence.
func contents(stream *engine.Stream) (map[uint64]string, error) {
	all := make(map[uint64]string)
	var f storage.Frame
	for q := (engine.Lookup{Select: engine.From, Messages: 1000}); ; {
		_, err := stream.Get(context.Background(), &q, &f)
		if errors.Is(err, engine.ErrNotFound) {
			return all, nil
		} else if err != nil {
			return nil, err
		}
		for _, r := range f.Records {
			all[r.Seq] = string(bytes.TrimSpace(r.Payload))
			q.Seq = r.Seq + 1
		}
	}
}
