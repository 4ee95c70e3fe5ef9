package main

import (
	"fmt"
	"time"
)

// A burstPath is a way from publishers, on the first server, to a reader on the last one.
type burstPath struct {
	name          string
	subject       string
	tls, ws, mqtt bool   // of both ends
	reader        string // its user; benchUser when empty
	changed       place  // where Trellis has a transform; nil for none
	topology      topology
}

func burstPaths() []burstPath {
	const subject = "bench.burst"
	return []burstPath{
		{name: "plain", subject: subject},
		{name: "TLS", subject: subject, tls: true},
		{name: "WebSocket", subject: subject, ws: true},
		{name: "MQTT", subject: "bench/burst", mqtt: true},
		{name: "import", subject: "bench.offered.burst", reader: importerUser},
		{name: "transform", subject: transformed, changed: byModule("wasm/testdata/stamp.wasm", "version: 1")},
		{name: "route", subject: subject, topology: cluster(2)},
		{name: "leaf", subject: subject, topology: leafPair("s2_auto")},
	}
}

// A burstConn is a connection of any protocol, as a stream of bytes.
type burstConn interface {
	read([]byte) (int, error)
	write([]byte) error
	shutdown() // ends pending reads and writes
	close()
}

type mqttBytes struct{ *mqttConn }

func (c mqttBytes) read(b []byte) (int, error) { return c.in.Read(b) }
func (c mqttBytes) write(b []byte) error       { return c.send(b) }
func (c mqttBytes) shutdown()                  { c.close() }

func (p burstPath) dial(addr address) (burstConn, error) {
	if p.mqtt {
		c, err := dialMQTT(addr, "burst", 16)
		return mqttBytes{c}, err
	}
	return dialRaw(addr)
}

// subscribe takes a result of dial.
func (p burstPath) subscribe(c burstConn) error {
	if !p.mqtt {
		return c.(rawConn).confirm(fmt.Appendf(nil, "SUB %s 1\r\n", p.subject))
	}
	client := c.(mqttBytes)
	err := client.subscribe(p.subject, 0)
	if err != nil {
		return err
	}
	return client.conn.SetDeadline(time.Time{})
}

// confirm sends frames on a result of dial, and waits until the server has taken them.
func (p burstPath) confirm(c burstConn, frames []byte) error {
	if !p.mqtt {
		return c.(rawConn).confirm(frames)
	}
	_, err := c.(mqttBytes).request(appendMQTTPacket(frames, mqttPingReq, nil), mqttPingResp)
	return err
}

func (p burstPath) encode(payload []byte) []byte {
	if p.mqtt {
		return appendMQTTPacket(nil, mqttPublish, append(appendMQTTString(nil, p.subject), payload...))
	}
	return appendPub(nil, p.subject, "", payload)
}
