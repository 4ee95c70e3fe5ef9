//go:build integration

package sessions

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/test/system/mqtt"
)

// client is an MQTT client that completes its exchanges by itself, and repeats them on its next connection.
type client struct {
	site    *site
	server  int
	level   byte
	request mqtt.Connect
	filters []mqtt.Filter
	pause   time.Duration // after each message
	hangs   bool          // it acknowledges no message

	mu         sync.Mutex
	conn       *mqtt.Client // nil while it is not connected
	subscribed bool
	got        map[string]int         // by topic and the first word of the payload
	unreleased map[uint16]bool        // QoS 2 messages that it has taken
	open       map[uint16]mqtt.Packet // the latest packet of each unfinished publish
	refused    []mqtt.Packet
	lastID     uint16
	losses     int // of connections
}

func persistent(id string) mqtt.Connect {
	return mqtt.Connect{ID: id, Resume: true, Props: mqtt.Properties{SessionExpiryInterval: new(uint32(100_000))}}
}

func filter(topic string, qos byte) []mqtt.Filter { return []mqtt.Filter{{Topic: topic, QoS: qos}} }

// dial returns a connection whose CONNECT was accepted.
func (s *site) dial(server int, level byte, request mqtt.Connect) (_ *mqtt.Client, present bool, _ error) {
	conn := s.dialMQTT(server, level)
	conn.Write(s.withLogin(server, request).Encode(level))
	ack, err := conn.Read()
	if err != nil || ack.Code != 0 {
		conn.Conn.Close()
		return nil, false, fmt.Errorf("CONNACK for %s: %v, %v", request.ID, ack, err)
	}
	return conn, ack.Present, nil
}

// connect connects the client unless it is connected, and reports whether it has done so.
func (c *client) connect() (isNew bool, _ error) {
	if c.current() != nil {
		return false, nil
	}
	conn, present, err := c.site.dial(c.server, c.level, c.request)
	if err != nil {
		return false, err
	}
	c.mu.Lock()
	if c.request.Resume && c.got != nil && !present {
		c.site.t.Errorf("%s has lost its session", c.request.ID)
	}
	if c.got == nil {
		c.got = make(map[string]int)
		c.unreleased = make(map[uint16]bool)
		c.open = make(map[uint16]mqtt.Packet)
	}
	c.conn = conn
	c.subscribed = c.subscribed && present || c.filters == nil
	var packets []mqtt.Packet
	if !c.subscribed {
		packets = append(packets, mqtt.Packet{Type: mqtt.SUBSCRIBE, ID: 65535, Filters: c.filters})
	}
	for _, id := range slices.Sorted(maps.Keys(c.open)) {
		packets = append(packets, c.open[id])
	}
	c.mu.Unlock()
	go c.read(conn)
	send(conn, packets...)
	return true, nil
}

// send leaves it to the reader to notice a broken connection.
func send(conn *mqtt.Client, packets ...mqtt.Packet) {
	for _, p := range packets {
		_, _ = conn.Conn.Write(p.Encode(conn.Level))
	}
}

func (c *client) current() *mqtt.Client {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conn
}

// abandon returns the connection, of which the client takes no more notice. It may be nil.
func (c *client) abandon() *mqtt.Client {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.conn
	c.conn = nil
	return old
}

func (c *client) read(conn *mqtt.Client) {
	for c.current() == conn {
		p, err := conn.Read()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			continue
		}
		send(conn, c.handle(conn, p, err)...)
		if p.Type == mqtt.PUBLISH {
			time.Sleep(c.pause)
		}
	}
}

// handle returns the responses to a packet.
func (c *client) handle(conn *mqtt.Client, p mqtt.Packet, err error) []mqtt.Packet {
	c.mu.Lock()
	defer c.mu.Unlock()
	response := mqtt.Packet{ID: p.ID}
	switch {
	case c.conn != conn:
	case err != nil, p.Type == mqtt.SUBACK && slices.Max(p.Codes) >= 0x80:
		conn.Conn.Close()
		c.conn = nil
		c.losses++
	case p.Type == mqtt.SUBACK:
		c.subscribed = true
	case p.Type == mqtt.PUBLISH:
		response.Type = c.take(p)
	case p.Type == mqtt.PUBREL:
		delete(c.unreleased, p.ID)
		response.Type = mqtt.PUBCOMP
	case p.Type == mqtt.PUBREC && p.Code < 0x80:
		response.Type = mqtt.PUBREL
		c.open[p.ID] = response
	case p.Type == mqtt.PUBREC, p.Type == mqtt.PUBACK && p.Code >= 0x80:
		c.refused = append(c.refused, c.open[p.ID])
		delete(c.open, p.ID)
	case p.Type == mqtt.PUBACK, p.Type == mqtt.PUBCOMP:
		delete(c.open, p.ID)
	}
	if response.Type == 0 {
		return nil
	}
	return []mqtt.Packet{response}
}

// take notes a message, and returns the type of its acknowledgement or 0.
func (c *client) take(p mqtt.Packet) byte {
	if p.QoS < 2 || !c.unreleased[p.ID] {
		c.got[nameOf(p.Topic, p.Payload)]++
	}
	switch {
	case c.hangs, p.QoS == 0:
		return 0
	case p.QoS == 1:
		return mqtt.PUBACK
	}
	c.unreleased[p.ID] = true
	return mqtt.PUBREC
}

func nameOf(topic, payload string) string {
	first, _, _ := strings.Cut(payload, " ")
	return topic + "=" + first
}

// publish begins the exchange of a message.
func (c *client) publish(p mqtt.Packet) {
	c.mu.Lock()
	c.lastID++
	p.ID = c.lastID
	c.open[p.ID] = p
	conn := c.conn
	c.mu.Unlock()
	if conn != nil {
		send(conn, p)
	}
}

// checkReady returns nil once the client is subscribed and all its messages are confirmed. It repeats refused ones.
func (c *client) checkReady() error {
	c.mu.Lock()
	refused, open, ready := c.refused, len(c.open), c.conn != nil && c.subscribed
	c.refused = nil
	c.mu.Unlock()
	for _, p := range refused {
		c.publish(p)
	}
	if !ready || open+len(refused) > 0 {
		return fmt.Errorf("%s: subscribed %t, %d messages open, %d refused", c.request.ID, ready, open, len(refused))
	}
	return nil
}

func (c *client) count(name string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.got[name]
}

func (c *client) lostConnections() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.losses
}

// readRetained returns the retained messages that a new subscriber gets.
func (s *site) readRetained(server int) (map[string]string, error) {
	conn, _, err := s.dial(server, 4, mqtt.Connect{})
	if err != nil {
		return nil, err
	}
	defer conn.Conn.Close()
	send(conn, mqtt.Packet{Type: mqtt.SUBSCRIBE, ID: 1, Filters: filter("state/#", 0)}, mqtt.Packet{Type: mqtt.PINGREQ})
	retained := make(map[string]string)
	for {
		switch p, err := conn.Read(); {
		case err != nil:
			return nil, fmt.Errorf("a new subscriber is disconnected: %w", err)
		case p.Type == mqtt.PINGRESP:
			return retained, nil
		case p.Retain:
			retained[p.Topic] = p.Payload
		}
	}
}
