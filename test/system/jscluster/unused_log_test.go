//go:build integration

package jscluster

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// interruptingDriver opens stores that fail between the creation of a replica's Raft log and that of the replica.
type interruptingDriver struct {
	storage.Driver
	failing *atomic.Bool
}

func (d interruptingDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	store, opening, err := d.Driver.Open(ctx, settings, h)
	return interruptingStore{store, d.failing}, opening, err
}

type interruptingStore struct {
	storage.Store
	failing *atomic.Bool
}

func (s interruptingStore) Documents(ctx context.Context, from, to []byte, limit int) ([]storage.Document, error) {
	asksForOneReplica := bytes.HasPrefix(from, []byte("r/")) && len(from) > len("r/")
	if asksForOneReplica && s.failing.Load() {
		return nil, errors.New("input/output error")
	}
	return s.Store.Documents(ctx, from, to, limit)
}

// hasRaftLog reports whether the store "main" of a server has a Raft log.
func hasRaftLog(t *testing.T, s *testcluster.Server) bool {
	logs, err := s.Replication().Stores.Store("main").Logs(t.Context(), storage.LogID{}, 100)
	return err != nil || slices.ContainsFunc(logs, func(l storage.LogInfo) bool { return l.Label == "APP/S raft" })
}

func awaitNoRaftLog(t *testing.T, s *testcluster.Server) {
	t.Helper()
	poll.Until(t, func() error {
		if hasRaftLog(t, s) {
			return errors.New("the Raft log is still there")
		}
		return nil
	})
}

// interruptReplica creates the stream S, of whose third replica n3 can store only the Raft log until failing is reset.
func interruptReplica(t *testing.T) (c *cluster, app *client, n3 *testcluster.Server, failing *atomic.Bool) {
	const otherBlock = `other { driver: file, dir: "DIR/other", journal_size: 1MB }, `
	swap := startSwapCluster(t, 3, mainBlock+otherBlock+"default: main, replicated: main")
	c, n3, failing = swap.cluster, swap.named("n3"), new(atomic.Bool)
	drivers := testcluster.Drivers()
	for i, d := range drivers.Storage {
		drivers.Storage[i] = interruptingDriver{d, failing}
	}
	n3.Drivers = &drivers
	c.restartTogether(n3)
	failing.Store(true)
	app = connect(t, c.Servers[0], "app")
	app.must("STREAM.CREATE.S", streamConfig("S", 3, ""), nil)
	app.publish("S", 1, 3)
	n3.Log.Await("input/output error")
	if !hasRaftLog(t, n3) {
		t.Fatal("the failure came before the Raft log")
	}
	return c, app, n3, failing
}

func TestRaftLogOfAnInterruptedReplicaIsDeletedWhenTheStreamHasLeft(t *testing.T) {
	for name, leave := range map[string]func(*client){
		"scaled down": func(app *client) { app.update("S", 2, "") },
		"deleted":     func(app *client) { app.must("STREAM.DELETE.S", "", nil) },
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				_, app, n3, failing := interruptReplica(t)
				n3.Stop()
				failing.Store(false)
				leave(app)
				n3.Start()
				awaitNoRaftLog(t, n3)
				doctorOf(t, n3).awaitWell()
			})
		})
	}
}

func TestRaftLogOfAnInterruptedReplicaIsDeletedWithoutARestart(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, app, n3, failing := interruptReplica(t)
		app.must("STREAM.DELETE.S", "", nil)
		failing.Store(false)
		awaitNoRaftLog(t, n3)
		doctorOf(t, n3).awaitWell()
	})
}

func TestRaftLogOfAnInterruptedReplicaIsDeletedWhenItsRemovedServerRejoins(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, n3, failing := interruptReplica(t)
		n3.Stop()
		failing.Store(false)
		d := doctorOf(t, c.Servers[0])
		app.must("STREAM.DELETE.S", "", nil)
		d.accept(d.await("server:n3", "its place").Name)
		n3.Start()
		awaitNoRaftLog(t, n3)
		d.awaitWell()
	})
}

func TestRaftLogOfAnInterruptedReplicaIsDeletedWhenTheReplicaStartsInAnotherStore(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, app, n3, failing := interruptReplica(t)
		n3.Stop()
		failing.Store(false)
		app.must("STREAM.UPDATE.S", streamConfig("S", 3, inStore("other")), nil)
		n3.Start()
		awaitNoRaftLog(t, n3)
		connect(t, n3, "sys").awaitStored(n3, 1, 3)
	})
}

func TestInterruptedReplicaStartsWithItsRaftLog(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, _, n3, failing := interruptReplica(t)
		n3.Stop()
		failing.Store(false)
		c.restartTogether(n3)
		connect(t, n3, "sys").awaitStored(n3, 1, 3)
		if !hasRaftLog(t, n3) {
			t.Fatal("the Raft log of a running replica is gone")
		}
	})
}
