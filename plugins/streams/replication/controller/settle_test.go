package controller

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport/memroutes"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

// strayBench is a meta group of the servers a, b and c, in virtual time. Only a has an engine, and a feed that does not
// run, so a stray stays as it is until the test settles it.
type strayBench struct {
	t           *testing.T
	routes      *memroutes.Routes
	servers     map[string]*meta.Cluster
	engine      *engine.Engine
	feed        *Feed
	describeErr error
}

func withStrayBench(t *testing.T, test func(*strayBench)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // for the timers of the Raft library
		ctx, names := t.Context(), []string{"a", "b", "c"}
		b := &strayBench{t: t, routes: memroutes.New(names), servers: make(map[string]*meta.Cluster)}
		defer b.routes.Close()
		nodes := make(map[string]*consensus.Node)
		for _, name := range names {
			link, err := b.routes.Connect(name, nil)
			b.check(err)
			defer link.Close()
			nodes[name] = consensus.NewNode(consensus.Options{Server: name, Network: link})
			defer nodes[name].Close()
			stores := enginetest.Shelf{"meta": openTestStore(t)}
			defer stores.Close()
			b.servers[name], err = meta.Open(ctx, meta.Options{
				Transport: link, Node: nodes[name], Store: stores["meta"].Store,
				Self: meta.ServerInfo{
					Cluster: "C", Tags: []string{name}, File: meta.StoreInfo{Incarnation: 1, Capacity: -1},
				},
				Topology: func() meta.Topology {
					peers := link.Peers()
					return meta.Topology{Peers: peers, Configured: peers, Unanswered: len(names) - 1 - len(peers)}
				},
			})
			b.check(err)
			defer b.servers[name].Close(ctx)
		}
		stores := enginetest.Shelf{"old": openTestStore(t)}
		defer stores.Close()
		var err error
		b.engine, err = engine.Open(ctx, engine.Options{Stores: stores})
		b.check(err)
		defer b.engine.Close(ctx)
		c := New(ctx, Options{
			Engine: b.engine, Node: nodes["a"], Catalog: b.servers["a"], Moves: b.servers["a"], Kind: "test",
			NewService: func(*Copy) Service { return new(unserving) },
		})
		defer c.Close(ctx)
		c.SetTrust(Confirmed)
		b.feed = NewFeed(c, b.servers["a"], func(*engine.Stream) (meta.Spec, error) {
			return specOn("a"), b.describeErr
		})
		time.Sleep(5 * time.Second) // the cluster is founded
		test(b)
	})
}

func openTestStore(t *testing.T) *enginetest.Store {
	const settings = `{"dir": "x", "journal_size": 131072, "segment_size": 32768, "reserve": 0}`
	return enginetest.OpenStore(t, file.Driver{Disk: faulty.New()}, settings, slog.New(slog.DiscardHandler))
}

func specOn(server string) meta.Spec {
	return meta.Spec{Account: "A", Name: "S", Replicas: 1, Placement: meta.Placement{Tags: []string{server}}}
}

func (b *strayBench) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// applied returns the result of a request once all servers have it.
func (b *strayBench) applied(a *meta.Assignment, err error) *meta.Assignment {
	b.t.Helper()
	b.check(err)
	time.Sleep(time.Second)
	return a
}

func (b *strayBench) create(server string) meta.ID {
	return b.applied(b.servers["a"].Create(b.t.Context(), specOn(server), "")).ID
}

// release reports that a server has deleted its obsolete copy.
func (b *strayBench) release(server string, id meta.ID) {
	b.servers[server].Release(id)
	time.Sleep(5 * time.Second)
}

// settle gives server a an unassigned copy of a stream, settles it, and reports whether its data is left.
func (b *strayBench) settle(id meta.ID) (kept bool, err error) {
	name := engine.Name{Kind: "test", Account: "A", Stream: "S"}
	plain, err := b.engine.CreateWithID(b.t.Context(), id, name, engine.Settings{Store: "old"}, nil, Offline{})
	b.check(err)
	s := &Stray{ID: id, Name: name, Stream: plain}
	b.feed.controller.addStray(s)
	err = b.feed.settle(s, nil)
	time.Sleep(time.Second)
	return slices.Contains(b.engine.Streams(), plain), err
}

func TestStrayIsDeletedOnlyIfItIsDisownedOrUnfinished(t *testing.T) {
	unknown, errUnreadable := meta.ID{1}, errors.New("the configuration is unreadable")
	for name, test := range map[string]struct {
		prepare        func(context.Context, *strayBench) meta.ID
		kept, assigned bool
		err            error
	}{
		"the cluster has never had it": {
			prepare: func(context.Context, *strayBench) meta.ID { return unknown },
			kept:    true, assigned: true,
		},
		"its restore is unfinished": {
			prepare: func(_ context.Context, b *strayBench) meta.ID {
				b.describeErr = ErrUnfinished
				return unknown
			},
		},
		"it cannot be described": {
			prepare: func(_ context.Context, b *strayBench) meta.ID {
				b.describeErr = errUnreadable
				return unknown
			},
			kept: true, err: errUnreadable,
		},
		"another stream has its name": {
			prepare: func(_ context.Context, b *strayBench) meta.ID {
				b.create("b")
				return unknown
			},
			kept: true, err: meta.ErrNameInUse,
		},
		"it is assigned to this server": {
			prepare: func(_ context.Context, b *strayBench) meta.ID { return b.create("a") },
			kept:    true, assigned: true,
		},
		"no change has taken it from this server": {
			prepare: func(_ context.Context, b *strayBench) meta.ID { return b.create("b") },
			kept:    true, err: errNotAssigned,
		},
		"it was deleted": {
			prepare: func(ctx context.Context, b *strayBench) meta.ID {
				id := b.create("b")
				b.applied(b.servers["a"].Delete(ctx, id))
				return id
			},
		},
		"it was deleted, and its tombstone is gone": {
			prepare: func(ctx context.Context, b *strayBench) meta.ID {
				id := b.create("b")
				b.applied(b.servers["a"].Delete(ctx, id))
				b.release("b", id)
				return id
			},
		},
		"it has moved away": {
			prepare: func(ctx context.Context, b *strayBench) meta.ID {
				id := b.create("a")
				moving := b.applied(b.servers["a"].Update(ctx, id, specOn("b"), ""))
				b.applied(moving, b.servers["b"].Converged(ctx, moving))
				b.release("a", id)
				return id
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			withStrayBench(t, func(b *strayBench) {
				id := test.prepare(b.t.Context(), b)
				kept, err := b.settle(id)
				a := b.servers["a"].Get(id)
				assigned := a != nil && a.Role("a") == meta.Member
				if kept != test.kept || assigned != test.assigned || !errors.Is(err, test.err) {
					b.t.Errorf("kept: %t, assigned: %t, error: %v", kept, assigned, err)
				}
			})
		})
	}
}
