//go:build integration

package jscluster

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const interestInMemory = `,"storage":"memory","retention":"interest"`

// putDurable creates or updates a consumer of the stream S. more begins with a comma.
func (c *client) putDurable(name, more string) {
	c.t.Helper()
	c.must("CONSUMER.CREATE.S."+name,
		fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":%q,"ack_policy":"explicit"%s}}`, name, more), nil)
}

func (c *client) consumerDefinitions() (all []api.ConsumerInfo) {
	c.t.Helper()
	var list api.ConsumerListResponse
	c.must("CONSUMER.LIST.S", "", &list)
	for _, info := range list.Consumers {
		all = append(all, api.ConsumerInfo{Name: info.Name, Created: info.Created, Config: info.Config})
	}
	return all
}

func (c *client) expectConsumerNames(want ...string) {
	c.t.Helper()
	var list api.ConsumerNamesResponse
	c.must("CONSUMER.NAMES.S", "", &list)
	if !slices.Equal(list.Consumers, want) {
		c.t.Fatalf("the consumers are %q, want %q", list.Consumers, want)
	}
}

// restartTogether stops servers, starts them again, and returns a client of the first.
func (c *cluster) restartTogether(servers ...*testcluster.Server) *client {
	c.t.Helper()
	for _, s := range servers {
		s.Stop()
	}
	for _, s := range servers {
		s.Start()
	}
	c.awaitHealthy()
	return connect(c.t, servers[0], "app")
}

func TestConsumersOfAMemoryStreamSurviveRestarts(t *testing.T) {
	for name, replicas := range map[string]struct{ first, then int }{
		"one replica": {1, 1}, "three replicas": {3, 3}, "scaled down": {3, 1},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startCluster(t, 3)
				app := connect(t, c.Servers[0], "app")
				app.create("S", replicas.first, interestInMemory)
				app.putDurable("inactive", `,"inactive_threshold":1000000000`)
				for _, name := range []string{"deleted", "paused", "updated"} {
					app.putDurable(name, "")
				}
				app.publish("S", 1, 5)
				app.putDurable("from5", `,"deliver_policy":"by_start_sequence","opt_start_seq":5`)
				app.putDurable("new", `,"deliver_policy":"new"`)
				app.must("STREAM.UPDATE.S", streamConfig("S", replicas.then, interestInMemory), nil)
				app.settled("S")
				time.Sleep(3 * time.Second)
				app.putDurable("updated", `,"max_deliver":7`)
				app.must("CONSUMER.PAUSE.S.paused", `{"pause_until":"2100-01-01T00:00:00Z"}`, nil)
				app.must("CONSUMER.DELETE.S.deleted", "", nil)
				want := app.consumerDefinitions()

				app = c.restartTogether(c.Servers...)
				app.publish("S", 1, 20)
				app.expectConsumerNames("from5", "new", "paused", "updated")
				if got := app.consumerDefinitions(); !reflect.DeepEqual(got, want) {
					t.Errorf("the consumers are %+v, want %+v", got, want)
				}
				for _, name := range []string{"from5", "new", "updated"} {
					app.acknowledge("S", name, 0, 20)
				}
			})
		})
	}
}

func TestTheFirstPublishAfterARestartFindsTheConsumers(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		holder, app := c.Servers[0], connect(t, c.Servers[1], "app")
		app.create("S", 1, interestInMemory+on(holder.Name))
		app.putDurable("worker", "")
		heal := c.isolate(holder) // so it records nothing while it stops
		holder.Stop()
		heal()
		holder.Start()
		app.publish("S", 1, 20)
		app.acknowledge("S", "worker", 0, 20)
	})
}

func TestRecordingAConsumerWaitsForNoTimerOnAnyServer(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		for _, holder := range c.Servers {
			app := connect(t, holder, "app")
			app.create("S", 1, interestInMemory+on(holder.Name))
			app.putDurable("first", "") // tells the meta leader that this server waits for commits
			start := time.Now()
			for i := range 20 {
				app.putDurable(fmt.Sprint("c", i), "")
			}
			// Three are needed: from the client, to the meta leader, and to its followers.
			if roundTrips := time.Since(start) / (20 * 2 * vnet.Latency); roundTrips > 3 {
				t.Errorf("a consumer on %s takes %d round trips", holder.Name, roundTrips)
			}
			app.must("STREAM.DELETE.S", "", nil)
		}
	})
}

func TestConsumersThatChangeWithoutAMetaLeaderAreRecordedLater(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		holder := c.Servers[0]
		app := connect(t, holder, "app")
		app.create("S", 1, interestInMemory+on(holder.Name))
		app.putDurable("deleted", "")
		heal := c.isolate(holder)
		time.Sleep(10 * time.Second)
		var names []string
		for i := range testsize.ForRace(300, 3) { // more than one step of the meta group takes
			names = append(names, fmt.Sprintf("c%03d", i))
			app.putDurable(names[i], "")
		}
		app.refused("CONSUMER.DELETE.S.deleted", "", api.ErrClusterNotAvailable.Code, "")
		heal()
		c.awaitHealthy()
		time.Sleep(3 * time.Second)
		app = c.restartTogether(holder)
		app.expectConsumerNames(names...)

		meta := holder.Replication().Meta
		id := meta.Lookup("APP", "S").ID
		app.must("STREAM.DELETE.S", "", nil)
		app.create("S", 1, interestInMemory)
		app.expectConsumerNames()
		poll.Until(t, func() error {
			if left, version := meta.Consumers(id); len(left) > 0 || version.Number > 0 {
				return fmt.Errorf("%d consumers of the deleted stream are recorded", len(left))
			}
			return nil
		})
	})
}

func TestAnOldCopyOfAStreamGetsTheCurrentConsumers(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		holder, backup := c.Servers[0], filepath.Join(t.TempDir(), "backup")
		app := connect(t, holder, "app")
		app.create("S", 1, on(holder.Name))
		app.putDurable("deleted", "")
		app.putDurable("updated", "")
		app.publish("S", 1, 4)
		app.acknowledge("S", "updated", 0, 2)
		holder.Stop()
		check(t, os.CopyFS(backup, os.DirFS(directoryOf(holder))))
		app = c.restartTogether(holder)
		app.must("CONSUMER.DELETE.S.deleted", "", nil)
		app.putDurable("updated", `,"max_deliver":7`)
		app.putDurable(strings.Repeat("n", 255), "")
		want := app.consumerDefinitions()
		holder.Stop()
		check(t, os.RemoveAll(directoryOf(holder)))
		check(t, os.Rename(backup, directoryOf(holder)))

		app = c.restartTogether(holder)
		if got := app.consumerDefinitions(); !reflect.DeepEqual(got, want) {
			t.Errorf("the consumers are %+v, want %+v", got, want)
		}
		app.acknowledge("S", "updated", 2, 4)
	})
}

func TestConsumersFromBeforeTheClusterAreRecorded(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3)
		holder := c.Servers[0]
		holder.Settings.Standalone = true
		holder.Start()
		app := connect(t, holder, "app")
		app.must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
		app.putDurable("worker", "")
		holder.Stop()
		holder.Settings.Standalone = false
		meta := c.start().Servers[1].Replication().Meta
		poll.Until(t, func() error {
			if a := meta.Lookup("APP", "S"); a == nil || meta.Consumer(a.ID, "worker") == nil {
				return fmt.Errorf("the consumer of %+v is not recorded", a)
			}
			return nil
		})
	})
}
