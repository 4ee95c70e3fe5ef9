//go:build integration

package jscluster

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// gaugedDriver opens stores that have only their reserve left while a flag is set.
type gaugedDriver struct {
	storage.Driver
	isLow *atomic.Bool
}

func (d gaugedDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	store, opening, err := d.Driver.Open(ctx, settings, h)
	opening.Gauge = d.isLow.Load
	return store, opening, err
}

func TestOnlyADeletionThatFreesSpaceUsesTheReserve(t *testing.T) {
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint(servers), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { deleteFromFullStore(t, servers) })
		})
	}
}

func deleteFromFullStore(t *testing.T, servers int) {
	var isLow atomic.Bool
	c := reserveCluster(t, servers)
	for _, s := range c.Servers {
		s.Settings.Standalone = servers == 1
		for i, d := range s.Drivers.Storage {
			s.Drivers.Storage[i] = gaugedDriver{d, &isLow}
		}
	}
	app := connect(t, c.start().Servers[0], "app")
	kv, err := app.CreateKeyValue(app.ctx, jetstream.KeyValueConfig{Bucket: "B", Replicas: servers})
	check(t, err)
	objects, err := app.CreateObjectStore(app.ctx, jetstream.ObjectStoreConfig{Bucket: "O", Replicas: servers})
	check(t, err)
	for _, name := range []string{"deleted", "purged"} {
		_, err = kv.PutString(app.ctx, name, "value")
		check(t, err)
	}
	_, err = objects.PutString(app.ctx, "object", "value")
	check(t, err)

	isLow.Store(true)
	time.Sleep(10 * time.Second)
	if _, err := kv.PutString(app.ctx, "deleted", "other"); err == nil {
		t.Error("a new value has used the reserve")
	}
	if kv.Delete(app.ctx, "unknown") == nil {
		t.Error("a marker that frees nothing has used the reserve")
	}
	check(t, kv.Delete(app.ctx, "deleted"))
	check(t, kv.Purge(app.ctx, "purged"))
	check(t, objects.Delete(app.ctx, "object"))
	app.awaitMessages("OBJ_O", 1)
}
