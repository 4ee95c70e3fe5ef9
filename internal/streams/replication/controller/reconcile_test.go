package controller

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/internal/streams/replication/consensus"
	"github.com/trellismq/trellis/internal/streams/replication/consensus/memnet"
	"github.com/trellismq/trellis/internal/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

var errNotServed = errors.New("the stream's account is not configured")

// unserving is a catalog that records nothing, and a service that can be made to fail.
type unserving struct {
	failing
	MoveCatalog
	fails atomic.Bool
}

func (*unserving) UpdateStoreMove(context.Context, *meta.Assignment, meta.StoreMove) error {
	return nil
}

func (*unserving) Settings(a *meta.Assignment, _ bool) (engine.Settings, error) {
	if a.Store != "" {
		return engine.Settings{Store: a.Store}, nil
	}
	return engine.Settings{Store: "old"}, nil
}

func (u *unserving) Maintain(context.Context) error {
	if u.fails.Load() {
		return errNotServed
	}
	return nil
}

// withUnservedCopy runs a test in virtual time, on a copy in the store "old" whose service fails.
func withUnservedCopy(t *testing.T, replicated bool, test func(*testing.T, *Controller, *Copy, *unserving)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // for the timers of the Raft library
		stores := make(enginetest.Shelf)
		for _, name := range []string{"old", "new"} {
			const settings = `{"dir": "x", "journal_size": 131072, "segment_size": 32768, "reserve": 0}`
			driver := file.Driver{Disk: faulty.New()}
			stores[name] = enginetest.OpenStore(t, driver, settings, slog.New(slog.DiscardHandler))
		}
		defer stores.Close()
		e, err := engine.Open(t.Context(), engine.Options{Stores: stores})
		if err != nil {
			t.Fatal(err)
		}
		defer e.Close(t.Context())
		node := consensus.NewNode(consensus.Options{Server: "a", Network: memnet.New().Join("a")})
		defer node.Close()
		service := new(unserving)
		service.fails.Store(true)
		c := New(t.Context(), Options{
			Engine: e, Node: node, Catalog: service, Moves: service, AlwaysReplicated: replicated,
			Incarnation: func(string) uint64 { return 1 }, NewService: func(*Copy) Service { return service },
		})
		defer c.Close(t.Context())
		c.SetTrust(Confirmed)
		local := c.Assign(&meta.Assignment{
			Spec: meta.Spec{Account: "A", Name: "S", Replicas: 1}, ID: meta.ID{1}, Revision: 1, Members: []string{"a"},
			Founders: []consensus.Member{{Server: "a", Incarnation: 1}},
		})
		if err := local.Reconcile(t.Context()); !errors.Is(err, errNotServed) {
			t.Fatalf("the copy has %v", err)
		}
		test(t, c, local, service)
	})
}

// assignNewStore assigns the copy to the store "new", and returns its store after a while.
func assignNewStore(c *Controller, local *Copy) string {
	a := *local.Assignment()
	a.Revision++
	a.Store = "new"
	a.StoreMove = &meta.StoreMove{Revision: 2, Turn: "a"}
	c.Assign(&a)
	time.Sleep(10 * time.Second)
	synctest.Wait()
	if local.Replica() != nil {
		return local.replicaStore
	}
	return local.Stream().Settings().Store
}

func TestPlainStreamFollowsItsAssignedStoreOnlyWhileItIsServed(t *testing.T) {
	withUnservedCopy(t, false, func(t *testing.T, c *Controller, local *Copy, service *unserving) {
		if store := assignNewStore(c, local); store != "old" {
			t.Errorf("without its service, it has moved to %q", store)
		}
		service.fails.Store(false)
		if store := assignNewStore(c, local); store != "new" {
			t.Errorf("with its service, it is in %q", store)
		}
	})
}

func TestPlainStreamThatIsNotServedLeavesAStoreOnRequest(t *testing.T) {
	withUnservedCopy(t, false, func(t *testing.T, _ *Controller, local *Copy, _ *unserving) {
		err := local.MoveOut(t.Context(), "old", "new", time.Second)
		if store := local.Stream().Settings().Store; err != nil || store != "new" {
			t.Errorf("it is in %q: %v", store, err)
		}
	})
}

func TestReplicaThatIsNotServedFollowsItsAssignedStore(t *testing.T) {
	withUnservedCopy(t, true, func(t *testing.T, c *Controller, local *Copy, _ *unserving) {
		if store := assignNewStore(c, local); store != "new" || local.Replica() == nil {
			t.Errorf("it is in %q: %v", store, local.Err())
		}
	})
}
