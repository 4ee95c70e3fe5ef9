//go:build integration

package jscluster

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// freezingDriver opens stores that complete no write while the lock is held.
type freezingDriver struct {
	storage.Driver
	frozen *wait.RWMutex
}

func (d freezingDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	store, opening, err := d.Driver.Open(ctx, settings, h)
	return freezingStore{store, d.frozen}, opening, err
}

type freezingStore struct {
	storage.Store
	frozen *wait.RWMutex
}

func (s freezingStore) Submit(b *storage.Batch, done func(error)) error {
	return s.Store.Submit(b, func(err error) {
		s.frozen.RLock()
		defer s.frozen.RUnlock()
		done(err)
	})
}

// startWithFreezingStores starts three servers, and returns the lock of each one's stores by its name.
func startWithFreezingStores(t *testing.T, extra ...string) (*cluster, map[string]*wait.RWMutex) {
	c := reserveCluster(t, 3, extra...)
	locks := make(map[string]*wait.RWMutex)
	for _, s := range c.Servers {
		drivers := testcluster.Drivers()
		locks[s.Name] = new(wait.RWMutex)
		for i, d := range drivers.Storage {
			drivers.Storage[i] = freezingDriver{d, locks[s.Name]}
		}
		s.Drivers = &drivers
	}
	return c.start(), locks
}

func TestPeerWithAFrozenDiskBlocksNoLaterRequestOfAConnection(t *testing.T) {
	vnet.Test(t, testPeerWithAFrozenDiskBlocksNoLaterRequestOfAConnection)
}

func testPeerWithAFrozenDiskBlocksNoLaterRequestOfAConnection(t *testing.T) {
	c, locks := startWithFreezingStores(t)
	near := c.named(c.Servers[0].Replication().Meta.Leader())
	frozen := c.except(near.Name)[0]
	app := connect(t, near, "app")
	app.create("FROZEN", 1, on(frozen.Name))
	app.create("NEAR", 1, on(near.Name))
	locks[frozen.Name].Lock()
	thaw := sync.OnceFunc(locks[frozen.Name].Unlock)
	defer thaw()

	var stuck []*nats.Subscription
	for i := range 200 {
		stuck = append(stuck, app.sendCreate("FROZEN", fmt.Sprint("c", i), ""))
	}
	app.must("STREAM.NAMES", "", nil)
	app.must("CONSUMER.CREATE.NEAR.c", `{"stream_name":"NEAR","config":{"durable_name":"c"}}`, nil)
	app.must("STREAM.CREATE.NEW", streamConfig("NEW", 1, on(near.Name)), nil)
	for _, response := range stuck {
		if pending, _, _ := response.Pending(); pending != 0 {
			t.Fatalf("a consumer was created without its disk: %s", app.next(response).Data)
		}
	}
	thaw()
	for _, response := range stuck {
		if code := app.code(response); code != 0 {
			t.Fatalf("a creation has failed with %d", code)
		}
	}
}
