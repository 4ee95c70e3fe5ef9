//go:build integration

package mqtt

import (
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// group reads the members of a shared subscription, which acknowledge nothing.
type group struct {
	t        *testing.T
	received chan Packet
	sent     int
}

func newGroup(t *testing.T) *group { return &group{t: t, received: make(chan Packet, 1000)} }

// watch takes over reading from a member. It has no deadline, since the other members may get all messages.
func (g *group) watch(member *Client) {
	must(g.t, member.Conn.SetReadDeadline(time.Time{}))
	go func() {
		for {
			p, err := readPacket(member.reader, member.Level)
			if err != nil {
				return
			}
			g.received <- p
		}
	}()
}

func (g *group) next() Packet {
	g.t.Helper()
	select {
	case p := <-g.received:
		return p
	case <-time.After(server.Patience):
		g.t.Fatal("no member has received a packet")
		return Packet{}
	}
}

// getsEachOnce publishes 21 messages with QoS 0, 1 and 2, and counts the deliveries of the latter two by their QoS.
func (g *group) getsEachOnce(pub *Client, topic string) (byQoS [3]int) {
	g.t.Helper()
	for i := range 21 {
		g.sent++
		pub.Publish(at(byte(i%3), topic, fmt.Sprint(g.sent)))
		p := g.next()
		if equal(g.t, "payload", p.Payload, fmt.Sprint(g.sent)); i%3 > 0 {
			byQoS[p.QoS]++
		}
	}
	return byQoS
}

func TestSharedSubscriptionWithMixedQoSGetsOneCopy(t *testing.T) {
	vnet.Test(t, testSharedSubscriptionWithMixedQoSGetsOneCopy)
}

func testSharedSubscriptionWithMixedQoSGetsOneCopy(t *testing.T) {
	b := start(t, "", "")
	g, pub := newGroup(t), b.open(t, 4)
	low := Open(t, b.addr, 5, persistent("low"))
	low.Subscribe("$share/g/jobs/#", 0)
	low.Disconnect()
	g.watch(Open(t, b.addr, 5, persistent("low")))
	equal(t, "deliveries without a consumer", g.getsEachOnce(pub, "jobs"), [3]int{14, 0, 0})
	equal(t, "consumers", len(b.streams(t).consumers("$MQTT_msgs")), 0)

	high := device(t, b.addr, 5, false)
	high.Subscribe("$share/g/jobs/#", 0)
	high.Subscribe("$share/g/jobs/#", 1)
	high.Disconnect()
	b.streams(t).awaitAway()
	equal(t, "deliveries while the member with QoS 1 is away", g.getsEachOnce(pub, "jobs/a"), [3]int{14, 0, 0})
	b.streams(t).awaitMessages("$MQTT_msgs", 0)

	high = device(t, b.addr, 5, true)
	g.watch(high)
	equal(t, "deliveries to both", g.getsEachOnce(pub, "jobs"), [3]int{7, 7, 0})

	high.Send(Packet{Type: UNSUBSCRIBE, ID: 1, Filters: []Filter{{Topic: "$share/g/jobs/#"}}})
	equal(t, "packet type", g.next().Type, UNSUBACK)
	equal(t, "deliveries after the consumer is gone", g.getsEachOnce(pub, "jobs"), [3]int{14, 0, 0})
}

// The consumers of a group have the same name in all domains, whose streams number their messages independently.
func TestSharedMessageOfAnotherDomainIsNotTakenForALocalOne(t *testing.T) {
	vnet.Test(t, testSharedMessageOfAnotherDomainIsNotTakenForALocalOne)
}

func testSharedMessageOfAnotherDomainIsNotTakenForALocalOne(t *testing.T) {
	t.Run("if an open delivery has the same sequence", func(t *testing.T) {
		hub := startHub(t, "")
		leaf := hub.addLeaf("LEAF", "", "")
		hubPublisher, leafPublisher := hub.open(4), leaf.open(4)
		onHub, onLeaf := device(t, hub.addr, 5, false), device(t, leaf.addr, 5, false)
		onHub.Subscribe("$share/g/jobs", 1)
		onLeaf.Subscribe("$share/g/jobs", 1)
		awaitInterest(t, hub.site, leaf)

		link := hub.cluster.Link(hub.Server, leaf.Server)
		link.Stall() // each stream stores its own publisher's message first
		hubPublisher.Publish(at(1, "jobs", "from the hub"))
		leafPublisher.Publish(at(1, "jobs", "from the leaf"))
		onHub.Receive("jobs", "from the hub")
		onLeaf.Receive("jobs", "from the leaf")
		link.Heal()

		onHub.Disconnect()
		onLeaf.Receive("jobs", "from the hub")
	})
	t.Run("if a resumed session has it open with QoS 2", func(t *testing.T) {
		hub := startHub(t, "")
		publisher, away := hub.open(4), device(t, hub.addr, 5, false)
		away.Subscribe("$share/g/jobs", 2)
		away.Disconnect()
		eventually(t, "the hub has withdrawn its offer", func() bool { return !hub.offers("jobs") })
		publisher.Publish(at(2, "jobs", "waiting"))

		leaf := hub.addLeaf("LEAF", "", "") // its stream has not reached the message's sequence
		member := device(t, leaf.addr, 5, false)
		member.Subscribe("$share/g/jobs", 2)
		first := member.Receive("jobs", "waiting")
		member.Disconnect()
		hub.cluster.Link(hub.Server, leaf.Server).Cut()

		member = device(t, leaf.addr, 5, true)
		again := member.Receive("jobs", "waiting")
		equal(t, "identifier and DUP", []any{again.ID, again.Dup}, []any{first.ID, true})
		member.Acknowledge(again)
		member.Ping()
	})
}
