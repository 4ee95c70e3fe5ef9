//go:build integration

package jscluster

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func (c *client) consumerConfig(name string) api.ConsumerConfig {
	c.t.Helper()
	var info struct{ Config api.ConsumerConfig }
	c.must("CONSUMER.INFO."+name, "", &info)
	return info.Config
}

func TestRollbackOfADeclarationResetsTheFieldsThatItAdded(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		old := declaredS(`consumers: [{ name: c }]`)
		c := startDeclaring(t, 1, old)
		s := c.Servers[0]
		app, d := connect(t, s, "app"), doctorOf(t, s)
		app.editByHand("S", func(c *api.StreamConfig) {
			c.Description = "by hand"
			c.Metadata["team"] = "tea"
		})
		redeclare(declaredS(`max_msgs: 2, max_age: "1m", allow_direct: false
			metadata { "trellis.read_by_subject": "true" }
			consumers: [{ name: c, max_deliver: 3, backoff: ["1s"] }]`), s)
		d.applyDeclared(true, true)
		c.expectUpdates(2)

		redeclare(old, s)
		d.awaitDeclared()
		c.expectUpdates(4)
		app.publish("S", 1, 5)
		i := app.info("S")
		isReset := i.Config.MaxAge == 0 && i.Config.Window == 2*time.Minute && i.Config.AllowDirect &&
			i.Config.Metadata["trellis.read_by_subject"] == ""
		isKept := i.Config.Description == "by hand" && i.Config.Metadata["team"] == "tea"
		if i.State.Messages != 5 || !isReset || !isKept {
			t.Errorf("after the rollback, the stream is %+v", i)
		}
		if got := app.consumerConfig("S.c"); got.MaxDeliver != -1 || got.AckWait != 30*time.Second {
			t.Errorf("after the rollback, the consumer is %+v", got)
		}
	})
}

func TestRemovalOfADeclaredFieldCanBeHeldOrBlocked(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const bucket = "\nbuckets: [{ account: APP, name: B, %s }]"
		c := startDeclaring(t, 1, declaredS(`deny_delete: true, consumers: [{ name: c, filter_subject: "S.a" }]`)+
			fmt.Sprintf(bucket, "history: 5"))
		s := c.Servers[0]
		redeclare(declaredS(`consumers: [{ name: c }]`)+fmt.Sprintf(bucket, "description: d"), s)
		d := doctorOf(t, s)
		d.awaitDeclared("APP/S blocked", "deny_delete")
		d.awaitDeclared("APP/S/c held", "filter")
		d.awaitDeclared("APP/KV_B held", "max_msgs_per_subject")
		c.expectUpdates(0)
	})
}

func TestRollbackOfAPriorityPolicyRemovesItsDefaultTimeout(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		pinned := declaredS(`consumers: [{ name: c, priority_policy: pinned_client, priority_groups: a }]`)
		s := startDeclaring(t, 1, pinned).Servers[0]
		redeclare(declaredS(`consumers: [{ name: c }]`), s)
		doctorOf(t, s).awaitDeclared()
		got := connect(t, s, "app").consumerConfig("S.c")
		if got.PriorityPolicy != api.PriorityNone || got.PriorityTimeout != 0 {
			t.Errorf("after the rollback, the consumer is %+v", got)
		}
	})
}

// With interest retention, a message that the transform drops leaves the stream.
func TestNewTransformOfADeclaredConsumerIsHeld(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startDeclaring(t, 1, declaredS(`retention: interest, consumers: [{ name: c }]`))
		s := c.Servers[0]
		redeclare(declaredS(`retention: interest
			consumers: [{ name: c, metadata { "trellis.transform": lean } }]`), s)
		doctorOf(t, s).awaitDeclared("APP/S/c held", "trellis.transform")
		c.expectUpdates(0)
	})
}

func TestMoveByHandThatReplacesTheMetadataIsUndoneOnlyByApply(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		stores := fmt.Sprintf(`storage { default: main, main { driver: file, dir: %q }
			other { driver: file, dir: %q } }`, t.TempDir(), t.TempDir())
		c := startDeclaring(t, 1, declaredS(`store: main`), stores)
		s := c.Servers[0]
		app, d := connect(t, s, "app"), doctorOf(t, s)
		app.publish("S", 1, 5)
		app.editByHand("S", func(c *api.StreamConfig) { c.Metadata = map[string]string{api.StoreKey: "other"} })
		s.Log.Await("Stream was moved to another store")
		d.awaitDeclared("APP/S drifted", api.StoreKey)
		c.expectUpdates(0)

		poll.Until(t, func() error {
			r, err := d.declareCommand("APPLY", false)
			if r.OK {
				return nil
			}
			time.Sleep(100 * time.Millisecond)
			return cmp.Or(err, fmt.Errorf("apply has returned %+v", r))
		})
		c.expectUpdates(1)
		app.expectMessages("S", 5)
	})
}

// nats-server keeps them too.
func TestLowerDeclaredLimitKeepsMessagesWhileDiscardIsNew(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startDeclaring(t, 1, declaredS(`discard: new`)).Servers[0]
		app, d := connect(t, s, "app"), doctorOf(t, s)
		app.publish("S", 1, 6)
		redeclare(declaredS(`discard: new, max_msgs: 2`), s)
		d.applyDeclared(true, true)
		redeclare(declaredS(`max_msgs: 2`), s)
		d.awaitDeclared("APP/S held", "change of discard")
		app.awaitMessages("S", 6)
		d.applyDeclared(true, true)
		app.awaitMessages("S", 2)
	})
}

func TestDeclaredConsumerIsHeldForWhatItInherits(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startDeclaring(t, 3, declaredS(`replicas: 3, consumers: [{ name: c }]`))
		app, d := connect(t, c.Servers[0], "app"), doctorOf(t, c.Servers[0])
		redeclare(declaredS(`replicas: 3, consumers: [{ name: c, replicas: 1 }]`), c.Servers...)
		d.awaitDeclared("APP/S/c held", "num_replicas")

		redeclare(declaredS(`replicas: 3, consumer_limits { inactive_threshold: "2s" }
			consumers: [{ name: c, description: d }]`), c.Servers...)
		d.awaitDeclared("APP/S held", "consumer_limits")
		d.awaitDeclared("APP/S/c matches")
		d.applyDeclared(true, true)
		redeclare(declaredS(`replicas: 3, consumer_limits { inactive_threshold: "2s" }
			consumers: [{ name: c, description: e }]`), c.Servers...)
		d.awaitDeclared("APP/S/c held", "inactive_threshold")
		c.expectUpdates(2)
		if got := app.consumerConfig("S.c"); got.InactiveThreshold != 0 || got.Replicas != 0 {
			t.Errorf("the consumer is %+v", got)
		}
	})
}

func TestClustersWithDifferentDeclarationsDoNotUndoEachOther(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := &cluster{testcluster.Start(t, testcluster.Options{}), t}
		east := c.ReserveCluster("EAST", 2, testcluster.Settings{Config: accounts})
		west := c.ReserveCluster("WEST", 1, testcluster.Settings{Config: accounts})
		for _, s := range c.Servers {
			s.Settings.Config += fmt.Sprintf("jetstream { store_dir: %q }\n", dir+"/"+s.Name)
			s.Settings.Gateways = []string{testcluster.Remote(east...), testcluster.Remote(west...)}
			declare(s, "")
			s.Start()
		}
		c.AwaitSuperCluster()
		c.awaitHealthy()
		inEast, inWest := doctorOf(t, east[0]), doctorOf(t, west[0])
		redeclare(declaredS("description: old"), east...)
		inEast.awaitDeclared()
		redeclare(declaredS("description: old"), west...)
		inWest.awaitDeclared()

		redeclare(declaredS("description: next"), east...)
		inEast.awaitDeclared()
		inWest.awaitDeclared("APP/S waiting", `cluster "EAST"`)
		c.expectUpdates(1)

		inWest.applyDeclared(false, true)
		inEast.awaitDeclared("APP/S waiting", `cluster "WEST"`)
		c.expectUpdates(2)
	})
}
