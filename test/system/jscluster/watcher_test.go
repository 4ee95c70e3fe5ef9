//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// orderedConfig is the configuration of an ordered consumer. more begins with a comma.
func orderedConfig(stream, more string) string {
	return fmt.Sprintf(`{"stream_name":%q,"config":{"ack_policy":"none","mem_storage":true,"num_replicas":1,`+
		`"inactive_threshold":3600000000000%s}}`, stream, more)
}

// store publishes a message whose body is its sequence.
func (c *client) store(subject string, seq uint64) {
	c.t.Helper()
	if ack, err := c.tryPublish(subject, fmt.Sprint(seq)); err != nil || ack.Sequence != seq {
		c.t.Fatalf("message %d: %+v, %v", seq, ack, err)
	}
}

// pull returns the next message of a consumer.
func (c *client) pull(stream, consumer string) *nats.MsgMetadata {
	c.t.Helper()
	var metadata *nats.MsgMetadata
	poll.Until(c.t, func() error {
		m, err := c.nc.Request("$JS.API.CONSUMER.MSG.NEXT."+stream+"."+consumer, nil, testcluster.Patience)
		if err == nil {
			metadata, err = m.Metadata()
		}
		return err
	})
	return metadata
}

// loseLeader cuts a stream's leader off, which unlike stopping it hands nothing over, and waits for the next one.
func (c *cluster) loseLeader(app *client, stream string, leader *testcluster.Server) {
	c.t.Helper()
	c.isolate(leader)
	next := app.awaitInfo(stream, "another leader", func(info *api.StreamInfo) bool {
		return fromLeader(info) && info.Cluster.Leader != leader.Name
	}).Cluster.Leader
	app.awaitSubscriptionsOf(c.named(next))
}

func TestWatchersGoOnWithoutAGapAfterAChangeOfLeader(t *testing.T) {
	vnet.Test(t, testWatchersGoOnWithoutAGapAfterAChangeOfLeader)
}

func testWatchersGoOnWithoutAGapAfterAChangeOfLeader(t *testing.T) {
	for _, graceful := range []bool{false, true} {
		t.Run(fmt.Sprint("graceful ", graceful), func(t *testing.T) {
			c := startCluster(t, 3)
			app := connect(t, c.Servers[0], "app")
			_, err := app.CreateKeyValue(app.ctx, jetstream.KeyValueConfig{Bucket: "B", Replicas: 3})
			check(t, err)
			leader := c.named(app.settled("KV_B").Cluster.Leader)
			app = connect(t, c.except(leader.Name)[0], "app")
			app.cluster = c
			kv, err := app.KeyValue(app.ctx, "B")
			check(t, err)
			app.store("$KV.B.quiet", 1)
			busy, err := kv.WatchAll(app.ctx, jetstream.UpdatesOnly())
			check(t, err)
			quiet, err := kv.Watch(app.ctx, "quiet", jetstream.UpdatesOnly())
			check(t, err)
			expect := func(w jetstream.KeyWatcher, revision uint64) {
				t.Helper()
				select {
				case entry := <-w.Updates():
					if entry == nil || entry.Revision() != revision {
						t.Fatalf("got %+v, want revision %d", entry, revision)
					}
				case <-time.After(testcluster.Patience):
					t.Fatalf("revision %d has not arrived", revision)
				}
			}
			for seq := uint64(2); seq <= 30; seq++ {
				app.store(fmt.Sprint("$KV.B.k", seq%3), seq)
				expect(busy, seq)
			}
			if graceful {
				app.stepDown("KV_B")
			} else {
				c.loseLeader(app, "KV_B", leader)
			}
			for seq := uint64(31); seq <= 40; seq++ {
				app.store(fmt.Sprint("$KV.B.k", seq), seq)
			}
			app.store("$KV.B.quiet", 41)
			for seq := uint64(31); seq <= 41; seq++ {
				expect(busy, seq)
			}
			expect(quiet, 41)
		})
	}
}

func TestOrderedConsumerKeepsItsPositionAndSelectionAtAStepDown(t *testing.T) {
	vnet.Test(t, testOrderedConsumerKeepsItsPositionAndSelectionAtAStepDown)
}

func testOrderedConsumerKeepsItsPositionAndSelectionAtAStepDown(t *testing.T) {
	c := startCluster(t, 3)
	app := connect(t, c.Servers[0], "app")
	app.cluster = c
	app.create("S", 3, "")
	for i, key := range strings.Fields("a b x c x x") {
		app.store("S."+key, uint64(i+1))
	}
	config := orderedConfig("S", `,"deliver_policy":"last_per_subject","filter_subject":"S.>"`)
	app.must("CONSUMER.CREATE.S.c", config, nil)
	app.store("S.c", 7)
	for i, want := range []uint64{1, 2, 4, 6, 7} {
		if i == 0 || i == 2 {
			app.stepDown("S")
		}
		if got := app.pull("S", "c").Sequence; got.Stream != want || got.Consumer != uint64(i+1) {
			t.Fatalf("delivery %d is %+v, want message %d", i+1, got, want)
		}
	}
}

func TestOrderedPullConsumerGivesNoOtherMessageTheExpectedSequence(t *testing.T) {
	vnet.Test(t, testOrderedPullConsumerGivesNoOtherMessageTheExpectedSequence)
}

func testOrderedPullConsumerGivesNoOtherMessageTheExpectedSequence(t *testing.T) {
	c := startCluster(t, 3)
	leader := c.named(connect(t, c.Servers[0], "app").create("S", 3, `,"max_msgs_per_subject":1`).Cluster.Leader)
	app := connect(t, c.except(leader.Name)[0], "app")
	app.must("CONSUMER.CREATE.S.c", orderedConfig("S", ""), nil)
	const received = 10
	for seq := uint64(1); seq <= received; seq++ {
		app.store("S.same", seq)
		app.pull("S", "c")
	}
	for seq := uint64(received + 1); seq <= 3*received; seq++ {
		app.store(fmt.Sprint("S.", seq), seq)
	}
	c.loseLeader(app, "S", leader)
	for got := (nats.SequencePair{}); got.Stream < 3*received; {
		got = app.pull("S", "c").Sequence
		if got.Consumer == received+1 && got.Stream != received+1 {
			t.Fatalf("the client would take message %d for the one after %d", got.Stream, received)
		}
	}
}
