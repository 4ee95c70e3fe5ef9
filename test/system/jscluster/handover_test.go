//go:build integration

package jscluster

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/core/delivery/hold"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// repeatCall makes a call with 1, 2 and so on until stop, which returns the last number. A failure fails the test.
func repeatCall(t *testing.T, call func(n int) error) (stop func() int) {
	ctx, cancel := context.WithCancel(t.Context())
	var caller sync.WaitGroup
	calls := 0
	caller.Go(func() {
		for wait.Sleep(ctx, 8*time.Millisecond) {
			calls++
			if err := call(calls); err != nil {
				t.Errorf("call %d: %v", calls, err)
				return
			}
		}
	})
	stop = func() int {
		cancel()
		caller.Wait()
		return calls
	}
	t.Cleanup(func() { stop() })
	return stop
}

// handoverLoad is numbered messages on subjects of the stream S, and workers of its consumer C.
type handoverLoad struct {
	app        *client
	publishers map[string]func() int // the functions that stop them, by the subject in S
	workers    []func() int
}

func newHandoverLoad(app *client) *handoverLoad {
	app.createDurable("C", fmt.Sprintf(`,"max_ack_pending":-1,"ack_wait":%d`, time.Hour))
	return &handoverLoad{app: app, publishers: make(map[string]func() int)}
}

// publish sends messages without a reply subject to a stream that is S, or republishes to it.
func (l *handoverLoad) publish(from *client, stream string) {
	token := fmt.Sprint(".", len(l.publishers))
	l.publishers["S"+token] = repeatCall(from.t, func(n int) error {
		return from.nc.Publish(stream+token, fmt.Append(nil, n))
	})
}

// request sends messages that wait for their acks, and repeats each so often after "no responders".
func (l *handoverLoad) request(from *client, retries int) {
	subject := fmt.Sprint("S.", len(l.publishers))
	l.publishers[subject] = repeatCall(from.t, func(n int) error {
		_, err := from.Publish(from.ctx, subject, fmt.Append(nil, n), jetstream.WithRetryAttempts(retries))
		return err
	})
}

// use adds both kinds of publishers, and a worker. None of their calls may fail.
func (l *handoverLoad) use(connect func() *client) {
	l.publish(connect(), "S")
	l.request(connect(), 0)
	worker := connect()
	consumer, err := worker.Consumer(worker.ctx, "S", "C")
	check(worker.t, err)
	l.workers = append(l.workers, repeatCall(worker.t, func(n int) error {
		m, err := consumer.Next()
		if err != nil {
			return err
		}
		if n%2 == 0 {
			return m.Ack()
		}
		ctx, cancel := context.WithTimeout(worker.ctx, testcluster.Patience)
		defer cancel()
		return m.DoubleAck(ctx)
	}))
}

// expectNoLoss stops the load. Each message must be stored once and in order, and each delivery be acknowledged.
func (l *handoverLoad) expectNoLoss() {
	app, t := l.app, l.app.t
	t.Helper()
	for _, stop := range l.workers {
		stop()
	}
	total := 0
	for _, stop := range l.publishers {
		total += stop()
	}
	app.awaitMessages("S", uint64(total))
	reader, err := app.CreateConsumer(app.ctx, "S", jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy})
	check(t, err)
	batch, err := reader.Fetch(total)
	check(t, err)
	seen := make(map[string]int)
	for m := range batch.Messages() {
		seen[m.Subject()]++
		total--
		if string(m.Data()) != strconv.Itoa(seen[m.Subject()]) {
			t.Fatalf("message %d on %s is %s", seen[m.Subject()], m.Subject(), m.Data())
		}
	}
	if total != 0 {
		t.Fatalf("%d messages were not read: %v", total, batch.Error())
	}
	app.awaitAllAcknowledged("C")
}

func (c *client) awaitAllAcknowledged(name string) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		var info api.ConsumerInfo
		c.must("CONSUMER.INFO.S."+name, "", &info)
		if info.NumAckPending > 0 {
			return fmt.Errorf("%d deliveries of %s are not acknowledged", info.NumAckPending, name)
		}
		return nil
	})
}

// loadFrom starts a load through each of the servers, with 40 ms between all servers of the cluster.
func (c *cluster) loadFrom(app *client, servers ...*testcluster.Server) *handoverLoad {
	l := newHandoverLoad(app)
	c.separate(2 * replicaRoundTrip)
	time.Sleep(time.Second) // for the consumer's interest
	for _, s := range servers {
		l.use(func() *client { return connect(c.t, s, "app") })
	}
	return l
}

func (c *client) stepDownRepeatedly() {
	for range testsize.ForRace(testsize.PickExtended(c.t, 2, 5), 1) {
		time.Sleep(100 * time.Millisecond)
		c.must("STREAM.LEADER.STEPDOWN.S", "", nil)
	}
}

func TestStepDownsLoseNoMessageAndFailNoCall(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, _ := startReplicated(t)
		app.create("UP", 1, `,"republish":{"src":"UP.*","dest":"S.{{wildcard(1)}}"}`)
		app.subscribe("S.>") // its interest looks like the stream's
		l := c.loadFrom(app, c.Servers...)
		l.publish(app, "UP")
		stream, err := connect(t, app.server, "app").Stream(app.ctx, "S")
		check(t, err)
		stopPurges := repeatCall(t, func(int) error {
			return stream.Purge(app.ctx, jetstream.WithPurgeSubject("S.no"))
		})
		app.stepDownRepeatedly()
		stopPurges()
		l.expectNoLoss()
		if n := droppedBy(c.Servers...); n > 0 {
			t.Errorf("%d messages are counted as dropped", n)
		}
	})
}

func TestALeaderThatLeavesLosesNoMessageAndFailsNoCall(t *testing.T) {
	for name, lameDuck := range map[string]bool{"lame duck mode": true, "shutdown": false} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, app, leader := startReplicated(t)
				l := c.loadFrom(app, c.except(leader.Name)...)
				if lameDuck {
					go leader.Node().LameDuck()
					app.awaitInfo("S", "another leader", func(info *api.StreamInfo) bool {
						return fromLeader(info) && info.Cluster.Leader != leader.Name
					})
				}
				leader.Stop()
				l.expectNoLoss()
			})
		})
	}
}

func TestStepDownsLoseNothingFromALeafNodeOrAServerWithoutJetStream(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3)
		for _, s := range c.Servers {
			s.Settings.Config = strings.Replace(s.Settings.Config, "store_dir", "domain: hub, store_dir", 1)
		}
		addr := c.Servers[0].ReserveLeafAddr()
		c.Servers[0].Settings.Config += fmt.Sprintf("\nleafnodes { listen: %q }", addr)
		app := connect(t, c.start().Servers[0], "app")
		app.create("S", 3, `,"storage":"memory"`)
		routed := c.reserveRouted(nil)
		routed.Start()
		c.AwaitMesh()
		leaf := c.Add(testcluster.Settings{
			Standalone: true, Config: fmt.Sprintf(`leafnodes { remotes: [{url: "nats://app:app@%s"}] }`, addr),
		})
		leaf.AwaitLeafInterest("S.>", 1)
		l := c.loadFrom(app, routed)
		l.use(func() *client {
			remote := connect(t, leaf, "app")
			js, err := jetstream.NewWithDomain(remote.nc, "hub")
			check(t, err)
			remote.JetStream = js
			return remote
		})
		app.stepDownRepeatedly()
		l.expectNoLoss()
	})
}

func TestStepDownsLoseNothingFromAnotherCluster(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := &cluster{testcluster.Start(t, testcluster.Options{}), t}
		east := c.ReserveCluster("EAST", 3, testcluster.Settings{Config: accounts})
		west := c.ReserveCluster("WEST", 1, testcluster.Settings{Config: accounts})
		for _, s := range c.Servers {
			s.Settings.Config += fmt.Sprintf("jetstream { store_dir: %q }\n", dir+"/"+s.Name)
			s.Settings.Gateways = []string{testcluster.Remote(east...), testcluster.Remote(west...)}
			s.Start()
		}
		c.AwaitSuperCluster()
		c.awaitHealthy()
		app := connect(t, east[0], "app")
		app.create("S", 3, `,"storage":"memory"`)
		l := c.loadFrom(app, west...)
		app.stepDownRepeatedly()
		l.expectNoLoss()
	})
}

func TestStepDownsLoseNothingThatIsImported(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3)
		share := strings.NewReplacer(
			"APP {", `APP { exports: [{service: "S.1"}], imports: [{stream: {account: OTHER, subject: "S.0"}}],`,
			"OTHER {", `OTHER { exports: [{stream: "S.0"}], imports: [{service: {account: APP, subject: "S.1"}}],`)
		for _, s := range c.Servers {
			s.Settings.Config = share.Replace(s.Settings.Config)
		}
		app := connect(t, c.start().Servers[0], "app")
		follower := c.except(app.create("S", 3, `,"storage":"memory"`).Cluster.Leader)[0]
		l := c.loadFrom(app)
		l.publish(connect(t, follower, "other"), "S")
		l.request(connect(t, follower, "other"), 0)
		app.stepDownRepeatedly()
		l.expectNoLoss()
	})
}

func TestMovingAStreamLosesNoMessageAndFailsNoCall(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app := connect(t, c.named("n3"), "app")
		app.create("S", 1, on("n1"))
		l := c.loadFrom(app, app.server)
		app.must("STREAM.UPDATE.S", streamConfig("S", 1, on("n2")), nil)
		app.awaitInfo("S", "the move", func(info *api.StreamInfo) bool {
			return info.Cluster.Leader == "n2" && info.Cluster.Group == nil
		})
		time.Sleep(500 * time.Millisecond)
		l.expectNoLoss()
	})
}

func TestAWaitingPullRequestMovesToTheNextLeader(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, app, _ := startReplicated(t)
		app.createDurable("C", "")
		inbox, began := app.subscribe(nats.NewInbox()), time.Now()
		body := fmt.Appendf(nil, `{"batch":5,"expires":%d}`, 5*time.Second)
		check(t, app.nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.C", inbox.Subject, body))
		for n := uint64(1); n <= 2; n++ {
			time.Sleep(1500 * time.Millisecond) // the replicas learn of the request
			app.stepDown("S")
			app.publish("S", n, n)
			if m := app.next(inbox); string(m.Data) != fmt.Sprint(n) {
				t.Fatalf("got %v %q, want message %d", m.Header, m.Data, n)
			}
		}
		status := app.next(inbox).Header
		took := time.Since(began).Round(time.Second)
		if status.Get("Status") != "408" || status.Get("Nats-Pending-Messages") != "3" || took != 5*time.Second {
			t.Errorf("got %v after %v", status, took)
		}
	})
}

func TestAFailedStepDownLosesNothing(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, leader := startReplicated(t)
		frozen := c.except(leader.Name, app.server.Name)[0]
		l := c.loadFrom(app, app.server)
		admin := connect(t, leader, "app")
		for _, s := range c.except(frozen.Name) {
			c.Link(s, frozen).Stall()
		}
		if admin.call("STREAM.LEADER.STEPDOWN.S", `{"placement":{"preferred":"`+frozen.Name+`"}}`, nil) == nil {
			t.Fatal("a frozen server has taken the leadership")
		}
		time.Sleep(300 * time.Millisecond)
		l.expectNoLoss()
	})
}

func TestAHoldDelaysOnlyItsSubjectsAndEndsWithoutItsRequester(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, app, leader := startReplicated(t)
		sys := connect(t, leader, "sys")
		for body, cause := range map[string]string{
			`{`: "unexpected end", `{}`: "the hold has no ID",
			`{"id":"1","account":"APP","subjects":["free","a..b"]}`: `holding "a..b"`,
		} {
			check(t, sys.nc.Publish(hold.Subject, []byte(body)))
			app.server.Log.Await("Ignoring an invalid request to hold messages: " + cause)
		}
		check(t, sys.nc.Publish(hold.Subject, []byte(`{"id":"2","account":"APP","subjects":["S.>"]}`)))
		check(t, app.nc.Publish(hold.Subject, []byte(`{"id":"3","account":"APP","subjects":["free"]}`)))
		time.Sleep(100 * time.Millisecond)
		for i, subject := range []string{"free", "S.x"} {
			began := time.Now()
			check(t, app.nc.PublishRequest(subject, "unread", nil)) // without a reply subject it would be queued
			check(t, app.nc.Flush())
			if took := time.Since(began); took.Round(time.Second) != time.Duration(i)*3*time.Second {
				t.Errorf("a message on %s has waited %v", subject, took)
			}
		}
		app.awaitMessages("S", 1)
	})
}
