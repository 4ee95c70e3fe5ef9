//go:build integration

package mqtt

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// answer sends a first packet, and returns the server's response, which is empty if it closes without one.
func (b *broker) answer(t *testing.T, level byte, first []byte) string {
	t.Helper()
	c := Dial(t, b.addr, level)
	c.Write(first)
	p, err := c.Read()
	if err == nil && p.Code != 0 {
		c.ExpectClosed()
	}
	return string(p.Raw)
}

// returnCode connects, and returns the code of CONNACK.
func (b *broker) returnCode(t *testing.T, level byte, connect Connect) byte {
	t.Helper()
	c := Dial(t, b.addr, level)
	code := c.Connect(connect).Code
	if code != 0 {
		c.ExpectClosed()
	}
	return code
}

// connectFrame returns a CONNECT without keep alive.
func connectFrame(name string, level, flags byte, payload string) []byte {
	return Frame(0x10, Field(name)+string([]byte{level, flags, 0, 0})+payload)
}

func TestConnect(t *testing.T) { vnet.Test(t, testConnect) }

func testConnect(t *testing.T) {
	b := start(t, "", "")
	t.Run("spec 09 #55 other protocol names and levels", func(t *testing.T) {
		for _, level := range []byte{0, 3, 0x84} {
			equal(t, "response", b.answer(t, 4, connectFrame("MQTT", level, 2, Field("a"))), "\x20\x02\x00\x01")
		}
		equal(t, "code for level 6", b.answer(t, 5, connectFrame("MQTT", 6, 2, Field("a")))[3], 0x84)
		for _, level := range []byte{3, 0x83} {
			equal(t, "response", b.answer(t, 4, connectFrame("MQIsdp", level, 2, Field("a"))), "\x20\x02\x00\x01")
		}
		equal(t, "response", b.answer(t, 4, connectFrame("MQTX", 4, 2, Field("a"))), "")
	})
	t.Run("spec 09 #56 an empty client ID needs a clean session", func(t *testing.T) {
		first := b.open(t, 4)
		b.open(t, 4)
		first.Ping()
		equal(t, "code", b.returnCode(t, 4, Connect{Resume: true}), 2)
	})
	t.Run("spec 09 #57 characters of client IDs", func(t *testing.T) {
		for _, id := range []string{"a\x00", "\xff", "a\tb", "a\r", "a\n", "a\f"} {
			equal(t, id, b.returnCode(t, 4, Connect{ID: id}), 2)
			equal(t, id, b.returnCode(t, 5, Connect{ID: id}), 0x85)
		}
		strict := start(t, "strict_client_id: true", "")
		for _, id := range []string{"a b", "a.b", "*", ">"} {
			equal(t, id, b.returnCode(t, 4, Connect{ID: id}), 0)
			equal(t, id, strict.returnCode(t, 4, Connect{ID: id}), 2)
		}
		for _, id := range []string{`/#+$"`, strings.Repeat("x", 1000)} {
			equal(t, id, strict.returnCode(t, 4, Connect{ID: id}), 0)
		}
	})
	t.Run("spec 09 #59 inconsistent flags and bad will topics", func(t *testing.T) {
		id := Field("a")
		for name, first := range map[string][]byte{
			"password without user": connectFrame("MQTT", 4, 0x42, id+Field("p")),
			"reserved flag":         connectFrame("MQTT", 4, 0x03, id),
			"will QoS only":         connectFrame("MQTT", 4, 0x0a, id),
			"will retain only":      connectFrame("MQTT", 4, 0x22, id),
			"will QoS 3":            connectFrame("MQTT", 4, 0x1e, id+Field("t")+Field("")),
			"trailing bytes":        connectFrame("MQTT", 4, 0x02, id+"x"),
			"missing user":          connectFrame("MQTT", 4, 0x82, id),
			"empty will topic":      Connect{Will: &Packet{}}.Encode(4),
			"wildcard will topic":   Connect{Will: &Packet{Topic: "a/#"}}.Encode(4),
			"tab in will topic":     Connect{Will: &Packet{Topic: "a\tb"}}.Encode(4),
		} {
			equal(t, name, b.answer(t, 4, first), "")
		}
	})
	t.Run("spec 09 #129 both levels share a listener", func(t *testing.T) {
		old, c := b.open(t, 4), Dial(t, b.addr, 5)
		p := c.Connect(Connect{ID: "five", Props: Properties{RequestResponseInfo: new(byte(1))}}).Props
		equal(t, "limits", []any{*p.ReceiveMaximum, *p.TopicAliasMaximum, *p.MaximumPacketSize},
			[]any{uint16(1024), uint16(32), uint32(1<<20 + 65544 + 65536)})
		equal(t, "response information", strings.HasPrefix(p.ResponseInfo, "_INBOX/"), true)
		old.Subscribe("both", 0)
		c.Publish(Packet{Topic: "both", Payload: "x", Props: Properties{ContentType: "a/b"}})
		old.Receive("both", "x")
	})
	t.Run("spec 09 #130 the server assigns a client ID", func(t *testing.T) {
		ack := Dial(t, b.addr, 5).Connect(Connect{Resume: true})
		equal(t, "length of the ID", len(ack.Props.AssignedClientID), 22)
	})
	t.Run("spec 09 #61 the keep alive ends a silent connection", func(t *testing.T) {
		watcher := b.open(t, 4)
		watcher.Subscribe("gone", 0)
		bothLevels(t, func(t *testing.T, level byte) {
			c := Open(t, b.addr, level, Connect{KeepAlive: 2, Will: &Packet{Topic: "gone", Payload: "silent"}})
			for range 3 {
				vnet.Elapse(b.clock, 2900*time.Millisecond)
				c.Ping()
			}
			vnet.Elapse(b.clock, 3200*time.Millisecond)
			c.ExpectDisconnect(0x8d)
			watcher.Receive("gone", "silent")
		})
	})
}

func TestServerLimitsInConnack(t *testing.T) { vnet.Test(t, testServerLimitsInConnack) }

func testServerLimitsInConnack(t *testing.T) {
	b := start(t, "max_keep_alive: 10, max_session_expiry: 60, reject_qos2_publish: true, downgrade_qos2_subscribe: true",
		"")
	t.Run("spec 09 #102 QoS 2 can be refused and downgraded", func(t *testing.T) {
		will := Connect{Will: &Packet{Topic: "w", QoS: 2}}
		equal(t, "code", b.returnCode(t, 4, will), 0x10)
		equal(t, "code", b.returnCode(t, 5, will), 0x9b)
		bothLevels(t, func(t *testing.T, level byte) {
			c := b.open(t, level)
			equal(t, "granted", c.SubscribeAll(Filter{Topic: "a", QoS: 2}), []byte{1})
			c.Send(Packet{Topic: "a", QoS: 2, ID: 1})
			c.ExpectDisconnect(0x9b)
		})
	})
	c := Dial(t, b.addr, 5)
	p := c.Connect(Connect{Props: Properties{SessionExpiryInterval: new(uint32(3600))}}).Props
	equal(t, "limits", []int{int(*p.ServerKeepAlive), int(*p.SessionExpiryInterval), int(*p.MaximumQOS)}, []int{10, 60, 1})
	c.Ping() // the server has then finished with the CONNECT, so the silence starts before the clock moves
	vnet.Elapse(b.clock, 16*time.Second)
	c.ExpectDisconnect(0x8d)
}

// signIn runs the exchange of enhanced authentication after its first packet, and returns the server's last packet.
func signIn(t *testing.T, c *Client, method string, key nkeys.KeyPair) Packet {
	t.Helper()
	signature, err := key.Sign(c.Expect(AUTH).Props.AuthData)
	must(t, err)
	c.Send(Packet{Type: AUTH, Code: 0x18, Props: Properties{AuthMethod: method, AuthData: signature}})
	return c.Next()
}

func (b *broker) beginAuth(t *testing.T, method, identity string) *Client {
	c := Dial(t, b.addr, 5)
	c.Write(Connect{Props: Properties{AuthMethod: method, AuthData: []byte(identity)}}.Encode(5))
	return c
}

func TestAuthentication(t *testing.T) { vnet.Test(t, testAuthentication) }

func testAuthentication(t *testing.T) {
	t.Run("users", func(t *testing.T) {
		key, other := realm.NewKey(t, nkeys.CreateUser), realm.NewKey(t, nkeys.CreateUser)
		b := start(t, "", `accounts {
			A { jetstream: enabled, users: [{user: ann, password: pw}, {nkey: `+key.Public+`},
				{user: tcp, password: pw, allowed_connection_types: [STANDARD]}] }
			B { users: [{user: bob, password: pw}] }
			C { jetstream: enabled, limits { max_connections: 1 }, users: [{user: cat, password: pw}] } }`)
		t.Run("spec 09 #58 codes for refused credentials", func(t *testing.T) {
			equal(t, "response", b.answer(t, 4, connectFrame("MQTT", 4, 0x82, Field("a")+Field(""))), "\x20\x02\x00\x05")
			for _, connect := range []Connect{{User: "ann", Password: "no"}, {User: "tcp", Password: "pw"}, {}} {
				equal(t, connect.User, b.returnCode(t, 4, connect), 5)
			}
			equal(t, "wrong password", b.returnCode(t, 5, Connect{User: "ann", Password: "no"}), 0x86)
			for _, password := range []string{"pw", "no"} { // another code would disclose the user's existence
				equal(t, "forbidden type", b.returnCode(t, 5, Connect{User: "tcp", Password: password}), 0x86)
			}
			equal(t, "no credentials", b.returnCode(t, 5, Connect{}), 0x87)
			b.as(t, 4, "ann")
		})
		t.Run("spec 09 #60 an account without JetStream or room", func(t *testing.T) {
			equal(t, "code", b.returnCode(t, 4, Connect{User: "bob", Password: "pw"}), 3)
			equal(t, "code", b.returnCode(t, 5, Connect{User: "bob", Password: "pw"}), 0x88)
			b.as(t, 4, "cat")
			equal(t, "code", b.returnCode(t, 4, Connect{User: "cat", Password: "pw"}), 3)
			equal(t, "code", b.returnCode(t, 5, Connect{User: "cat", Password: "pw"}), 0x97)
		})
		t.Run("spec 09 #149 enhanced authentication with an nkey", func(t *testing.T) {
			const method = "NATS-NKEY"
			ack := signIn(t, b.beginAuth(t, method, key.Public), method, key.KeyPair)
			equal(t, "CONNACK", []any{ack.Type, ack.Code, ack.Props.AuthMethod}, []any{CONNACK, byte(0), method})
			equal(t, "wrong key", signIn(t, b.beginAuth(t, method, key.Public), method, other.KeyPair).Code, 0x87)
			equal(t, "unknown method", b.beginAuth(t, "SCRAM", "x").Expect(CONNACK).Code, 0x8c)
			c := b.beginAuth(t, method, key.Public)
			c.Expect(AUTH)
			c.Send(Packet{Topic: "early"})
			equal(t, "PUBLISH during the exchange", c.Expect(CONNACK).Code, 0x82)
			c = b.as(t, 5, "ann")
			c.Send(Packet{Type: AUTH, Code: 0x19, Props: Properties{AuthMethod: method}})
			c.ExpectDisconnect(0x82)
		})
	})
	t.Run("operator", func(t *testing.T) {
		r := realm.New(t)
		a, other := r.Account("A"), r.Account("B")
		a.Claims.Limits.DiskStorage, other.Claims.Limits.DiskStorage = -1, -1
		b := start(t, "", r.Memory(a, other))
		bearer, signing := a.User(func(u *jwt.UserClaims) { u.BearerToken = true }), a.User()
		t.Run("spec 09 #63 a bearer JWT is a password", func(t *testing.T) {
			t.Run("spec 03 #34 a bearer JWT logs in over MQTT", func(t *testing.T) {
				equal(t, "code", b.returnCode(t, 4, Connect{User: "any", Password: bearer.JWT}), 0)
			})
			equal(t, "not bearer", b.returnCode(t, 4, Connect{User: "any", Password: signing.JWT}), 5)
			equal(t, "as user name", b.returnCode(t, 4, Connect{User: bearer.JWT}), 5)
		})
		t.Run("spec 03 #24 MQTT password carries a bearer JWT", func(t *testing.T) {
			equal(t, "without a user name", b.returnCode(t, 5, Connect{Password: bearer.JWT}), 0)
		})
		t.Run("spec 09 #149 re-authentication refreshes the expiry of a JWT", func(t *testing.T) {
			const method = "NATS-JWT"
			lasting := func(d time.Duration) *realm.User {
				return a.User(func(u *jwt.UserClaims) { u.Expires = b.clock.Now().Add(d).Unix() })
			}
			again := func(c *Client, u *realm.User) Packet {
				c.Send(Packet{Type: AUTH, Code: 0x19, Props: Properties{AuthMethod: method, AuthData: []byte(u.JWT)}})
				return signIn(t, c, method, u.KeyPair)
			}
			short := lasting(10 * time.Minute)
			var clients [3]*Client
			for i := range clients {
				clients[i] = b.beginAuth(t, method, short.JWT)
				equal(t, "code", signIn(t, clients[i], method, short.KeyPair).Code, 0)
			}
			renewed, expiring, moving := clients[0], clients[1], clients[2]
			p := again(moving, other.User())
			equal(t, "another account", []byte{p.Type, p.Code}, []byte{DISCONNECT, 0x87})
			renewed.Subscribe("kept", 0)
			p = again(renewed, lasting(time.Hour))
			equal(t, "response", []byte{p.Type, p.Code}, []byte{AUTH, 0})
			vnet.Elapse(b.clock, 11*time.Minute)
			expiring.ExpectDisconnect(0x87)
			renewed.Publish(Packet{Topic: "kept"})
			renewed.Receive("kept", "")
		})
	})
	t.Run("spec 09 #63 the token of the mqtt block is a password", func(t *testing.T) {
		b := start(t, "authorization { token: device }", "authorization { token: app }")
		equal(t, "code", b.returnCode(t, 4, Connect{User: "any", Password: "device"}), 0)
		equal(t, "code", b.returnCode(t, 4, Connect{User: "any", Password: "app"}), 5)
		b.nats(t, "app")
	})
	t.Run("spec 09 #64 certificate mapping of the MQTT listener", func(t *testing.T) {
		const users = `authorization { users: [{user: "CN=alice"}, {user: app, password: pw}] }`
		ca := certstest.NewAuthority(t, "ca")
		block := func(p *certstest.Pair) string {
			return "tls {" + p.Fields() + "\nca_file: '" + ca.File + "'\nverify_and_map: true }"
		}
		b := start(t, block(ca.Issue(t, certstest.Localhost())), users)
		for name, code := range map[string]byte{"CN=alice": 0, "CN=bob": 5} {
			conn, err := dialTLS(b.addr, ca.Client(ca.Issue(t, certstest.Named(name))))
			must(t, err)
			equal(t, name, NewClient(t, conn, 4).Connect(Connect{}).Code, code)
		}
		b.nats(t, "app:pw")
		serial := func() string {
			conn, err := dialTLS(b.addr, ca.Client(ca.Issue(t, certstest.Named("CN=alice"))))
			must(t, err)
			defer conn.Close()
			return conn.ConnectionState().PeerCertificates[0].SerialNumber.String()
		}
		before := serial()
		contains(t, b.Reload(b.config(block(ca.Issue(t, certstest.Localhost())), users)).Text, "Reloaded server configuration")
		equal(t, "the same certificate after the reload", serial() == before, false)
	})
}

func TestReloadOfPinnedCertificatesClosesOtherClients(t *testing.T) {
	vnet.Test(t, testReloadOfPinnedCertificatesClosesOtherClients)
}

func testReloadOfPinnedCertificatesClosesOtherClients(t *testing.T) {
	ca := certstest.NewAuthority(t, "ca")
	own, a, other := ca.Issue(t, certstest.Localhost()), ca.Issue(t, certstest.Named("CN=a")), ca.Pair()
	block := func(pinned *certstest.Pair) string {
		return fmt.Sprintf("tls { %s\nverify: true, ca_file: %q, pinned_certs: [%q] }", own.Fields(), ca.File, pinned.Pin())
	}
	b := start(t, block(a), "")
	conn, err := dialTLS(b.addr, ca.Client(a))
	must(t, err)
	c := NewClient(t, conn, 4)
	equal(t, "CONNACK", c.Connect(Connect{}).Code, byte(0))
	contains(t, b.Reload(b.config(block(other), "")).Text, "Reloaded server configuration")
	b.WaitFor("Disconnect 1 clients due to pinned certs reload")
	c.ExpectClosed()
}

func dialTLS(addr string, config *tls.Config) (*tls.Conn, error) {
	raw, err := vnet.Local().Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	config.ServerName = "127.0.0.1"
	conn := tls.Client(raw, config)
	return conn, conn.Handshake()
}
