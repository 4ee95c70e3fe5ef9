//go:build integration

package mqtt

import (
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// timeUntilClosed advances the clock until the server closes the connection, and returns how far.
func (b *broker) timeUntilClosed(t *testing.T, c *Client) (elapsed time.Duration) {
	t.Helper()
	closed := make(chan error, 1)
	go func() {
		_, err := c.Read()
		closed <- err
	}()
	eventually(t, "the connection is closed", func() bool {
		if len(closed) > 0 {
			return true
		}
		vnet.Elapse(b.clock, 250*time.Millisecond)
		elapsed += 250 * time.Millisecond
		return false
	})
	if <-closed == nil {
		t.Fatal("the server sent a packet")
	}
	return elapsed
}

func TestPackets(t *testing.T) { vnet.Test(t, testPackets) }

func testPackets(t *testing.T) {
	b := start(t, "", "max_payload: 4096")
	t.Run("spec 09 #49 malformed packets close the connection", func(t *testing.T) {
		c := Dial(t, b.addr, 4)
		c.Send(Packet{Type: PINGREQ})
		c.ExpectClosed()
		b.WaitFor("the first packet should be a CONNECT (16), got 192")
		const id = "\x00\x01"
		for text, bytes := range map[string][]byte{
			"received a second CONNECT packet":                Connect{}.Encode(4),
			"invalid fixed header flags 0 for packet type 60": Frame(0x60, id),
			"invalid fixed header flags 1 for packet type c0": Frame(0xc1, ""),
			"invalid remaining length 3 for packet type 40":   Frame(0x40, id+"x"),
			"invalid remaining length 1 for packet type e0":   Frame(0xe0, "x"),
			"malformed variable int":                          []byte("\x30\xff\xff\xff\xff\x01"),
			"received unknown packet type 2":                  Frame(0x20, id),
			"received unknown packet type 15":                 Frame(0xf0, ""),
			"error reading topic: unexpected EOF":             Frame(0x30, "\x00\x09a"),
			"- packet identifier cannot be 0":                 Frame(0x40, "\x00\x00"),
			"QoS=3 is invalid":                                Frame(0x36, Field("a")+id),
			"with QoS=1, packet identifier cannot be 0":       Frame(0x32, Field("a")+"\x00\x00"),
			"topic cannot be empty":                           Frame(0x30, Field("")),
			"invalid utf8 or null character in topic":         Frame(0x30, Field("\xff")),
			"wildcards not allowed in publish's topic":        Frame(0x30, Field("a/+")),
			"must contain at least 1 topic filter":            Frame(0x82, id),
			"topic filter cannot be empty":                    Frame(0xa2, id+Field("")),
			"subscribe QoS value must be 0, 1 or 2, got 4":    Frame(0x82, id+Field("a")+"\x04"),
		} {
			c := b.open(t, 4)
			c.Write(bytes)
			c.ExpectClosed()
			b.WaitFor(text)
		}
	})
	t.Run("MQTT 5 clients get the reason", func(t *testing.T) {
		for body, code := range map[string]byte{
			"\x04\x01\x00\x01\x00": 0x82, // a property twice
			"\x02\x0b\x01":         0x81, // a subscription identifier
			"\x02\x7f\x01":         0x81, // an unknown property
			"\x09\x01":             0x81, // more properties than the packet holds
			"\x04\x03\x00\x01\xff": 0x81, // a content type that is not UTF-8
			"\x04\x08\x00\x01#":    0x82, // a wildcard in the response topic
		} {
			c := b.open(t, 5)
			c.Write(Frame(0x30, Field("a")+body))
			c.ExpectDisconnect(code)
		}
	})
	t.Run("spec 09 #50 a GET is recognised", func(t *testing.T) {
		c := Dial(t, b.addr, 4)
		c.Write([]byte("GET /mqtt HTTP/1.1\r\n\r\n"))
		c.ExpectClosed()
		b.WaitFor("must connect to the Websocket port")
	})
	t.Run("spec 09 #51 packets may be split or joined", func(t *testing.T) {
		bothLevels(t, func(t *testing.T, level byte) {
			payload := strings.Repeat("x", 200)
			all := Connect{}.Encode(level)
			all = append(all, Packet{Type: SUBSCRIBE, ID: 1, Filters: []Filter{{Topic: "split"}}}.Encode(level)...)
			all = append(all, Packet{Topic: "split", Payload: payload}.Encode(level)...)
			for _, size := range []int{1, 7, len(all)} {
				c := Dial(t, b.addr, level)
				for rest := all; len(rest) > 0; rest = rest[min(size, len(rest)):] {
					c.Write(rest[:min(size, len(rest))])
				}
				c.Expect(CONNACK)
				c.Expect(SUBACK)
				c.Receive("split", payload)
				c.Disconnect()
			}
		})
	})
	t.Run("spec 09 #52 packet limits before and after CONNECT", func(t *testing.T) {
		c := Dial(t, b.addr, 4)
		c.Write(Connect{ID: strings.Repeat("x", 4096)}.Encode(4)[:3])
		c.ExpectClosed()
		c, long := b.open(t, 4), strings.Repeat("t", 65535)
		c.Subscribe(long, 0)
		c.Publish(Packet{Topic: long, Payload: "x"})
		c.Receive(long, "x")
		c = b.open(t, 5)
		c.Write([]byte("\x30\xff\xff\xff\x7f"))
		c.ExpectDisconnect(0x95)
	})
	t.Run("spec 09 #53 the payload limit counts the header", func(t *testing.T) {
		for qos, limit := range []int{4096 - 25, 4096 - 25, 4096 - 42 - len("big")} {
			c := b.open(t, 4)
			c.Publish(Packet{Topic: "big", Payload: strings.Repeat("x", limit), QoS: byte(qos)})
			c.Ping()
			c.Send(Packet{Topic: "big", Payload: strings.Repeat("x", limit+1), QoS: byte(qos), ID: 9})
			c.ExpectClosed()
		}
		b.WaitFor("maximum payload exceeded: 4097 vs 4096")
	})
	t.Run("spec 09 #54 silent connections are closed", func(t *testing.T) {
		if d := b.timeUntilClosed(t, Dial(t, b.addr, 4)); d < 10*time.Second {
			t.Errorf("closed after %v", d)
		}
		guarded := start(t, "authorization { token: t, timeout: 1.5 }\nconnect_timeout: 24h", "")
		c := Dial(t, guarded.addr, 4)
		c.Write(Connect{}.Encode(4)[:5])
		if d := guarded.timeUntilClosed(t, c); d < 1500*time.Millisecond || d > time.Hour {
			t.Errorf("closed after %v", d)
		}
	})
}

func TestInvalidOptions(t *testing.T) { vnet.Test(t, testInvalidOptions) }

func testInvalidOptions(t *testing.T) {
	refused := func(t *testing.T, config, text string) {
		t.Helper()
		s := virtual.Launch(t, virtual.NewClock(), server.Options{Config: config})
		if code := s.Wait(); code == 0 || !strings.Contains(s.Stderr(), text) {
			t.Errorf("exit code %d, want %q in:\n%s", code, text, s.Stderr())
		}
	}
	t.Run("spec 02 #82 mqtt needs JetStream or a named cluster", func(t *testing.T) {
		t.Run("spec 09 #46 a single server needs JetStream", func(t *testing.T) {
			refused(t, "mqtt { host: 127.0.0.1, port: -1 }",
				"mqtt requires JetStream to be enabled if running in standalone mode")
		})
		t.Run("spec 09 #47 a cluster needs server names", func(t *testing.T) {
			refused(t, "mqtt { host: 127.0.0.1, port: -1 }\ncluster { port: -1 }",
				"mqtt requires server name to be explicitly set")
		})
	})
	t.Run("spec 09 #48 values out of range", func(t *testing.T) {
		for option, text := range map[string]string{
			"max_ack_pending: 70000": "should in [0..65535] range",
			`ack_wait: "-1s"`:        "ack wait must be a positive value",
			`js_api_timeout: "-1s"`:  "JS API timeout must be a positive value",
			`connect_timeout: "-1s"`: "must not be negative",
			"no_auth_user: nobody":   "nobody",
		} {
			refused(t, (&broker{storeDir: t.TempDir()}).config(option, ""), text)
		}
		if b := start(t, "consumer_replicas: 3", ""); !strings.Contains(b.Stderr(), "consumer replicas setting ignored") {
			t.Errorf("no warning in:\n%s", b.Stderr())
		}
	})
}
