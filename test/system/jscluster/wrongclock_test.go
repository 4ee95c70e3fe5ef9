//go:build integration

package jscluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wrongclock"
)

// lifetime is every duration in these tests. It outlasts a restart.
const lifetime = 20 * time.Second

// clockTest has the streams S, with TTLs and a consumer, and AGED, with a maximum age.
type clockTest struct {
	*cluster
	app    *client
	rounds int
}

func startClockTest(t *testing.T, size, replicas int) *clockTest {
	c := &clockTest{cluster: reserveCluster(t, size)}
	for _, s := range c.Servers {
		s.Clock = new(wrongclock.Clock)
		s.Settings.Standalone = size == 1
		s.Start()
	}
	c.awaitHealthy()
	c.app = connect(t, c.Servers[0], "app")
	for name, more := range map[string]string{
		"S":    fmt.Sprintf(`,"allow_msg_ttl":true,"duplicate_window":%d`, lifetime),
		"AGED": fmt.Sprintf(`,"max_age":%d`, lifetime),
	} {
		c.app.must("STREAM.CREATE."+name, streamConfig(name, replicas, more), nil)
	}
	c.app.putDurable("jobs", fmt.Sprintf(`,"filter_subject":"S.job","ack_wait":%d`, lifetime))
	time.Sleep(2 * time.Second)
	return c
}

func setClocks(offset time.Duration, servers ...*testcluster.Server) {
	for _, s := range servers {
		s.Clock.(*wrongclock.Clock).Set(offset)
	}
}

func (c *clockTest) store(subject string, options ...jetstream.PublishOpt) *jetstream.PubAck {
	c.t.Helper()
	ack, err := c.app.Publish(c.app.ctx, subject, nil, options...)
	check(c.t, err)
	return ack
}

func (c *clockTest) fetchJobs() (jobs []jetstream.Msg) {
	c.t.Helper()
	consumer, err := c.app.Consumer(c.app.ctx, "S", "jobs")
	check(c.t, err)
	batch, err := consumer.Fetch(10, jetstream.FetchMaxWait(100*time.Millisecond))
	check(c.t, err)
	for m := range batch.Messages() {
		jobs = append(jobs, m)
	}
	return jobs
}

// expectDurations starts a duration of each kind, runs an event, and expects them all to end on time.
func (c *clockTest) expectDurations(event func()) {
	c.t.Helper()
	c.rounds++
	began, id := time.Now(), jetstream.WithMsgID(fmt.Sprint(c.rounds))
	c.store("S.lock", jetstream.WithMsgTTL(lifetime))
	c.store("AGED.x")
	c.store("S.once", id)
	c.store("S.job")
	c.store("S.job")
	check(c.t, c.fetchJobs()[0].NakWithDelay(lifetime))
	time.Sleep(200 * time.Millisecond)
	event()
	for _, after := range []time.Duration{lifetime - time.Second, lifetime + time.Second} {
		time.Sleep(after - time.Since(began))
		jobs := c.fetchJobs()
		for kind, ended := range map[string]bool{
			"TTL":               c.app.call("STREAM.MSG.GET.S", `{"last_by_subj":"S.lock"}`, nil) != nil,
			"maximum age":       c.app.info("AGED").State.Messages == 0,
			"duplicate window":  !c.store("S.once", id).Duplicate,
			"first redelivery":  len(jobs) > 0,
			"second redelivery": len(jobs) > 1,
		} {
			if ended != (after > lifetime) {
				c.t.Errorf("round %d: after %v, the %s has ended: %v", c.rounds, time.Since(began), kind, ended)
			}
		}
		for _, m := range jobs {
			check(c.t, m.DoubleAck(c.app.ctx))
		}
	}
}

// expectSearchByTime finds a new message by its timestamp, and returns that.
func (c *clockTest) expectSearchByTime() time.Time {
	c.t.Helper()
	seq := c.store("S.x").Sequence
	var got struct{ Message api.StoredMsg }
	c.app.must("STREAM.MSG.GET.S", fmt.Sprintf(`{"seq":%d}`, seq), &got)
	c.app.must("STREAM.MSG.GET.S", fmt.Sprintf(`{"start_time":%q}`, got.Message.Time.Format(time.RFC3339Nano)), &got)
	if got.Message.Seq != seq {
		c.t.Errorf("the time of message %d finds message %d", seq, got.Message.Seq)
	}
	return got.Message.Time
}

func eachJump(t *testing.T, size, replicas int, test func(c *clockTest, jump time.Duration)) {
	for name, jump := range map[string]time.Duration{"ahead": time.Hour, "behind": -time.Hour} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { test(startClockTest(t, size, replicas), jump) })
		})
	}
}

func TestDurationsOfASingleServerIgnoreItsClock(t *testing.T) {
	eachJump(t, 1, 1, func(c *clockTest, jump time.Duration) {
		s := c.Servers[0]
		c.expectDurations(func() { setClocks(jump, s) })
		c.expectDurations(func() { setClocks(0, s) })
		c.expectDurations(func() { c.app = c.restartTogether(s) })
		c.expectSearchByTime()
		c.expectDurations(func() {
			setClocks(jump, s)
			c.app = c.restartTogether(s)
		})
		c.expectDurations(func() {
			s.Stop()
			setClocks(jump-time.Hour, s)
			c.app = c.restartTogether(s)
		})
		c.expectSearchByTime()
	})
}

func TestDurationsContinueOnALeaderWithAWrongClock(t *testing.T) {
	eachJump(t, 3, 3, func(c *clockTest, jump time.Duration) {
		lead := func(s *testcluster.Server) {
			c.app.lead("S", s.Name)
			c.app.lead("AGED", s.Name)
		}
		right, wrong := c.Servers[0], c.Servers[1]
		lead(right)
		c.expectDurations(func() {
			setClocks(jump, wrong)
			lead(wrong)
		})
		if age := time.Since(c.expectSearchByTime()); age.Abs() > time.Second {
			c.t.Errorf("a new message is %v old", age)
		}
		c.expectDurations(func() {
			setClocks(jump, c.Servers...)
			time.Sleep(8 * time.Second)
			lead(right)
		})
		c.expectDurations(func() { setClocks(0, c.Servers...) })
		c.expectDurations(func() { lead(wrong) })
		c.expectSearchByTime()
	})
}

func TestDurationsContinueWhenAMemberStartsWithAWrongClock(t *testing.T) {
	eachJump(t, 3, 1, func(c *clockTest, jump time.Duration) {
		c.expectDurations(func() {
			s := c.named(c.app.info("S").Cluster.Leader)
			s.Stop()
			setClocks(jump, s)
			c.app = c.restartTogether(s)
		})
	})
}

func TestInactivityPinsAndMarkersIgnoreTheClock(t *testing.T) {
	eachJump(t, 1, 1, func(c *clockTest, jump time.Duration) {
		c.app.must("STREAM.CREATE.MARKED", streamConfig("MARKED", 1,
			fmt.Sprintf(`,"max_age":%d,"subject_delete_marker_ttl":%[1]d`, lifetime/2)), nil)
		c.store("MARKED.x")
		c.store("S.x")
		c.app.putDurable("idle", fmt.Sprintf(`,"inactive_threshold":%d`, lifetime))
		c.app.putDurable("pinned", fmt.Sprintf(
			`,"priority_policy":"pinned_client","priority_groups":["g"],"priority_timeout":%d`, lifetime))
		c.app.request("$JS.API.CONSUMER.MSG.NEXT.S.pinned", `{"batch":1,"group":"g"}`)
		began := time.Now()
		setClocks(jump, c.Servers...)
		for _, after := range []time.Duration{time.Second, lifetime - time.Second, lifetime + time.Second} {
			time.Sleep(after - time.Since(began))
			var pinned api.ConsumerInfo
			c.app.must("CONSUMER.INFO.S.pinned", "", &pinned)
			for kind, ended := range map[string]bool{
				"idle consumer": c.app.call("CONSUMER.INFO.S.idle", "", nil) != nil,
				"pin":           pinned.PriorityGroups[0].PinnedClientID == "",
				"marker":        c.app.info("MARKED").State.Messages == 0,
			} {
				if ended != (after > lifetime) {
					c.t.Errorf("after %v, the %s is gone: %v", after, kind, ended)
				}
			}
		}
	})
}

func TestTimeInSuspendCountsTowardsMaxAge(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startClockTest(t, 1, 1)
		c.store("AGED.x")
		for _, want := range []uint64{1, 0} {
			c.Servers[0].Clock.(*wrongclock.Clock).Suspend(lifetime / 2)
			time.Sleep(3 * time.Second)
			if got := c.app.info("AGED").State.Messages; got != want {
				t.Fatalf("the stream has %d messages, want %d", got, want)
			}
		}
	})
}

func TestSilentClientIsClosedAfterTheClockIsSetBack(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startClockTest(t, 1, 1).Servers[0]
		conn, err := vnet.Current().Host("silent").DialContext(t.Context(), "tcp", s.Addr)
		check(t, err)
		defer conn.Close()
		_, err = fmt.Fprint(conn, `CONNECT {"user":"app","pass":"app"}`+"\r\nPUB a 0\r\n\r\n")
		check(t, err)
		time.Sleep(5 * time.Second)
		setClocks(-time.Hour, s)
		start := time.Now()
		check(t, conn.SetReadDeadline(start.Add(10*time.Minute)))
		for err == nil {
			_, err = conn.Read(make([]byte, 4096))
		}
		if took := time.Since(start); took == 0 || took >= 10*time.Minute {
			t.Errorf("the connection ends after %v with: %v", took, err)
		}
	})
}
