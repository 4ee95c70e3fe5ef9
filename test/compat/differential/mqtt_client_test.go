package differential

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"time"
)

// Types of MQTT 3.1.1 packets.
const (
	mqttConnect = iota + 1
	mqttConnAck
	mqttPublish
	mqttPubAck
	mqttPubRec
	mqttPubRel
	mqttPubComp
	mqttSubscribe
	mqttSubAck
	mqttUnsubscribe
	mqttUnsubAck
	mqttPingReq
	mqttPingResp
	mqttDisconnect
)

const mqttTimeout = 30 * time.Second

type mqttMessage struct {
	topic, payload string
	qos            byte
	retain         bool
}

// An mqttClient is a synchronous MQTT 3.1.1 client. It acknowledges and records deliveries whenever it reads.
type mqttClient struct {
	t          *testing.T
	name       string // for failures
	conn       *net.TCPConn
	in         *bufio.Reader
	lastID     uint16
	received   []string
	seen       map[string]bool // bodies of deliveries, to recognize retransmissions
	unreleased map[string]bool // packet identifiers that wait for PUBREL
}

func mqttString(s string) []byte {
	return append(binary.BigEndian.AppendUint16(nil, uint16(len(s))), s...)
}

// dialMQTT connects, and returns the body of the CONNACK. will may be nil.
func dialMQTT(t *testing.T, name, addr, id string, clean bool, will *mqttMessage) (*mqttClient, []byte) {
	t.Helper()
	flags, payload := byte(0), mqttString(id)
	if clean {
		flags |= 0x02
	}
	if will != nil {
		flags |= 0x04 | will.qos<<3
		payload = slices.Concat(payload, mqttString(will.topic), mqttString(will.payload))
	}
	for attempt := 0; ; attempt++ {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		c := &mqttClient{
			t: t, name: id + " on " + name, conn: conn.(*net.TCPConn), in: bufio.NewReader(conn),
			seen: map[string]bool{}, unreleased: map[string]bool{},
		}
		c.send(mqttConnect<<4, mqttString("MQTT"), []byte{4, flags, 0, 0}, payload)
		// A reconnect can overtake the end of the last connection. It then counts as a takeover, and a second
		// takeover within a second is refused.
		if _, err := c.in.Peek(1); err == nil || attempt == 3 {
			return c, c.await(mqttConnAck)
		}
	}
}

func (c *mqttClient) check(doing string, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("%s: %s: %v; received %q", c.name, doing, err, c.received)
	}
}

// send writes a packet, and begins the wait for its response.
func (c *mqttClient) send(first byte, parts ...[]byte) {
	c.check("setting a deadline", c.conn.SetDeadline(time.Now().Add(mqttTimeout)))
	c.write(first, parts...)
}

// write keeps the deadline, so that acknowledging retransmissions cannot prolong a wait for ever.
func (c *mqttClient) write(first byte, parts ...[]byte) {
	body := slices.Concat(parts...)
	_, err := c.conn.Write(append(binary.AppendUvarint([]byte{first}, uint64(len(body))), body...))
	c.check("writing", err)
}

// read reads one packet, and responds if it belongs to a delivery.
func (c *mqttClient) read(waitingFor string) (kind byte, body []byte) {
	first, err := c.in.ReadByte()
	c.check("waiting for "+waitingFor, err)
	size, err := binary.ReadUvarint(c.in)
	c.check("reading a length", err)
	body = make([]byte, size)
	_, err = io.ReadFull(c.in, body)
	c.check("reading a body", err)
	switch first >> 4 {
	case mqttPublish:
		c.accept(first, body)
	case mqttPubRel:
		delete(c.unreleased, string(body))
		c.write(mqttPubComp<<4, body)
	}
	return first >> 4, body
}

func (c *mqttClient) accept(first byte, body []byte) {
	qos, end := first>>1&3, 2+int(binary.BigEndian.Uint16(body))
	topic, payload := body[2:end], body[end:]
	switch qos {
	case 1:
		c.write(mqttPubAck<<4, payload[:2])
	case 2:
		c.unreleased[string(payload[:2])] = true
		c.write(mqttPubRec<<4, payload[:2])
	}
	if qos > 0 {
		payload = payload[2:]
	}
	if dup := first&0x08 != 0; !dup || !c.seen[string(body)] {
		c.received = append(c.received, fmt.Sprintf("%s %q QoS %d retain %d", topic, payload, qos, first&1))
	}
	c.seen[string(body)] = true
}

// await returns the body of the next packet that is not part of a delivery, which must be of the given type.
func (c *mqttClient) await(want byte) []byte {
	for {
		switch kind, body := c.read(fmt.Sprint("packet type ", want)); kind {
		case want:
			return body
		case mqttPublish, mqttPubRel:
		default:
			c.t.Fatalf("%s: got packet type %d (% x), want %d", c.name, kind, body, want)
		}
	}
}

func (c *mqttClient) nextID() []byte {
	c.lastID++
	return binary.BigEndian.AppendUint16(nil, c.lastID)
}

// publish completes the exchange of the message's QoS, and returns the bodies of the responses.
func (c *mqttClient) publish(m mqttMessage) (responses []byte) {
	first, id := mqttPublish<<4|m.qos<<1, []byte(nil)
	if m.retain {
		first |= 1
	}
	if m.qos > 0 {
		id = c.nextID()
	}
	c.send(first, mqttString(m.topic), id, []byte(m.payload))
	switch m.qos {
	case 1:
		return c.await(mqttPubAck)
	case 2:
		responses = c.await(mqttPubRec)
		c.send(mqttPubRel<<4|2, id)
		return append(responses, c.await(mqttPubComp)...)
	}
	return nil
}

func (c *mqttClient) subscribe(filters []string, qos []byte) []byte {
	body := c.nextID()
	for i, filter := range filters {
		body = slices.Concat(body, mqttString(filter), qos[i:i+1])
	}
	c.send(mqttSubscribe<<4|2, body)
	return c.await(mqttSubAck)
}

func (c *mqttClient) unsubscribe(filter string) []byte {
	c.send(mqttUnsubscribe<<4|2, c.nextID(), mqttString(filter))
	return c.await(mqttUnsubAck)
}

// deliveries waits for at least n complete deliveries and a PINGRESP, and returns all since the last call, sorted.
func (c *mqttClient) deliveries(n int) []string {
	c.check("setting a deadline", c.conn.SetDeadline(time.Now().Add(mqttTimeout)))
	for len(c.received) < n || len(c.unreleased) > 0 {
		c.read(fmt.Sprintf("%d deliveries and their PUBRELs", n))
	}
	c.send(mqttPingReq << 4)
	c.await(mqttPingResp)
	all := c.received
	c.received = nil
	slices.Sort(all)
	return all
}

// leave ends the connection, with DISCONNECT if orderly, and waits until the server has closed it.
func (c *mqttClient) leave(orderly bool) {
	if orderly {
		c.send(mqttDisconnect << 4)
	} else {
		c.check("closing", c.conn.CloseWrite())
	}
	rest, err := io.ReadAll(c.in)
	c.check("waiting for the end", err)
	if len(rest) > 0 {
		c.t.Fatalf("%s: unexpected bytes before the end: %q", c.name, rest)
	}
}
