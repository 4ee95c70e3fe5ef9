package controller

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus/memnet"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

var errNotServed = errors.New("the stream's account is not configured")

// unserving is a catalog that records nothing, and a service that can be made to fail.
type unserving struct {
	failing
	MoveCatalog
	fails      atomic.Bool
	unreadable atomic.Bool // the stream's configuration
	newDefault atomic.Bool // the default store is "new"
}

func (*unserving) UpdateStoreMove(context.Context, *meta.Assignment, meta.StoreMove) error {
	return nil
}

func (u *unserving) Settings(a *meta.Assignment, _ bool) (engine.Settings, error) {
	switch {
	case u.unreadable.Load():
		return engine.Settings{}, errors.New("the configuration is unreadable")
	case a.Store != "":
		return engine.Settings{Store: a.Store}, nil
	case u.newDefault.Load():
		return engine.Settings{Store: "new"}, nil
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
		stores := enginetest.Shelf{"old": openTestStore(t), "new": openTestStore(t)}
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
			Account: "A", Name: "S", Replicas: 1, ID: meta.ID{1}, Revision: 1, Members: []string{"a"},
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
	return reassign(c, local, func(a *meta.Assignment) {
		a.Store = "new"
		a.StoreMove = &meta.StoreMove{Revision: 2, Turn: "a"}
	})
}

// reassign changes the copy's assignment, and returns its store after a while.
func reassign(c *Controller, local *Copy, change func(*meta.Assignment)) string {
	a := *local.Assignment()
	a.Revision++
	change(&a)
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

func TestReplicaFollowsAChangedDefaultStoreOnlyInAMove(t *testing.T) {
	withUnservedCopy(t, true, func(t *testing.T, c *Controller, local *Copy, service *unserving) {
		service.newDefault.Store(true)
		if store := reassign(c, local, func(*meta.Assignment) {}); store != "old" {
			t.Errorf("without a move, it is in %q", store)
		}
		move := func(a *meta.Assignment) { a.StoreMove = &meta.StoreMove{Revision: 3, Turn: "a"} }
		if store := reassign(c, local, move); store != "new" {
			t.Errorf("after a move, it is in %q", store)
		}
	})
}

func TestMoveWaitsUntilTheConfigurationCanBeRead(t *testing.T) {
	withUnservedCopy(t, true, func(t *testing.T, c *Controller, local *Copy, service *unserving) {
		service.unreadable.Store(true)
		if store := assignNewStore(c, local); store != "old" {
			t.Errorf("without a configuration, it is in %q", store)
		}
		service.unreadable.Store(false)
		if store := assignNewStore(c, local); store != "new" {
			t.Errorf("with its configuration, it is in %q", store)
		}
	})
}

func TestMoveIntoASharedStoreBeginsNoLocalAttempt(t *testing.T) {
	withUnservedCopy(t, true, func(t *testing.T, _ *Controller, local *Copy, _ *unserving) {
		time.Sleep(10 * time.Second)
		synctest.Wait() // no round runs
		a := *local.Assignment()
		a.StoreMove = &meta.StoreMove{Revision: 2, Turn: "a", To: "new", ToShared: true}
		again := local.advanceMove(t.Context(), &a)
		if again || local.move.revision != 0 {
			t.Errorf("again: %t, and it has begun the move of revision %d", again, local.move.revision)
		}
	})
}
