package mqtt

import (
	"bufio"
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// Client is one connection. Its methods fail the test, and belong to the test's goroutine.
type Client struct {
	Conn   net.Conn
	Level  byte // 4 or 5
	tb     testing.TB
	reader *bufio.Reader
	lastID uint16
}

// Addr waits for a server's MQTT listener, and returns its address.
func Addr(s *server.Server) string {
	_, addr, _ := strings.Cut(s.WaitFor("Listening for MQTT clients on ").Text, "://")
	return strings.Replace(addr, "0.0.0.0", "127.0.0.1", 1)
}

// NewClient returns a client on a connection, which is closed with the test.
func NewClient(tb testing.TB, conn net.Conn, level byte) *Client {
	tb.Cleanup(func() { conn.Close() })
	return &Client{Conn: conn, Level: level, tb: tb, reader: bufio.NewReader(conn)}
}

// Dial returns a client that has sent nothing yet.
func Dial(tb testing.TB, addr string, level byte) *Client {
	tb.Helper()
	conn, err := vnet.Local().Dial("tcp", addr)
	if err != nil {
		tb.Fatal(err)
	}
	vnet.EndHandshakes()
	return NewClient(tb, conn, level)
}

// Open returns a client whose CONNECT was accepted.
func Open(tb testing.TB, addr string, level byte, connect Connect) *Client {
	tb.Helper()
	c := Dial(tb, addr, level)
	if ack := c.Connect(connect); ack.Code != 0 {
		tb.Fatalf("CONNECT was refused: %v", ack)
	}
	return c
}

// Connect sends CONNECT and returns the CONNACK.
func (c *Client) Connect(connect Connect) Packet {
	c.tb.Helper()
	c.Write(connect.Encode(c.Level))
	return c.Expect(CONNACK)
}

// Write sends bytes.
func (c *Client) Write(b []byte) {
	c.tb.Helper()
	if _, err := c.Conn.Write(b); err != nil {
		c.tb.Fatalf("writing: %v", err)
	}
}

// Send sends packets in one write.
func (c *Client) Send(packets ...Packet) {
	c.tb.Helper()
	var b []byte
	for _, p := range packets {
		b = append(b, p.Encode(c.Level)...)
	}
	c.Write(b)
}

// Read waits for the next packet, and does not fail the test.
func (c *Client) Read() (Packet, error) {
	_ = c.Conn.SetReadDeadline(time.Now().Add(server.Patience)) // the read fails too if this does
	return readPacket(c.reader, c.Level)
}

// Next returns the next packet.
func (c *Client) Next() Packet {
	c.tb.Helper()
	p, err := c.Read()
	if err != nil {
		c.tb.Fatalf("reading a packet: %v", err)
	}
	return p
}

// Expect returns the next packet, which must have the given type.
func (c *Client) Expect(packetType byte) Packet {
	c.tb.Helper()
	p := c.Next()
	if p.Type != packetType {
		c.tb.Fatalf("received %v, want a packet of type %d", p, packetType)
	}
	return p
}

// Receive returns the next packet, which must be a PUBLISH with the given topic and payload.
func (c *Client) Receive(topic, payload string) Packet {
	c.tb.Helper()
	p := c.Next()
	if p.Type != PUBLISH || p.Topic != topic || p.Payload != payload {
		c.tb.Fatalf("received %v, want %.80q on %.80q", p, payload, topic)
	}
	return p
}

// Acknowledge completes the exchange of a received PUBLISH. No other packet may arrive meanwhile.
func (c *Client) Acknowledge(p Packet) {
	c.tb.Helper()
	switch p.QoS {
	case 1:
		c.Send(Packet{Type: PUBACK, ID: p.ID})
	case 2:
		c.Send(Packet{Type: PUBREC, ID: p.ID})
		c.Expect(PUBREL)
		c.Send(Packet{Type: PUBCOMP, ID: p.ID})
	}
}

// NextID returns a packet identifier.
func (c *Client) NextID() uint16 {
	c.lastID = max(c.lastID+1, 1)
	return c.lastID
}

// Publish sends a PUBLISH and completes its exchange. No other packet may arrive meanwhile. It returns the reason code
// of PUBACK or PUBREC.
func (c *Client) Publish(p Packet) (code byte) {
	c.tb.Helper()
	if p.ID == 0 {
		p.ID = c.NextID()
	}
	switch c.Send(p); p.QoS {
	case 1:
		code = c.Expect(PUBACK).Code
	case 2:
		if code = c.Expect(PUBREC).Code; code < 0x80 {
			c.Send(Packet{Type: PUBREL, ID: p.ID})
			c.Expect(PUBCOMP)
		}
	}
	return code
}

// Subscribe subscribes to one filter, which must be granted at the given QoS.
func (c *Client) Subscribe(filter string, qos byte) {
	c.tb.Helper()
	if codes := c.SubscribeAll(Filter{Topic: filter, QoS: qos}); len(codes) != 1 || codes[0] != qos {
		c.tb.Fatalf("SUBACK for %.80q has the codes %x, want %d", filter, codes, qos)
	}
}

// SubscribeAll sends one SUBSCRIBE, and returns the codes of its SUBACK.
func (c *Client) SubscribeAll(filters ...Filter) []byte {
	c.tb.Helper()
	c.Send(Packet{Type: SUBSCRIBE, ID: c.NextID(), Filters: filters})
	return c.Expect(SUBACK).Codes
}

// Unsubscribe sends one UNSUBSCRIBE, and returns the codes of its UNSUBACK.
func (c *Client) Unsubscribe(filters ...string) []byte {
	c.tb.Helper()
	p := Packet{Type: UNSUBSCRIBE, ID: c.NextID()}
	for _, f := range filters {
		p.Filters = append(p.Filters, Filter{Topic: f})
	}
	c.Send(p)
	return c.Expect(UNSUBACK).Codes
}

// Ping waits until the server has read all earlier packets. No other packet may arrive before PINGRESP.
func (c *Client) Ping() {
	c.tb.Helper()
	c.Send(Packet{Type: PINGREQ})
	c.Expect(PINGRESP)
}

// Disconnect sends DISCONNECT and waits until the server closes the connection.
func (c *Client) Disconnect() {
	c.tb.Helper()
	c.Send(Packet{Type: DISCONNECT})
	c.ExpectClosed()
}

// ExpectClosed waits until the server closes the connection without another packet.
func (c *Client) ExpectClosed() {
	c.tb.Helper()
	if p, err := c.Read(); len(p.Raw) > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		c.tb.Fatalf("received %v (%v), want the end of the connection", p, err)
	}
}

// ExpectDisconnect is ExpectClosed, after a DISCONNECT with the given reason code at level 5.
func (c *Client) ExpectDisconnect(code byte) {
	c.tb.Helper()
	if c.Level == 5 {
		if p := c.Expect(DISCONNECT); p.Code != code {
			c.tb.Fatalf("received %v, want the reason code %#x", p, code)
		}
	}
	c.ExpectClosed()
}
