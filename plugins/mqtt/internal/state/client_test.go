package state_test

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing/synctest"

	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/test/system/mqtt"
)

type (
	packet     = mqtt.Packet
	connect    = mqtt.Connect
	filter     = mqtt.Filter
	properties = mqtt.Properties
)

// client is a connection whose packets are read as they arrive, so that a test can tell what has come by now.
type client struct {
	*mqtt.Client
	site     *site
	received list[packet] // the end of the connection has the type 0
	present  bool         // the flag of CONNACK
}

// dial sends CONNECT.
func (n *node) dial(level byte, request connect) *client {
	s := n.site
	conn := must(s.broker.Sessions().ServePipe(&n.protocol, session.Origin{}))
	c := &client{Client: mqtt.NewClient(s.t, conn, level), site: s}
	s.clients = append(s.clients, c)
	go c.read()
	request.User = cmp.Or(request.User, "ann")
	c.Write(request.Encode(level))
	return c
}

func (c *client) read() {
	for {
		p, err := c.Read()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			continue
		}
		if err != nil {
			c.received.add(packet{})
			return
		}
		c.received.add(p)
	}
}

// open returns a client that was accepted. The packets after CONNACK are still to be taken.
func (n *node) open(level byte, request connect) *client {
	n.site.t.Helper()
	c := n.dial(level, request)
	c.present = c.first(mqtt.CONNACK).Present
	return c
}

// first takes the first packet, which must have a type and no error code.
func (c *client) first(packetType byte) packet {
	c.site.t.Helper()
	packets := c.received.take()
	if len(packets) == 0 || packets[0].Type != packetType || packets[0].Code != 0 {
		c.site.t.Fatalf("got %q, want %s\nlog: %q", describeAll(packets), typeNames[packetType], c.site.log.take())
	}
	for _, p := range packets[1:] {
		c.received.add(p)
	}
	return packets[0]
}

// lasting returns a CONNECT that resumes a session, which then lasts for some seconds. At level 4 it lasts for ever.
func lasting(id string, seconds uint32) connect {
	return connect{ID: id, Resume: true, Props: properties{SessionExpiryInterval: &seconds}}
}

func persistent(id string) connect { return lasting(id, state.NeverExpires) }

func as(user string, request connect) connect {
	request.User = user
	return request
}

// visitor returns a client of MQTT 5 whose session ends with its connection.
func (n *node) visitor() *client {
	n.site.t.Helper()
	return n.open(5, connect{ID: fmt.Sprint("visitor", len(n.site.clients))})
}

var typeNames = map[byte]string{
	0: "closed", mqtt.CONNACK: "CONNACK", mqtt.PUBACK: "PUBACK", mqtt.PUBREC: "PUBREC", mqtt.PUBREL: "PUBREL",
	mqtt.PUBCOMP: "PUBCOMP", mqtt.SUBACK: "SUBACK", mqtt.UNSUBACK: "UNSUBACK", mqtt.DISCONNECT: "DISCONNECT",
}

// describe returns a text such as "topic=payload q1 dup retain", "PUBREC 7" or "DISCONNECT 0x8e".
func describe(p packet) string {
	words := []string{typeNames[p.Type]}
	addIf := func(condition bool, word string) {
		if condition {
			words = append(words, word)
		}
	}
	if p.Type == mqtt.PUBLISH {
		words = []string{fmt.Sprintf("%s=%.40s q%d", p.Topic, p.Payload, p.QoS)}
	}
	addIf(p.Type >= mqtt.PUBACK && p.Type <= mqtt.PUBCOMP, fmt.Sprint(p.ID))
	addIf(p.Code != 0, fmt.Sprintf("%#x", p.Code))
	addIf(p.Dup, "dup")
	addIf(p.Retain, "retain")
	addIf(subscriptionIDs(p) != nil, fmt.Sprint("ids", subscriptionIDs(p)))
	return strings.Join(words, " ")
}

// subscriptionIDs returns those below 128 in a PUBLISH without other properties. Paho keeps only the last one.
func subscriptionIDs(p packet) (ids []int) {
	const subscriptionIdentifier = 0x0B
	if p.Props.SubscriptionIdentifier == nil {
		return nil
	}
	rest := p.Raw[:len(p.Raw)-len(p.Payload)]
	for ; rest[len(rest)-2] == subscriptionIdentifier; rest = rest[:len(rest)-2] {
		ids = append(ids, int(rest[len(rest)-1]))
		if int(rest[len(rest)-3]) == 2*len(ids) { // the length of the properties
			break
		}
	}
	slices.Sort(ids)
	return ids
}

func describeAll(packets []packet) (texts []string) {
	for _, p := range packets {
		texts = append(texts, describe(p))
	}
	return texts
}

// expect checks the packets since the last call.
func (c *client) expect(want ...string) []packet {
	c.site.t.Helper()
	packets := c.received.take()
	if got := describeAll(packets); !slices.Equal(got, want) {
		c.site.t.Fatalf("got %q, want %q\nlog: %q", got, want, c.site.log.take())
	}
	return packets
}

// expectEnd checks that the server has closed the connection, with a reason code at level 5.
func (c *client) expectEnd(code byte) {
	c.site.t.Helper()
	if c.Level == 5 {
		c.expect(fmt.Sprintf("DISCONNECT %#x", code), "closed")
	} else {
		c.expect("closed")
	}
}

// send returns when the server has done all that it can do without the passing of time.
func (c *client) send(packets ...packet) {
	c.site.t.Helper()
	c.Send(packets...)
	synctest.Wait()
}

func ack(packetType byte, id uint16) packet { return packet{Type: packetType, ID: id} }

func message(topic, payload string, qos byte) packet {
	return packet{Topic: topic, Payload: payload, QoS: qos, ID: 1}
}

func retain(p packet) packet {
	p.Retain = true
	return p
}

func withID(id uint16, p packet) packet {
	p.ID = id
	return p
}

// drain completes all exchanges, and returns the messages that have come.
func (c *client) drain() (received []packet) {
	c.site.t.Helper()
	responses := map[byte]byte{mqtt.PUBREC: mqtt.PUBREL, mqtt.PUBREL: mqtt.PUBCOMP}
	for packets := c.received.take(); len(packets) > 0; packets = c.received.take() {
		var out []packet
		for _, p := range packets {
			switch {
			case p.Type == mqtt.PUBLISH:
				received = append(received, p)
				if p.QoS > 0 {
					out = append(out, ack(mqtt.PUBACK+p.QoS-1, p.ID))
				}
			case p.Type == 0, p.Code != 0:
				c.site.t.Fatalf("got %q\nlog: %q", describeAll(packets), c.site.log.take())
			case responses[p.Type] != 0:
				out = append(out, ack(responses[p.Type], p.ID))
			}
		}
		if out != nil {
			c.Send(out...)
		}
	}
	return received
}

// receive checks the messages that drain returns.
func (c *client) receive(want ...string) []packet {
	c.site.t.Helper()
	packets := c.drain()
	if got := describeAll(packets); !slices.Equal(got, want) {
		c.site.t.Fatalf("got %q, want %q\nlog: %q", got, want, c.site.log.take())
	}
	return packets
}

// publish sends messages and completes their exchanges. The client must receive none.
func (c *client) publish(packets ...packet) {
	c.site.t.Helper()
	for _, p := range packets {
		c.Send(p)
		c.receive()
	}
}

// publish is client.publish for a client that then leaves.
func (n *node) publish(packets ...packet) {
	n.site.t.Helper()
	c := n.visitor()
	c.publish(packets...)
	c.leave()
}

// request sends a SUBSCRIBE, and returns the codes of its SUBACK.
func (c *client) request(props properties, filters ...filter) []byte {
	c.site.t.Helper()
	c.Send(packet{Type: mqtt.SUBSCRIBE, ID: 1, Filters: filters, Props: props})
	return c.first(mqtt.SUBACK).Codes
}

func (c *client) subscribe(topic string, qos byte) *client {
	c.site.t.Helper()
	c.site.equal("SUBACK", c.request(properties{}, filter{Topic: topic, QoS: qos}), []byte{qos})
	return c
}

func (c *client) unsubscribe(topics ...string) {
	c.site.t.Helper()
	p := packet{Type: mqtt.UNSUBSCRIBE, ID: 1}
	for _, topic := range topics {
		p.Filters = append(p.Filters, filter{Topic: topic})
	}
	c.Send(p)
	c.first(mqtt.UNSUBACK)
}

// leave disconnects in good order.
func (c *client) leave() { c.send(packet{Type: mqtt.DISCONNECT}) }

// vanish closes the connection without a DISCONNECT.
func (c *client) vanish() {
	c.Conn.Close()
	synctest.Wait()
}
