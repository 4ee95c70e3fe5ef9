//go:build integration

package jscluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// outageSite has the stream S in a store that can fail.
type outageSite struct {
	*cluster
	drivers map[string]*fallibleStore
	app     *client
}

// withImport makes the account OTHER export S.imported to APP.
var withImport = strings.NewReplacer("APP { ", "APP { imports: [{stream: {account: OTHER, subject: S.imported}}], ",
	"OTHER { ", "OTHER { exports: [{stream: S.imported}], ")

// startOutageSite lets configure change the servers before they start.
func startOutageSite(t *testing.T, servers int, stream string, configure ...func(*cluster)) *outageSite {
	c := reserveCluster(t, servers)
	for _, s := range c.Servers {
		s.Settings.Standalone = servers == 1
		s.Settings.Config = withImport.Replace(s.Settings.Config)
	}
	site := &outageSite{cluster: c, drivers: useFallibleStore(t, c)}
	for _, change := range configure {
		change(c)
	}
	if servers == 1 {
		c.Servers[0].Start()
	} else {
		c.start().sharedOwner()
	}
	site.app = connect(t, c.Servers[0], "app")
	site.app.must("STREAM.CREATE.S", streamConfig("S", 1, stream), nil)
	time.Sleep(time.Second) // of virtual time, in which all servers learn of it
	return site
}

func (s *outageSite) set(f storeFault) {
	for _, d := range s.drivers {
		d.set(f)
	}
}

func (s *outageSite) send(subject string, payloads ...string) {
	for _, payload := range payloads {
		check(s.t, s.app.nc.Publish(subject, []byte(payload)))
		check(s.t, s.app.nc.Flush())
		time.Sleep(100 * time.Millisecond)
	}
}

func (s *outageSite) expectNothingWaits(dropped int64) {
	s.t.Helper()
	poll.Until(s.t, func() error {
		for _, server := range s.Servers {
			if used := memoryOf(server).Leaderless.Used(); used > 0 {
				return fmt.Errorf("%d bytes wait on %s", used, server.Name)
			}
		}
		if n := droppedBy(s.Servers...); n != dropped {
			return fmt.Errorf("%d messages are counted as dropped, want %d", n, dropped)
		}
		return nil
	})
}

// numberedSender sends numbered messages on one subject.
type numberedSender struct {
	subject string
	send    func(payload string, isRequest bool)
	plain   []int // the numbers that must be stored; requests may be refused
	last    int
}

func senderOn(t *testing.T, nc *nats.Conn, subject string) *numberedSender {
	_, err := nc.Subscribe("responses", func(*nats.Msg) {})
	check(t, err)
	return &numberedSender{subject: subject, send: func(payload string, isRequest bool) {
		m := &nats.Msg{Subject: subject, Data: []byte(payload)}
		if isRequest {
			m.Reply = "responses"
		}
		check(t, nc.PublishMsg(m))
	}}
}

func (n *numberedSender) burst(r *rand.Rand, mayRequest bool) {
	for range []int{1, 1, 1, 2, 40}[r.IntN(5)] {
		n.last++
		isRequest := mayRequest && r.IntN(8) == 0
		if !isRequest {
			n.plain = append(n.plain, n.last)
		}
		n.send(strconv.Itoa(n.last), isRequest)
	}
}

// expectStored waits until the stream has each plain message, and all messages once and in their order.
func (s *outageSite) expectStored(senders []*numberedSender) {
	stored := make(map[string][]int)
	next := uint64(1)
	poll.Until(s.t, func() error {
		stream, err := s.app.Stream(s.app.ctx, "S")
		for ; err == nil && next <= stream.CachedInfo().State.LastSeq; next++ {
			m, err := stream.GetMsg(s.app.ctx, next)
			if err != nil {
				return err
			}
			number, _ := strconv.Atoi(string(m.Data))
			if earlier := stored[m.Subject]; len(earlier) > 0 && earlier[len(earlier)-1] >= number {
				s.t.Fatalf("%s has %d after %d", m.Subject, number, earlier[len(earlier)-1])
			}
			stored[m.Subject] = append(stored[m.Subject], number)
		}
		for _, sender := range senders {
			for _, number := range sender.plain {
				if _, found := slices.BinarySearch(stored[sender.subject], number); !found {
					return fmt.Errorf("%s lacks %d of %d (%v)", sender.subject, number, sender.last, err)
				}
			}
		}
		return err
	})
}

func TestPlainPublishesOutlastRandomOutagesOfTheirStore(t *testing.T) {
	for seed := range uint64(testsize.Pick(6, 120)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { runRandomOutages(t, seed) })
		})
	}
}

func runRandomOutages(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 0))
	servers, hasHandovers := []int{1, 3, 3}[seed%3], seed%3 == 2
	hub, devices := freeport.Addr(t), freeport.Addr(t)
	site := startOutageSite(t, servers, "", func(c *cluster) {
		c.Servers[0].Settings.Config += fmt.Sprintf("mqtt { listen: %q, no_auth_user: app }\n", devices)
		c.Servers[0].Settings.Config += leafListener(hub)
	})
	var senders []*numberedSender
	for _, s := range site.Servers {
		senders = append(senders, senderOn(t, connect(t, s, "app").nc, "S."+s.Name))
	}
	clients := len(senders)
	device := mqtt.Open(t, devices, 4, mqtt.Connect{ID: "device"})
	senders = append(senders, &numberedSender{subject: "S.device", send: func(payload string, _ bool) {
		device.Send(mqtt.Packet{Type: mqtt.PUBLISH, Topic: "S/device", Payload: payload})
	}})
	leaf := addLeaf(site.Cluster, "app:app@"+hub, "", "S.>")
	t.Cleanup(leaf.Stop)
	site.Servers = site.Servers[:servers] // without the leaf node
	nc, err := vnet.Connect(leaf.URL(), leaf.Dialer())
	check(t, err)
	t.Cleanup(nc.Close)
	senders = append(senders, senderOn(t, nc, "S.leaf"),
		senderOn(t, connect(t, site.Servers[0], "other").nc, "S.imported"))
	publishFor := func(length time.Duration) {
		for end := time.Now().Add(length); time.Now().Before(end); {
			i := r.IntN(len(senders))
			senders[i].burst(r, i < clients)
			time.Sleep(time.Duration(r.Int64N(int64(length/10) + 1)))
		}
	}
	lengths := []time.Duration{
		10 * time.Millisecond, 300 * time.Millisecond, 2 * time.Second, 14 * time.Second, 45 * time.Second,
	}
	for range 5 {
		publishFor(lengths[r.IntN(3)])
		fault := []storeFault{refusesAll, losesConfirmation, refusesRecords}[r.IntN(3)]
		length := lengths[r.IntN(len(lengths))]
		t.Logf("fault %d for %v", fault, length)
		if hasHandovers && r.IntN(3) > 0 {
			site.drivers[site.sharedOwner().Name].set(fault)
		} else {
			site.set(fault)
		}
		publishFor(length)
		site.set(noFault)
	}
	publishFor(2 * time.Second)
	site.expectStored(senders)
	site.expectNothingWaits(0)
}

// onOneServerAndThree runs a test on a site of each size.
func onOneServerAndThree(t *testing.T, stream string, test func(*testing.T, *outageSite), configure ...func(*cluster)) {
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint(servers), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { test(t, startOutageSite(t, servers, stream, configure...)) })
		})
	}
}

func TestAStreamWhoseStoreIsDownRefusesRequestsAtOnceAndServesSubscribers(t *testing.T) {
	onOneServerAndThree(t, "", func(t *testing.T, site *outageSite) {
		watched := site.app.subscribe("S.x")
		site.set(refusesAll)
		site.send("S.x", "1", "2")
		for _, s := range site.Servers {
			app := connect(t, s, "app")
			check(t, app.nc.Publish("S.y", nil))
			promptly(t, 100*time.Millisecond, "a refusal", func() {
				if got := app.request("S.y", ""); !strings.Contains(got, "10077") {
					t.Errorf("a publish on %s got %s", s.Name, got)
				}
			})
			if memoryOf(s).Leaderless.Used() == 0 {
				t.Errorf("%s has queued nothing", s.Name)
			}
		}
		if got := string(site.app.next(watched).Data) + string(site.app.next(watched).Data); got != "12" {
			t.Errorf("the subscriber has got %s", got)
		}
		site.app.must("STREAM.INFO.S", "", nil)
	})
}

func withSmallQueues(c *cluster) {
	for _, s := range c.Servers {
		s.Settings.Config = strings.Replace(s.Settings.Config, "store_dir", "max_buffered_size: 64KB, store_dir", 1)
	}
}

func TestAPublisherWaitsFiveSecondsForAFullQueue(t *testing.T) {
	onOneServerAndThree(t, "", func(t *testing.T, site *outageSite) {
		large := slices.Repeat([]string{strings.Repeat("x", 20<<10)}, 6)
		site.set(refusesAll)
		time.AfterFunc(3*time.Second, func() { site.set(noFault) })
		site.send("S.x", large...)
		site.app.awaitMessages("S", 6)
		site.expectNothingWaits(0)

		site.set(refusesAll)
		promptly(t, 6*time.Second, "a publisher", func() { site.send("S.x", large...) })
		dropped := droppedBy(site.Servers...)
		site.set(noFault)
		site.app.awaitMessages("S", uint64(12-dropped))
		if dropped == 0 {
			t.Error("the queue has no limit")
		}
	}, withSmallQueues)
}

func TestAFullStoreKeepsNoPublishWaiting(t *testing.T) {
	onOneServerAndThree(t, "", func(t *testing.T, site *outageSite) {
		site.set(isFull)
		site.send("S.x", "1", "2", "3")
		site.expectNothingWaits(3)
	})
}

func TestAMessageThatAlwaysStopsTheStoreDoesNotStopItsStreamForGood(t *testing.T) {
	onOneServerAndThree(t, "", func(t *testing.T, site *outageSite) {
		site.set(refusesAll)
		site.send("S.x", "1", "2", "3", "4", fatalPayload, "5", "6")
		site.set(noFault)
		site.app.awaitPayloads("S", "1", "2", "3", "4", "5", "6")
		site.expectNothingWaits(1)
	})
}

func TestABurstOfSuchMessagesStopsTheStoreOnlyBriefly(t *testing.T) {
	onOneServerAndThree(t, "", func(t *testing.T, site *outageSite) {
		site.app.must("STREAM.CREATE.GOOD", streamConfig("GOOD", 1, ""), nil)
		time.Sleep(time.Second)
		for range 100 {
			check(t, site.app.nc.Publish("S.x", []byte(fatalPayload)))
		}
		good := strings.Fields("1 2 3 4 5 6 7 8 9 10")
		site.send("GOOD.x", good...)
		promptly(t, 3*time.Second, "the recovery", func() { site.expectNothingWaits(100) })
		site.app.awaitPayloads("GOOD", good...)
	})
}

func TestKeptPublishesAreRenamedAndCountedOnce(t *testing.T) {
	const stream = `,"allow_msg_counter":true,"subject_transform":{"src":"S.>","dest":"S.stored.>"}`
	onOneServerAndThree(t, stream, func(t *testing.T, site *outageSite) {
		for i, fault := range []storeFault{refusesAll, losesConfirmation} {
			site.set(fault)
			for range 3 {
				check(t, site.app.nc.PublishMsg(&nats.Msg{Subject: "S.x", Header: nats.Header{"Nats-Incr": {"1"}}}))
				time.Sleep(100 * time.Millisecond)
			}
			site.set(noFault)
			site.app.awaitMessages("S", uint64(3*(i+1)))
		}
		for i, m := range site.app.storedMessages("S") {
			if want := fmt.Sprintf(`{"val":"%d"}`, i+1); m.Subject != "S.stored.x" || string(m.Data) != want {
				t.Errorf("message %d is %s %s", i+1, m.Subject, m.Data)
			}
		}
	})
}

func TestAStreamThatHasHadAnOutageCanChangeItsSubjectsAndBeDeleted(t *testing.T) {
	onOneServerAndThree(t, "", func(t *testing.T, site *outageSite) {
		site.set(refusesAll)
		site.send("S.x", "1", "2")
		site.set(noFault)
		site.app.awaitPayloads("S", "1", "2")
		site.app.must("STREAM.UPDATE.S", `{"name":"S","subjects":["T.>"]}`, nil)
		site.set(refusesAll)
		site.send("T.x", "3", "4")
		site.send("S.x", "for no stream")
		site.set(noFault)
		site.app.awaitPayloads("S", "1", "2", "3", "4")
		site.app.must("STREAM.DELETE.S", "", nil)
		site.send("T.x", "for no stream")
		site.expectNothingWaits(0)
	})
}

func TestAStreamWithoutAcknowledgementsKeepsTheOrderOfRequests(t *testing.T) {
	onOneServerAndThree(t, `,"no_ack":true`, func(t *testing.T, site *outageSite) {
		site.set(refusesAll)
		site.send("S.x", "1", "2")
		check(t, site.app.nc.PublishRequest("S.x", "unread", []byte("3")))
		site.send("S.x", "4")
		site.set(noFault)
		site.app.awaitPayloads("S", "1", "2", "3", "4")
	})
}

func TestAShutdownWaitsBrieflyForAStoreThatHasJustFailed(t *testing.T) {
	for name, returns := range map[string]bool{"it returns": true, "it stays down": false} {
		t.Run(name, func(t *testing.T) {
			onOneServerAndThree(t, "", func(t *testing.T, site *outageSite) {
				s := site.Servers[0]
				if len(site.Servers) > 1 {
					s = site.sharedOwner()
				}
				site.app = connect(t, s, "app")
				site.set(refusesAll)
				site.send("S.x", "1", "2", "3")
				if returns {
					time.AfterFunc(2*time.Second, func() { site.set(noFault) })
				}
				promptly(t, 7*time.Second, "the shutdown", s.Stop)
				site.set(noFault)
				s.Start()
				var want []string
				if returns || len(site.Servers) > 1 { // another server keeps them
					want = []string{"1", "2", "3"}
				}
				connect(t, s, "app").awaitPayloads("S", want...)
			})
		})
	}
}
