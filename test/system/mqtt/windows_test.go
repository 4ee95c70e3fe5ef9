//go:build integration

package mqtt

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/vnet"
)

// publishNumbered sends numbered messages with QoS 1 without waiting for each.
func publishNumbered(c *Client, topic string, count, size int) {
	for i := range count {
		c.Send(Packet{Topic: topic, Payload: fmt.Sprint(i, " ", strings.Repeat("x", size)), QoS: 1, ID: c.NextID()})
	}
	for range count {
		c.Expect(PUBACK)
	}
}

func TestHungMembersDoNotStopTheirSharedSubscription(t *testing.T) {
	const window, jobs = 50, 1000
	for name, hungOn := range map[string][]int{"same server": {0}, "other server": {1}, "each server": {0, 1, 1, 2}} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, addrs := startCluster(t)
				for _, s := range c.Servers {
					s.Settings.Config = strings.Replace(s.Settings.Config, "mqtt {", "mqtt { max_ack_pending: 50\n", 1)
					s.Reload()
				}
				for _, server := range hungOn {
					Open(t, addrs[server], 5, Connect{}).Subscribe("$share/g/jobs", 1)
				}
				publishNumbered(Open(t, addrs[2], 4, Connect{}), "jobs", jobs, 0)
				healthy := Open(t, addrs[0], 5, Connect{Props: Properties{ReceiveMaximum: new(uint16(10))}})
				healthy.Subscribe("$share/g/jobs", 1)
				began, seen := time.Now(), make(map[string]bool)
				for range jobs - window*len(hungOn) {
					p := healthy.Expect(PUBLISH)
					equal(t, "repeated", seen[p.Payload], false)
					seen[p.Payload] = true
					healthy.Acknowledge(p)
				}
				if took := time.Since(began); took > 10*time.Second {
					t.Errorf("the healthy member has needed %v", took)
				}
			})
		})
	}
}

func TestBusyMembersOnSeveralServersDoNotPassJobsBackAndForth(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, addrs := startCluster(t)
		for _, addr := range addrs {
			Open(t, addr, 5, Connect{Props: Properties{ReceiveMaximum: new(uint16(1))}}).Subscribe("$share/g/jobs", 1)
		}
		publishNumbered(Open(t, addrs[0], 4, Connect{}), "jobs", 100, 0)
		js := streamsOf(t, c.Servers[0].Connect())
		deliveries := func() uint64 { return (<-js.Consumers("$MQTT_msgs")).Delivered.Consumer }
		time.Sleep(time.Second)
		before := deliveries()
		time.Sleep(2 * time.Minute)
		equal(t, "deliveries", deliveries(), before)
	})
}

func heapInUse() int64 {
	var stats runtime.MemStats
	vnet.EmptyPools()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestLargeBacklogReachesASlowClientInOrderAndInBoundedMemory(t *testing.T) {
	const count, size = 900, 100_000
	const transform = `transforms: [{ name: mark, driver: rule, on: deliver, subjects: t, emit: marked
		config: { rules: [{ when: "true", subject: '"marked"' }] } }]`
	for name, c := range map[string]struct{ filter, options, topic string }{
		"own filter": {"t", "", "t"}, "shared": {"$share/g/t", "", "t"}, "transformed": {"t", transform, "marked"},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				_, addr := startOne(t, `ack_wait: "2s"`, `write_deadline: "60s"`+"\n"+c.options)
				sub := device(t, addr, 4, false)
				sub.Subscribe(c.filter, 1)
				sub.Disconnect()
				publishNumbered(Open(t, addr, 4, Connect{}), "t", count, size)
				time.Sleep(10 * time.Second)
				before := heapInUse()
				sub = device(t, addr, 4, true)
				time.Sleep(30 * time.Second)
				if grown := heapInUse() - before; grown > count*size*2/3 {
					t.Errorf("the waiting messages take %d MiB", grown>>20)
				}
				for i := 0; i < count; {
					p := sub.Expect(PUBLISH)
					if p.Dup {
						continue
					}
					equal(t, "message", p.Payload[:strings.IndexByte(p.Payload, ' ')], fmt.Sprint(i))
					equal(t, "topic", p.Topic, c.topic)
					sub.Acknowledge(p)
					i++
				}
			})
		})
	}
}

func TestPurgedBacklogDoesNotHoldUpLaterMessages(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startOne(t, "", "")
		sub, pub := Open(t, addr, 5, Connect{}), Open(t, addr, 4, Connect{})
		sub.Subscribe("t", 1)
		publishNumbered(pub, "t", 300, 100_000)
		must(t, streamsOf(t, s.Connect()).PurgeStream("$MQTT_msgs"))
		pub.Publish(at(1, "t", "later"))
		for p := sub.Expect(PUBLISH); p.Payload != "later"; p = sub.Expect(PUBLISH) {
			sub.Acknowledge(p)
		}
	})
}

func TestLargeBacklogOutlastsTheRemovalOfAnOverlappingFilter(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const count = 300
		_, addr := startOne(t, "", "")
		sub := Open(t, addr, 5, Connect{Props: Properties{ReceiveMaximum: new(uint16(1))}})
		sub.Subscribe("+", 1)
		sub.Subscribe("t", 1)
		publishNumbered(Open(t, addr, 4, Connect{}), "t", count, 100_000)
		time.Sleep(time.Second)
		p := sub.Expect(PUBLISH)
		sub.Send(Packet{Type: UNSUBSCRIBE, ID: 1, Filters: []Filter{{Topic: "+"}}})
		for got := 1; got < count; {
			sub.Acknowledge(p)
			p = sub.Next()
			if p.Type == PUBLISH {
				equal(t, "message", p.Payload[:strings.IndexByte(p.Payload, ' ')], fmt.Sprint(got))
				got++
			}
		}
	})
}

func TestRepeatedPubrelPublishesOnceWhileTheMessageStreamIsFull(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, addrs := startCluster(t)
		stored, live := Open(t, addrs[0], 5, Connect{}), Open(t, addrs[0], 5, Connect{})
		stored.Subscribe("t", 2)
		live.Subscribe("t", 0)
		js := streamsOf(t, c.Servers[0].Connect())
		limit := func(bytes int64) {
			config := js.info("$MQTT_msgs").Config
			config.MaxBytes = bytes
			config.Discard = nats.DiscardNew
			_, err := js.UpdateStream(&config)
			must(t, err)
		}
		limit(1)
		pub := device(t, addrs[0], 4, false)
		pub.Send(Packet{Topic: "t", Payload: "once", QoS: 2, ID: 1, Retain: true})
		pub.Expect(PUBREC)
		for _, addr := range addrs {
			pub.Send(Packet{Type: PUBREL, ID: 1})
			pub.ExpectClosed()
			pub = device(t, addr, 4, true)
		}
		other := Open(t, addrs[0], 4, Connect{})
		other.Publish(retainedAt(0, "t", "newer"))
		stored.Receive("t", "newer")
		limit(-1)
		release(pub, 1)
		stored.Receive("t", "once")
		live.Receive("t", "once")
		live.Receive("t", "newer")
		live.Subscribe("t", 0)
		live.Receive("t", "newer")
	})
}

func TestClientMayReadALargeBacklogBeforeItAcknowledges(t *testing.T) {
	for _, filter := range []string{"t", "$share/g/t"} {
		t.Run(filter, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				const count = 300
				_, addr := startOne(t, "", "")
				sub := Open(t, addr, 5, Connect{})
				sub.Subscribe(filter, 1)
				publishNumbered(Open(t, addr, 4, Connect{}), "t", count, 100_000)
				for i := range count {
					number, _, _ := strings.Cut(sub.Expect(PUBLISH).Payload, " ")
					equal(t, "message", number, fmt.Sprint(i))
				}
			})
		})
	}
}

func TestMemberThatMakesProgressKeepsTheJobsOfItsServer(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const jobs = 100
		c, addrs := startCluster(t)
		slow := Open(t, addrs[0], 5, Connect{Props: Properties{ReceiveMaximum: new(uint16(1))}})
		slow.Subscribe("$share/g/jobs", 1)
		publishNumbered(Open(t, addrs[2], 4, Connect{}), "jobs", jobs, 0)
		Open(t, addrs[1], 5, Connect{}).Subscribe("$share/g/jobs", 1)
		for i := range jobs {
			p := slow.Receive("jobs", fmt.Sprint(i, " "))
			time.Sleep(100 * time.Millisecond)
			slow.Acknowledge(p)
		}
		equal(t, "deliveries", (<-streamsOf(t, c.Servers[0].Connect()).Consumers("$MQTT_msgs")).Delivered.Consumer, jobs)
	})
}

func TestMessagesThatAClientHasReadLeaveTheMemoryAndAreStillRepeated(t *testing.T) {
	const count, size = 900, 100_000
	bothLevels(t, func(t *testing.T, level byte) {
		vnet.Test(t, func(t *testing.T) {
			_, addr := startOne(t, `ack_wait: "60s"`, "")
			sub := device(t, addr, level, false)
			sub.Subscribe("t", 1)
			sub.Disconnect()
			publishNumbered(Open(t, addr, 4, Connect{}), "t", count, size)
			time.Sleep(10 * time.Second)
			before := heapInUse()
			sub = device(t, addr, level, true)
			var ids []uint16
			for range count {
				ids = append(ids, sub.Expect(PUBLISH).ID)
			}
			time.Sleep(10 * time.Second)
			if grown := heapInUse() - before; grown > count*size*2/3 {
				t.Errorf("the unacknowledged messages take %d MiB", grown>>20)
			}
			if level == 5 {
				sub.Disconnect()
				sub = device(t, addr, level, true)
			} else {
				time.Sleep(45 * time.Second)
			}
			for i := range count {
				p := sub.Expect(PUBLISH)
				equal(t, "message", p.Payload, fmt.Sprint(i, " ", strings.Repeat("x", size)))
				equal(t, "identifier and DUP", []any{p.ID, p.Dup}, []any{ids[i], true})
				sub.Acknowledge(p)
			}
		})
	})
}

func TestRetainedMessagesBeyondMaxPendingReachASlowClientBeforeLiveOnes(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const count = 200
		_, addr := startOne(t, "", "max_pending: 2MB")
		pub, sub, payload := Open(t, addr, 4, Connect{}), Open(t, addr, 4, Connect{}), strings.Repeat("x", 100_000)
		for i := range count {
			pub.Publish(retainedAt(1, fmt.Sprint("t/", i), payload))
		}
		sub.Subscribe("t/+", 0)
		pub.Publish(at(0, "t/0", "live"))
		for i := range count {
			time.Sleep(10 * time.Millisecond)
			sub.Receive(fmt.Sprint("t/", i), payload)
		}
		sub.Receive("t/0", "live")
	})
}

func TestRepeatedPubrelPublishesOnceWhileTheStreamOfAnExporterIsFull(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startOne(t, "", `accounts {
			A { jetstream: enabled, users: [{ user: a, password: pw }]
				imports: [{ service: { account: B, subject: "in.t" }, to: t }] }
			B { jetstream: enabled, users: [{ user: b, password: pw }], exports: [{ service: "in.t" }] }
		}`)
		subscriber := func(user, topic string, qos byte) *Client {
			c := Open(t, addr, 5, Connect{User: user, Password: "pw"})
			c.Subscribe(topic, qos)
			return c
		}
		own, exporter := []*Client{subscriber("a", "t", 0), subscriber("a", "t", 1)}, subscriber("b", "in/t", 0)
		stored := subscriber("b", "in/t", 1)
		js := streamsOf(t, s.Connect(nats.UserInfo("b", "pw")))
		limit := func(bytes int64) {
			config := js.info("$MQTT_msgs").Config
			config.MaxBytes = bytes
			config.Discard = nats.DiscardNew
			_, err := js.UpdateStream(&config)
			must(t, err)
		}
		limit(1)
		request := persistent("device")
		request.User = "a"
		request.Password = "pw"
		pub := Open(t, addr, 4, request)
		hold(pub, 1, "t", "once")
		for range 3 {
			pub.Send(Packet{Type: PUBREL, ID: 1})
			pub.ExpectClosed()
			pub = Open(t, addr, 4, request)
		}
		limit(-1)
		release(pub, 1)
		pub.Publish(at(1, "t", "next"))
		for topic, clients := range map[string][]*Client{"t": own, "in/t": {exporter, stored}} {
			for _, c := range clients {
				c.Receive(topic, "once")
				c.Receive(topic, "next")
			}
		}
	})
}
