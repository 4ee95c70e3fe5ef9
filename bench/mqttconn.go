package main

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"
)

// First bytes of the MQTT 3.1.1 packets that the bench uses.
const (
	mqttConnect     = 0x10
	mqttConnAck     = 0x20
	mqttPublish     = 0x30
	mqttPubAck      = 0x40
	mqttSubscribe   = 0x82
	mqttSubAck      = 0x90
	mqttUnsubscribe = 0xa2
	mqttUnsubAck    = 0xb0
	mqttPingReq     = 0xc0
	mqttPingResp    = 0xd0

	mqttRetain = 0x01 // flag of PUBLISH
)

// mqttTimeout bounds the wait for a response.
const mqttTimeout = 30 * time.Second

// mqttClients numbers the client identifiers, so that no connection takes over the session of an earlier one.
var mqttClients atomic.Int64

// An mqttConn is a minimal MQTT 3.1.1 client without a keep-alive.
type mqttConn struct {
	conn net.Conn
	in   *bufio.Reader
	body []byte // reused by next
}

// dialMQTT connects and waits for the CONNACK. buffer is the size of the read buffer.
func dialMQTT(addr address, name string, buffer int) (*mqttConn, error) {
	login := mqttLogin{clientID: fmt.Sprintf("%s-%d", name, mqttClients.Add(1)), user: streamUser}
	return connectMQTT(addr, login, buffer)
}

// An mqttLogin is the content of a CONNECT.
type mqttLogin struct {
	clientID, user string
	resumes        bool // its session is stored
}

func connectMQTT(addr address, login mqttLogin, buffer int) (*mqttConn, error) {
	conn, err := net.DialTCP("tcp", nil, net.TCPAddrFromAddrPort(addr.mqtt))
	if err != nil {
		return nil, err
	}
	c := &mqttConn{conn: conn, in: bufio.NewReaderSize(conn, buffer)}
	const cleanSession, credentials = 0x02, 0xc0
	flags, payload := byte(cleanSession), appendMQTTString(nil, login.clientID)
	if login.resumes {
		flags = 0
	}
	if !addr.open {
		flags |= credentials
		payload = appendMQTTString(appendMQTTString(payload, login.user), benchPassword)
	}
	body := append(append(appendMQTTString(nil, "MQTT"), 4, flags, 0, 0), payload...)
	// Closing resets the connection, so that no port stays in TIME_WAIT.
	if err = conn.SetLinger(0); err == nil {
		body, err = c.request(appendMQTTPacket(nil, mqttConnect, body), mqttConnAck)
	}
	if err == nil && (len(body) != 2 || body[1] != 0) {
		err = fmt.Errorf("%w: CONNACK % x", errRefused, body)
	}
	if err != nil {
		c.close()
		return nil, fmt.Errorf("MQTT client %s: %w", login.clientID, err)
	}
	return c, nil
}

// send writes packets and sets the deadline for their responses.
func (c *mqttConn) send(packets []byte) error {
	if err := c.conn.SetDeadline(time.Now().Add(mqttTimeout)); err != nil {
		return err
	}
	_, err := c.conn.Write(packets)
	return err
}

// next reads a packet. The body is valid until the next call.
func (c *mqttConn) next() (first byte, body []byte, err error) {
	if first, err = c.in.ReadByte(); err != nil {
		return 0, nil, err
	}
	size, err := binary.ReadUvarint(c.in)
	if err != nil {
		return 0, nil, err
	}
	if size > 1<<20 {
		return 0, nil, fmt.Errorf("packet %#x has %d bytes, more than any that the bench sends", first, size)
	}
	if uint64(cap(c.body)) < size {
		c.body = make([]byte, size)
	}
	_, err = io.ReadFull(c.in, c.body[:size])
	return first, c.body[:size], err
}

// expect reads a packet, which must start with the given byte.
func (c *mqttConn) expect(want byte) ([]byte, error) {
	first, body, err := c.next()
	switch {
	case err != nil:
		return nil, fmt.Errorf("waiting for packet %#x: %w", want, err)
	case first != want:
		return nil, fmt.Errorf("got packet %#x %.40q, want %#x", first, body, want)
	}
	return body, nil
}

func (c *mqttConn) request(packet []byte, response byte) ([]byte, error) {
	if err := c.send(packet); err != nil {
		return nil, err
	}
	return c.expect(response)
}

// subscribe fails unless the server grants the QoS.
func (c *mqttConn) subscribe(filter string, qos byte) error {
	body := append(appendMQTTString([]byte{0, 1}, filter), qos)
	body, err := c.request(appendMQTTPacket(nil, mqttSubscribe, body), mqttSubAck)
	if err == nil && (len(body) != 3 || body[2] != qos) {
		err = fmt.Errorf("%w: SUBACK % x for %s", errRefused, body, filter)
	}
	return err
}

func (c *mqttConn) unsubscribe(filter string) error {
	_, err := c.request(appendMQTTPacket(nil, mqttUnsubscribe, appendMQTTString([]byte{0, 1}, filter)), mqttUnsubAck)
	return err
}

// expectAll reads n packets that start with the given byte.
func (c *mqttConn) expectAll(want byte, n int) error {
	for range n {
		if _, err := c.expect(want); err != nil {
			return err
		}
	}
	return nil
}

func (c *mqttConn) close() {
	_ = c.conn.Close() // nothing is left to send
}

func appendMQTTString(b []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(len(s))), s...)
}

func appendMQTTPacket(b []byte, first byte, body []byte) []byte {
	return append(binary.AppendUvarint(append(b, first), uint64(len(body))), body...)
}

// appendMQTTPublish appends a PUBLISH with a payload of 128 bytes. The packet identifier is left out at QoS 0.
func appendMQTTPublish(b []byte, topic string, qos, flags byte, id int) []byte {
	body := appendMQTTString(nil, topic)
	if qos > 0 {
		body = binary.BigEndian.AppendUint16(body, uint16(id))
	}
	return appendMQTTPacket(b, mqttPublish|qos<<1|flags, append(body, make([]byte, 128)...))
}
