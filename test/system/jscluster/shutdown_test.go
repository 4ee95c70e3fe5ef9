//go:build integration

package jscluster

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// asker is an ingest transform that sends a request on "lookup" for each message.
type asker struct{ host host.Host }

func (asker) Describe() transform.Description {
	return transform.Description{
		Name: "asker", Summary: "asks", Reads: transform.Payload, Hooks: transform.OnIngest, Options: option.NewTable(),
	}
}

func (asker) Open(_ context.Context, _ *option.Settings, h host.Host) (transform.Transformer, error) {
	return asker{h}, nil
}

func (a asker) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		if _, err := a.host.Ask(ctx, host.Request{Subject: "lookup", Body: m.Payload}); err != nil {
			return err
		}
		answer.Keep()
	}
	return nil
}

func (asker) Close(context.Context) error { return nil }

const (
	brakeOnSlow = `transforms: [{name: brake, driver: brake, on: ingest, subjects: "*.slow"}]` + "\n"
	askOnSlow   = `transforms: [{name: asker, driver: asker, on: ingest, subjects: "*.slow", timeout: "1m",
		grants {ask: lookup}}]`
	// slowIngest is how long either transform takes for a message.
	slowIngest = 5 * time.Millisecond
	// inboxLimit is for how long a shutdown stores inboxes.
	inboxLimit = time.Minute
)

// stoppingSite is a single server or a cluster whose first server is going to shut down.
type stoppingSite struct {
	*cluster
	stopping *testcluster.Server
	app      *client // of that server
}

func startStoppingSite(t *testing.T, size int, config string) stoppingSite {
	c := reserveCluster(t, size, config)
	addBrakes(c, slowIngest)
	for _, s := range c.Servers {
		s.Drivers.Transform = append(s.Drivers.Transform, asker{})
	}
	s := c.Servers[0]
	if size == 1 {
		s.Settings.Standalone = true
		s.Start()
	} else {
		c.start()
	}
	return stoppingSite{c, s, connect(t, s, "app")}
}

// createHere creates a stream with one replica on the stopping server.
func (s stoppingSite) createHere(name, more string) {
	if !s.stopping.Settings.Standalone {
		more += on(s.stopping.Name)
	}
	s.app.must("STREAM.CREATE."+name, streamConfig(name, 1, more), nil)
	time.Sleep(time.Second) // of virtual time, in which all servers learn of it
}

// addBacklog gives the stopping server a second of work.
func (s stoppingSite) addBacklog() {
	s.createHere("BUSY", "")
	publishNumbered(s.app, "BUSY.slow", 1, int(time.Second/slowIngest))
}

// stopWhile shuts the server down while publish sends a numbered message every millisecond, and returns the number of
// the last one that was confirmed.
func (s stoppingSite) stopWhile(publish func(payload string) error) (confirmed int) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var publisher sync.WaitGroup
	publisher.Go(func() {
		for ctx.Err() == nil && publish(fmt.Sprint(confirmed+1)) == nil {
			confirmed++
			time.Sleep(time.Millisecond)
		}
	})
	time.Sleep(20 * time.Millisecond) // of virtual time, in which the first messages are confirmed
	s.stopping.Stop()
	cancel()
	publisher.Wait()
	if confirmed == 0 {
		s.t.Fatal("no message was confirmed")
	}
	return confirmed
}

func flushing(nc *nats.Conn, subject string) func(string) error {
	return func(payload string) error {
		if err := nc.Publish(subject, []byte(payload)); err != nil {
			return err
		}
		return nc.FlushTimeout(time.Minute)
	}
}

// expectStored starts the server again, and checks that a stream has the confirmed messages, once and in order.
func (s stoppingSite) expectStored(stream string, confirmed int) {
	s.t.Helper()
	if !s.stopping.Running() {
		s.stopping.Start()
		time.Sleep(10 * time.Second) // of virtual time, in which the other servers send their queues
	}
	reader := connect(s.t, s.stopping, "app")
	reader.awaitInfo(stream, fmt.Sprint(confirmed, " messages"), func(info *api.StreamInfo) bool {
		return info.State.Messages >= uint64(confirmed)
	})
	reader.expectMessages(stream, reader.info(stream).State.Messages)
}

// onOneAndThreeServers runs a test on a single server and on a cluster.
func onOneAndThreeServers(t *testing.T, config string, test func(*testing.T, stoppingSite)) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { test(t, startStoppingSite(t, size, config)) })
		})
	}
}

func TestAGracefulStopStoresWhatItConfirms(t *testing.T) {
	onOneAndThreeServers(t, brakeOnSlow, func(_ *testing.T, s stoppingSite) {
		s.createHere("S", "")
		s.addBacklog()
		s.expectStored("S", s.stopWhile(flushing(s.app.nc, "S.slow")))
	})
}

func TestAGracefulStopLosesNoPublishAnywhereInACluster(t *testing.T) {
	testsize.ExtendedOnly(t)
	for _, test := range []struct{ replicas, leader, publisher int }{
		{1, 0, 0}, {1, 0, 1}, {1, 1, 0}, {3, 0, 0}, {3, 0, 1}, {3, 1, 0},
	} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := startStoppingSite(t, 3, brakeOnSlow)
				leader := s.Servers[test.leader]
				if test.replicas == 1 {
					s.app.create("S", 1, on(leader.Name))
				} else {
					connect(t, leader, "app").createLedHere("S")
				}
				s.Link(s.stopping, s.Servers[1]).SetLatency(5 * time.Millisecond)
				publisher := connect(t, s.Servers[test.publisher], "app")
				s.addBacklog()
				s.expectStored("S", s.stopWhile(flushing(publisher.nc, "S.x")))
			})
		})
	}
}

func TestAGracefulStopStoresWhatStreamsRepublish(t *testing.T) {
	onOneAndThreeServers(t, brakeOnSlow, func(_ *testing.T, s stoppingSite) {
		const messages = 100
		s.createHere("A", "")
		for from, to := range map[string]string{"D": "C", "C": "B", "B": "A"} {
			s.createHere(from, fmt.Sprintf(`,"republish":{"src":"%s.>","dest":"%s.>"}`, from, to))
		}
		publishNumbered(s.app, "D.slow", 1, messages)
		s.stopping.Stop()
		s.expectStored("A", messages)
	})
}

// serveLookups answers the transform asker. If events is a subject, it first flushes a copy of the request there.
func (s stoppingSite) serveLookups(events string) {
	service := connect(s.t, s.stopping, "app").nc
	_, err := service.Subscribe("lookup", func(m *nats.Msg) {
		time.Sleep(slowIngest)
		if events == "" || flushing(service, events)(string(m.Data)) == nil {
			_ = m.Respond(nil) // a failure shows as a missing message
		}
	})
	check(s.t, err)
	check(s.t, service.Flush())
}

func TestAGracefulStopServesTheServiceThatATransformAsks(t *testing.T) {
	onOneAndThreeServers(t, askOnSlow, func(_ *testing.T, s stoppingSite) {
		const messages = 200
		s.createHere("S", "")
		s.createHere("EVENTS", "")
		s.serveLookups("EVENTS.x")
		publishNumbered(s.app, "S.slow", 1, messages)
		s.stopping.Stop()
		s.expectStored("S", messages)
		s.expectStored("EVENTS", messages)
	})
}

func TestAGracefulStopConfirmsToASubscriberNoMoreThanItCanStore(t *testing.T) {
	testsize.ExtendedOnly(t)
	onOneAndThreeServers(t, askOnSlow, func(t *testing.T, s stoppingSite) {
		const backlog = int(8 * time.Second / slowIngest) // in which the subscriber could publish work for 40 seconds
		s.createHere("S", "")
		s.createHere("BUSY", "")
		s.serveLookups("")
		_, err := s.app.nc.SubscribeSync("news")
		check(t, err)
		publishNumbered(s.app, "BUSY.slow", 1, backlog)
		s.expectStored("S", s.stopWhile(flushing(s.app.nc, "S.slow")))
		s.expectStored("BUSY", backlog)
	})
}

func TestAGracefulStopStoresWhatMQTTAndHTTPHaveConfirmed(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const messages = 100
		devices, web := freeport.Addr(t), freeport.Addr(t)
		listeners := fmt.Sprintf("mqtt { listen: %q }\nmodules { httpapi { listen: %q } }", devices, web)
		s := startStoppingSite(t, 1, brakeOnSlow+listeners)
		s.createHere("M", "")
		s.createHere("H", "")
		device := mqtt.Open(t, devices, 5, mqtt.Connect{ID: "device", User: "app", Password: "app"})
		for n := 1; n <= messages; n++ {
			device.Publish(mqtt.Packet{Topic: "M/slow", Payload: fmt.Sprint(n), QoS: 1})
		}
		browser := vnet.HTTPClient()
		defer browser.CloseIdleConnections()
		s.expectStored("H", s.stopWhile(func(payload string) error {
			response, err := browser.Post("http://app:app@"+web+"/v1/publish/H.slow", "", strings.NewReader(payload))
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if response.StatusCode != http.StatusAccepted {
				return fmt.Errorf("status %s", response.Status)
			}
			return nil
		}))
		s.expectStored("M", messages)
	})
}

func TestAGracefulStopEmptiesASlowLeafNodeConnection(t *testing.T) {
	for _, side := range []string{"hub", "leaf node"} {
		t.Run(side, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				const messages, size = 100, 50 << 10
				addr := freeport.Addr(t)
				s := startStoppingSite(t, 1, leafListener(addr))
				s.createHere("S", "")
				hub, leaf := s.stopping, addLeaf(s.Cluster, "app:app@"+addr, "", "S.>")
				s.Link(hub, leaf).Narrow(1 << 20)
				publisher := wire.Ready(t, leaf.Addr, `"headers":true`)
				padding := "NATS/1.0\r\nPadding: " + strings.Repeat("x", size) + "\r\n\r\n"
				for n := 1; n <= messages; n++ {
					publisher.Send(wire.HPub("S.x", padding, fmt.Sprint(n)))
				}
				publisher.Sync()
				if side == "hub" {
					hub.Stop()
				} else {
					leaf.Stop()
				}
				s.expectStored("S", messages)
			})
		})
	}
}

func TestAGracefulStopEndsPullRequestsBeforeItDisconnects(t *testing.T) {
	onOneAndThreeServers(t, brakeOnSlow, func(t *testing.T, s stoppingSite) {
		s.createHere("S", "")
		s.app.must("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"name":"C","ack_policy":"explicit"}}`, nil)
		worker := wire.Ready(t, s.stopping.Addr, `"user":"app"`, `"pass":"app"`, `"headers":true`)
		worker.Send("SUB in 1\r\nPUB $JS.API.CONSUMER.MSG.NEXT.S.C in 1\r\n1\r\n")
		worker.Sync()
		s.addBacklog()
		s.stopping.Stop()
		if got := worker.Drain(); strings.Count(got, "409 Server Shutdown") != 1 {
			t.Errorf("got %q", got)
		}
	})
}

func TestAGracefulStopIsQuickAndAcknowledgesPublishesInFlight(t *testing.T) {
	onOneAndThreeServers(t, brakeOnSlow, func(t *testing.T, s stoppingSite) {
		s.createHere("S", "")
		publisher := rawClient(t, s.stopping)
		publisher.Send("SUB ack 1\r\nPUB S.slow ack 1\r\n1\r\n")
		publisher.Sync()
		promptly(t, 500*time.Millisecond, "the shutdown", s.stopping.Stop)
		if got := publisher.Drain(); !strings.Contains(got, `"seq":1`) {
			t.Errorf("got %q", got)
		}
	})
}

func TestAGracefulStopCountsWhatExceedsItsTimeLimit(t *testing.T) {
	testsize.ExtendedOnly(t)
	onOneAndThreeServers(t, askOnSlow, func(t *testing.T, s stoppingSite) {
		const messages = int(2 * inboxLimit / slowIngest)
		s.createHere("S", "")
		s.serveLookups("")
		publishNumbered(s.app, "S.slow", 1, messages)
		counts := s.stopping.Node().Broker().Sessions().Dispatcher().Drops()
		promptly(t, inboxLimit+2*time.Second, "the shutdown", s.stopping.Stop)
		s.stopping.Log.Await(`Dropping messages for stream`)
		time.Sleep(time.Second) // of virtual time, in which the canceled transform returns its messages
		total, log := counts.Total(drops.StreamClosed), s.stopping.Log
		if log.Count(fmt.Sprint(total, " on this server"))+log.Count(fmt.Sprint(total, " messages in all")) == 0 {
			t.Errorf("the log lacks the total of %d", total)
		}
		s.expectStored("S", messages/4)
		connect(t, s.stopping, "app").expectMessages("S", uint64(messages)-uint64(counts.Total(drops.StreamClosed)))
	})
}
