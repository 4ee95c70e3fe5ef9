//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const replicaRoundTrip = 20 * time.Millisecond

// separate delays the links between all servers.
func (c *cluster) separate(roundTrip time.Duration) {
	for i, a := range c.Servers {
		for _, b := range c.Servers[:i] {
			c.Link(a, b).SetLatency(roundTrip / 2)
		}
	}
}

// startDistant returns a client of the leader of a stream S, whose message n has the subject "S.n" and the body n.
func startDistant(t *testing.T, messages int) (*cluster, *client) {
	c := startCluster(t, 3)
	info := connect(t, c.Servers[0], "app").create("S", 3, `,"storage":"memory","allow_direct":true`)
	leader := c.named(info.Cluster.Leader)
	app := dial(t, leader.URL(), "app", leader.Dialer(), nats.UseOldRequestStyle()) // deliveries keep their subjects
	app.server = leader
	for n := 1; n <= messages; n++ {
		check(t, app.nc.Publish(fmt.Sprint("S.", n), fmt.Append(nil, n)))
	}
	app.awaitMessages("S", uint64(messages))
	c.separate(replicaRoundTrip)
	return c, app
}

func (c *client) createDurable(name, more string) {
	c.t.Helper()
	const form = `{"stream_name":"S","config":{"durable_name":%q,"ack_policy":"explicit"%s}}`
	c.must("CONSUMER.CREATE.S."+name, fmt.Sprintf(form, name, more), nil)
}

// concurrently calls do for 1 to n, each on its own goroutine, and returns how long that takes.
func concurrently(t *testing.T, n int, do func(i int) error) time.Duration {
	began := time.Now()
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() {
			if err := do(i + 1); err != nil {
				t.Error(err)
			}
		})
	}
	calls.Wait()
	return time.Since(began)
}

func TestWorkersOnOneConnectionShareCommits(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const workers, each = 32, 10
		_, app := startDistant(t, workers*each)
		consumer, err := app.CreateConsumer(app.ctx, "S", jetstream.ConsumerConfig{Durable: "C"})
		check(t, err)
		took := concurrently(t, workers, func(int) error {
			for range each {
				m, err := consumer.Next()
				if err == nil {
					err = m.Ack()
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
		rate := workers * each / took.Seconds()
		t.Logf("%.0f jobs/s", rate)
		if rate < 500 {
			t.Error("want at least 500 jobs/s")
		}
	})
}

func TestIndependentRequestsOfOneConnectionShareCommits(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const requests = 32
		c, app := startDistant(t, 400)
		app.createDurable("PLAIN", "")
		app.createDurable("KEYED", `,"metadata":{"trellis.order_by":"subject"}`)
		app.createDurable("OVERFLOW", `,"priority_policy":"overflow","priority_groups":["g"]`)
		app.createDurable("RANKED", `,"priority_policy":"prioritized","priority_groups":["g"]`)
		follower := connect(t, c.except(app.server.Name)[0], "app")
		const next = "$JS.API.CONSUMER.MSG.NEXT.S."
		for _, test := range []struct {
			from          *client
			subject, body string // # stands for two digits that differ between the requests, and @ for one
		}{
			{app, next + "PLAIN", `{"batch":1,"no_wait":true}`},
			{app, next + "KEYED", ""},
			{app, next + "OVERFLOW", `{"batch":1,"group":"g","min_pending":10}`},
			{app, next + "RANKED", `{"batch":1,"group":"g","priority":@}`},
			{app, next + "PLAIN", `{"batch":1000000,"max_bytes":100}`},
			{app, "S.more", ""},
			{app, "$JS.API.CONSUMER.INFO.S.PLAIN", ""},
			{app, "$JS.API.STREAM.MSG.GET.S", `{"seq":1#}`},
			{app, "$JS.API.STREAM.MSG.DELETE.S", `{"seq":1#,"no_erase":true}`},
			{app, "$JS.API.STREAM.PURGE.S", `{"filter":"S.2#"}`},
			{follower, "$JS.API.DIRECT.GET.S.S.3#", ""},
		} {
			stopWriter := repeatCall(t, func(int) error { return app.nc.Publish("S.more", nil) })
			time.Sleep(2 * replicaRoundTrip)
			took := concurrently(t, requests, func(i int) error {
				number := strings.NewReplacer("#", fmt.Sprintf("%02d", i), "@", fmt.Sprint(i%3)).Replace
				m, err := test.from.nc.Request(number(test.subject), []byte(number(test.body)), testcluster.Patience)
				if err == nil && (m.Header.Get("Status") != "" || strings.Contains(string(m.Data), `"error"`)) {
					return fmt.Errorf("%s: %v %s", test.subject, m.Header, m.Data)
				}
				return err
			})
			stopWriter()
			if took > 7*replicaRoundTrip {
				t.Errorf("%d requests to %s have taken %v", requests, test.subject, took)
			}
		}
	})
}

func TestPipelinedPullsGetWhatTheyWouldGetOneByOne(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, app := startDistant(t, 7)
		const next = "$JS.API.CONSUMER.MSG.NEXT.S."
		const noWait = `{"batch":4,"no_wait":true}`
		for i, test := range []struct {
			config string
			pulls  []string
		}{
			{"", []string{"1", "2", "3", "2"}},
			{"", []string{"1", noWait, noWait, noWait}},
			{"", []string{"1", "20", noWait}},
			{"", []string{"1", `{"batch":5,"max_bytes":120}`, "2"}},
			{"", []string{"1", "1", `{"batch":5,"max_bytes":120}`, "1", "1"}},
			{`,"max_waiting":1`, []string{"1", "2", "2", "3", "1"}},
			{`,"max_batch":2`, []string{"1", "2", "3", "2"}},
			{`,"max_ack_pending":3`, []string{"1", "20", noWait}},
		} {
			responses := func(name string, firstPause, pause time.Duration) string {
				app.createDurable(name, test.config)
				var inboxes []*nats.Subscription
				for range test.pulls {
					inboxes = append(inboxes, app.subscribe(nats.NewInbox()))
				}
				for j, body := range test.pulls {
					check(t, app.nc.PublishRequest(next+name, inboxes[j].Subject, []byte(body)))
					if j == 0 {
						time.Sleep(firstPause)
					} else {
						time.Sleep(pause)
					}
				}
				time.Sleep(20 * replicaRoundTrip)
				got := make([][]string, len(inboxes))
				for j, inbox := range inboxes {
					for m, err := inbox.NextMsg(0); err == nil; m, err = inbox.NextMsg(0) {
						got[j] = append(got[j], m.Header.Get("Status")+string(m.Data))
					}
				}
				return fmt.Sprint(got)
			}
			const long = 5 * replicaRoundTrip
			want := responses(fmt.Sprint("A", i), long, long)
			// After the first delivery, the consumer knows that commits are slow, and overlaps them.
			for _, firstPause := range []time.Duration{time.Millisecond, long} {
				got := responses(fmt.Sprint("B", i, "after", firstPause), firstPause, time.Millisecond)
				if got != want || !strings.HasPrefix(got, "[[1] [2") {
					t.Errorf("%s %v, %v: got %s, one by one %s", test.config, test.pulls, firstPause, got, want)
				}
			}
		}
	})
}

func TestPipelinedRemovalsOfTheSameMessageKeepTheirOrder(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, app := startDistant(t, 4)
		steps := []struct{ operation, body, want string }{
			{"MSG.GET", `{"seq":1}`, `"message"`},
			{"MSG.DELETE", `{"seq":1}`, `"success":true`},
			{"MSG.DELETE", `{"seq":1}`, `"error"`},
			{"MSG.DELETE", `{"seq":2}`, `"success":true`},
			{"PURGE", `{"filter":"S.2"}`, `"purged":0`},
			{"PURGE", `{"filter":"S.3"}`, `"purged":1`},
			{"PURGE", `{"filter":"S.*"}`, `"purged":1`},
			{"INFO", "", `"messages":0`},
		}
		var responses []*nats.Subscription
		for _, step := range steps {
			responses = append(responses, app.send("STREAM."+step.operation+".S", step.body))
		}
		for i, step := range steps {
			if got := string(app.next(responses[i]).Data); !strings.Contains(got, step.want) {
				t.Errorf("%+v: got %s", step, got)
			}
		}
	})
}

func TestPullThatOutlivesAStepDownMissesNoHeartbeat(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, app := startDistant(t, 0)
		consumer, err := app.CreateConsumer(app.ctx, "S", jetstream.ConsumerConfig{Durable: "C"})
		check(t, err)
		heartbeat := jetstream.FetchHeartbeat(2500 * time.Millisecond)
		batch, err := consumer.Fetch(1, jetstream.FetchMaxWait(6*time.Second), heartbeat)
		check(t, err)
		time.Sleep(1500 * time.Millisecond)
		app.must("STREAM.LEADER.STEPDOWN.S", "", nil)
		time.Sleep(3600 * time.Millisecond)
		check(t, app.nc.Publish("S.1", nil))
		if m := <-batch.Messages(); m == nil {
			t.Errorf("the pull has ended without the message: %v", batch.Error())
		}
	})
}
