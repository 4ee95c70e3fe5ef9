//go:build integration

package jscluster

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// replayCase is a backlog for a slow store, and the traffic that goes on while it is stored.
type replayCase struct {
	servers  int
	fromLeaf bool // the stream keeps the backlog, since no queue takes it
	perTick  int  // messages that the publisher sends every 10 ms
	maxStall time.Duration
}

// recordTime limits the store of a replay to 5,000 messages a second.
const recordTime = 200 * time.Microsecond

func TestAReplayStallsNeitherSubscribersNorRequests(t *testing.T) {
	for _, servers := range []int{1, 3} {
		for name, c := range map[string]replayCase{
			"steady":    {perTick: 2, maxStall: 100 * time.Millisecond},
			"from leaf": {perTick: 2, maxStall: 100 * time.Millisecond, fromLeaf: true},
			"flood":     {perTick: 45, maxStall: time.Second}, // near the rate of the store, so it is slowed down
		} {
			c.servers = servers
			t.Run(fmt.Sprint(name, " ", servers), func(t *testing.T) { vnet.Test(t, c.run) })
		}
	}
}

func (c replayCase) run(t *testing.T) {
	hub := freeport.Addr(t)
	site := startOutageSite(t, c.servers, "", func(c *cluster) { c.Servers[0].Settings.Config += leafListener(hub) })
	publisher := site.app.nc
	if c.fromLeaf {
		leaf := addLeaf(site.Cluster, "app:app@"+hub, "", "S.>")
		t.Cleanup(leaf.Stop)
		site.Servers = site.Servers[:c.servers]
		var err error
		publisher, err = vnet.Connect(leaf.URL(), leaf.Dialer())
		check(t, err)
		t.Cleanup(publisher.Close)
	}
	var received atomic.Int64
	subscriber := connect(t, site.Servers[c.servers-1], "app").nc
	_, err := subscriber.Subscribe("S.*", func(m *nats.Msg) {
		if m.Subject == "S.numbered" {
			received.Add(1)
		}
	})
	check(t, err)
	time.Sleep(time.Second)
	for _, d := range site.drivers {
		d.recordTime.Store(int64(recordTime))
	}

	sent := 0
	publish := func(messages int) {
		for range messages {
			sent++
			check(t, publisher.Publish("S.numbered", []byte(strconv.Itoa(sent))))
		}
		for began := time.Now(); received.Load() < int64(sent); time.Sleep(time.Millisecond) {
			if time.Since(began) > c.maxStall {
				t.Fatalf("the subscriber has waited over %v for message %d", c.maxStall, sent)
			}
		}
	}
	site.set(refusesAll)
	publish(1)
	time.Sleep(time.Second)
	for range testsize.Pick(15, 300) {
		publish(1000)
	}
	site.set(noFault)

	var requesters sync.WaitGroup
	var waiting atomic.Int32
	defer requesters.Wait()
	deadline := time.Now().Add(10*time.Second + 3*time.Duration(sent)*recordTime)
	for _, s := range site.Servers {
		nc := connect(t, s, "app").nc
		waiting.Add(1)
		requesters.Go(func() {
			defer waiting.Add(-1)
			requestUntilStored(t, nc, deadline)
		})
	}
	for waiting.Load() > 0 || memoryOf(site.Servers[0]).Leaderless.Used() > 0 && time.Now().Before(deadline) {
		publish(c.perTick)
		time.Sleep(10 * time.Millisecond)
	}
	site.expectNothingWaits(0)
	site.expectNumbered(sent)
}

// requestUntilStored expects an answer to each JetStream publish within a second, until 20 are stored.
func requestUntilStored(t *testing.T, nc *nats.Conn, deadline time.Time) {
	for stored := 0; stored < 20; time.Sleep(200 * time.Millisecond) {
		response, err := nc.Request("S.request", nil, time.Second)
		switch {
		case err != nil:
			t.Errorf("a publish on %s: %v", nc.ConnectedServerName(), err)
			return
		case !strings.Contains(string(response.Data), `"error"`):
			stored++
		case !strings.Contains(string(response.Data), "10077"), time.Now().After(deadline):
			t.Errorf("a publish on %s has got %s", nc.ConnectedServerName(), response.Data)
			return
		}
	}
}

// expectNumbered checks that the stream has the numbers up to last in order, and 20 requests of each server.
func (s *outageSite) expectNumbered(last int) {
	s.app.awaitMessages("S", uint64(last+20*len(s.Servers)))
	var inOrder atomic.Int64
	js, err := s.app.nc.JetStream()
	check(s.t, err)
	_, err = js.Subscribe("S.numbered", func(m *nats.Msg) {
		number, _ := strconv.ParseInt(string(m.Data), 10, 64)
		inOrder.CompareAndSwap(number-1, number)
	}, nats.OrderedConsumer())
	check(s.t, err)
	poll.Until(s.t, func() error {
		if n := inOrder.Load(); n != int64(last) {
			return fmt.Errorf("%d of %d messages are in order", n, last)
		}
		return nil
	})
}

func TestAShutdownFinishesAReplay(t *testing.T) {
	// The stream keeps what is imported, and the queue has the client's own messages.
	for _, imported := range []int{0, 8000} {
		t.Run(fmt.Sprint(imported, " imported"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				site := startOutageSite(t, 1, "")
				server, exporter := site.Servers[0], connect(t, site.Servers[0], "other").nc
				site.set(refusesAll)
				site.send("S.x", "kept")
				for range imported {
					check(t, exporter.Publish("S.imported", nil))
				}
				for range 4000 {
					check(t, site.app.nc.Publish("S.x", nil))
				}
				time.Sleep(10 * time.Second)
				site.drivers[server.Name].recordTime.Store(int64(time.Millisecond))
				site.set(noFault)
				for site.app.storedCount("S") < 10 {
					time.Sleep(10 * time.Millisecond)
				}
				server.Stop()
				server.Start()
				connect(t, server, "app").awaitMessages("S", uint64(1+imported+4000))
			})
		})
	}
}

func (c *client) storedCount(stream string) uint64 {
	s, err := c.Stream(c.ctx, stream)
	if err != nil {
		return 0
	}
	return s.CachedInfo().State.Msgs
}

func TestAStreamResumesWithItsStoreEvenIfAReadOutlastsTheOutage(t *testing.T) {
	const readTime = 3 * time.Second
	vnet.Test(t, func(t *testing.T) {
		site := startOutageSite(t, 1, "")
		delay := &site.drivers[site.Servers[0].Name].delay
		for i := range 7 { // the stream tries every 13 s by then, so some outage ends during a read
			delay.Store(int64(readTime))
			site.set(refusesAll)
			site.send("S.x", "kept", "queued")
			time.Sleep(time.Minute + time.Duration(2*i)*time.Second)
			site.set(noFault)
			delay.Store(0)
			promptly(t, readTime+time.Second, "the replay", func() { site.app.awaitMessages("S", uint64(2*(i+1))) })
		}
	})
}

func TestManyStreamsAreLoadedOnceWhenTheirStoreReturnsDuringTheirReads(t *testing.T) {
	const streams = 128
	vnet.Test(t, func(t *testing.T) {
		site := startOutageSite(t, 1, "")
		store := site.drivers[site.Servers[0].Name]
		for i := range streams {
			name := fmt.Sprint("S", i)
			site.app.must("STREAM.CREATE."+name, streamConfig(name, 1, ""), nil)
		}
		listingsOfOutage := func(readTime time.Duration) int64 {
			store.delay.Store(int64(readTime))
			site.set(refusesAll)
			for i := range streams {
				check(t, site.app.nc.Publish(fmt.Sprint("S", i, ".x"), nil))
			}
			time.Sleep(time.Second)
			before := store.listings.Load()
			site.set(noFault)
			store.delay.Store(0)
			time.Sleep(5 * time.Second)
			site.expectNothingWaits(0)
			return store.listings.Load() - before
		}
		if once, got := listingsOfOutage(0), listingsOfOutage(3*time.Second); got > once*3/2 {
			t.Errorf("%d listings, where loading each stream takes %d", got, once)
		}
	})
}
