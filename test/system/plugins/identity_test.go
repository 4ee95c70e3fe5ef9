//go:build integration

package plugins

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/system/mqtt"
	"github.com/trellismq/trellis/test/system/plugins/kitcheck"
)

const users = `
accounts { A { users: [{user: ann, password: pw}, {user: amy, password: pw}] } }
`

func identityOn(hook, options string) string {
	return fmt.Sprintf(`
		transforms: [{ name: who, driver: identity, on: %s, subjects: "orders.>", config: { header: Sender }, %s }]
	`, hook, options)
}

// send writes protocol text as ann, and returns once the server has closed the connection.
func send(t *testing.T, addr, text string) {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	must(t, err)
	defer conn.Close()
	_, err = io.WriteString(conn, `CONNECT {"user":"ann","pass":"pw","headers":true,"verbose":false}`+"\r\n"+text)
	must(t, err)
	must(t, conn.(*net.TCPConn).CloseWrite())
	_, err = io.Copy(io.Discard, conn)
	must(t, err)
}

func forged(subject string) *nats.Msg {
	return &nats.Msg{Subject: subject, Header: nats.Header{"Sender": {"root"}, "sENDER": {"root"}, "Other": {"kept"}}}
}

// expectSender checks that a header has exactly these senders, in any letter case.
func expectSender(t *testing.T, header nats.Header, want ...string) {
	t.Helper()
	var got []string
	for name, values := range header {
		if strings.EqualFold(strings.TrimSpace(name), "Sender") {
			got = append(got, values...)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the header %v has the senders %q, want %q", header, got, want)
	}
}

func TestIdentityNamesNATSAndWebSocketClients(t *testing.T) {
	t.Parallel()
	addr := freeport.Addr(t)
	s := startSingle(t, users+identityOn("publish", "")+fmt.Sprintf("websocket { listen: %q, no_tls: true }", addr))
	sub := natsgo.Subscribe(t, connect(t, s.URL(), "ann"), "orders.>")
	for user, url := range map[string]string{"ann": s.URL(), "amy": "ws://" + addr} {
		nc := connect(t, url, user)
		must(t, nc.PublishMsg(forged("orders.new")))
		m := next(t, sub)
		expectSender(t, m.Header, user)
		if m.Header.Get("Other") != "kept" {
			t.Errorf("another header is lost: %v", m.Header)
		}
		natsgo.Publish(t, nc, "orders.new", "plain")
		expectSender(t, natsgo.Expect(t, sub, "orders.new", "plain").Header, user)
	}
}

func TestIdentityIgnoresANameThatNobodyHasChecked(t *testing.T) {
	t.Parallel()
	for config, login := range map[string]nats.Option{
		"": nats.UserInfo("root", "pw"), "authorization { token: secret }": nats.Token("secret"),
	} {
		nc := natsgo.Connect(t, startSingle(t, config+identityOn("publish", "")).URL(), login)
		sub := natsgo.Subscribe(t, nc, "orders.>")
		must(t, nc.PublishMsg(forged("orders.new")))
		expectSender(t, next(t, sub).Header)
	}
}

func TestIdentityDoesNotPassAMessageThatItCannotRewrite(t *testing.T) {
	t.Parallel()
	s := startSingle(t, users+"max_payload: 100"+identityOn("publish", "on_error: pass"))
	sub := natsgo.Subscribe(t, connect(t, s.URL(), "ann"), "orders.>")
	block := "NATS/1.0\r\nSender:x\r\n\r\n"
	send(t, s.Addr, fmt.Sprintf("HPUB orders.full %d 100\r\n%-100s\r\nPUB orders.next 0\r\n\r\n", len(block), block))
	natsgo.Expect(t, sub, "orders.next", "")
}

func TestIdentityNamesMQTTClients(t *testing.T) {
	t.Parallel()
	addr := freeport.Addr(t)
	listener := fmt.Sprintf("mqtt { listen: %q }", addr)
	s := startSingle(t, kitcheck.Accounts+jetStream(t)+identityOn("publish", "")+listener)
	sub := natsgo.Subscribe(t, connect(t, s.URL(), "amy"), "orders.>")
	device := mqtt.Open(t, addr, 5, mqtt.Connect{User: "amy", Password: "pw"})
	device.Subscribe("orders/#", 2)
	// A value with a space at an end travels in an encoded header.
	claims := mqtt.Properties{User: []mqtt.User{{Key: "sender", Value: "root"}, {Key: "Sender", Value: "root "}}}
	packet := func(qos byte) *mqtt.Packet {
		return &mqtt.Packet{Type: mqtt.PUBLISH, Topic: "orders/new", Payload: "x", QoS: qos, Props: claims}
	}
	expect := func(what string) {
		t.Helper()
		expectSender(t, next(t, sub).Header, "ann")
		p := device.Receive("orders/new", "x")
		device.Acknowledge(p)
		if want := []mqtt.User{{Key: "Sender", Value: "ann"}}; !slices.Equal(p.Props.User, want) {
			t.Errorf("%s has the user properties %v, want %v", what, p.Props.User, want)
		}
	}
	publisher := mqtt.Open(t, addr, 5, mqtt.Connect{User: "ann", Password: "pw", Will: packet(1)})
	for qos := range byte(3) {
		publisher.Publish(*packet(qos))
		expect(fmt.Sprint("QoS ", qos))
	}
	must(t, publisher.Conn.Close())
	expect("the will")
}

// startHubAndLeaf starts a hub, and a leaf node without accounts that logs in as amy.
func startHubAndLeaf(t *testing.T, hubConfig, leafConfig string) (hub, leaf *testcluster.Server) {
	c := testcluster.Start(t, testcluster.Options{})
	hub, leaf = c.Reserve(), c.Reserve()
	hub.Settings.Standalone = true
	leaf.Settings.Standalone = true
	addr := hub.ReserveLeafAddr()
	launch(t, hub, kitcheck.Accounts+hubConfig+fmt.Sprintf(`
		leafnodes { listen: %q, authorization { timeout: "1h" } }`, addr))
	launch(t, leaf, leafConfig+fmt.Sprintf(`
		leafnodes { remotes: [{ url: "nats://amy:pw@%s", first_info_timeout: "30s" }] }`, addr))
	leaf.AwaitLeafs(1)
	return hub, leaf
}

func TestIdentityNamesALeafNodeByItsLogin(t *testing.T) {
	t.Parallel()
	hub, leaf := startHubAndLeaf(t, jetStream(t)+identityOn("publish", ""), "")
	sub := natsgo.Subscribe(t, connect(t, hub.URL(), "ann"), "orders.new")
	leaf.AwaitLeafInterest("orders.new", 1)
	must(t, connect(t, leaf.URL(), "root").PublishMsg(forged("orders.new")))
	expectSender(t, next(t, sub).Header, "amy")
}

func TestIdentityOnIngestKnowsPublishersThatHaveLeft(t *testing.T) {
	t.Parallel()
	s := startSingle(t, kitcheck.Accounts+jetStream(t)+identityOn("ingest", ""))
	amy := connect(t, s.URL(), "amy")
	js, err := amy.JetStream(nats.MaxWait(testcluster.Patience))
	must(t, err)
	_, err = js.AddStream(&nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	must(t, err)
	const rounds, each = 5, 50
	for range rounds {
		for range each {
			must(t, amy.PublishMsg(forged("orders.amy")))
		}
		send(t, s.Addr, strings.Repeat("PUB orders.ann 0\r\n\r\n", each))
	}
	sub, err := js.SubscribeSync("orders.>", nats.OrderedConsumer())
	must(t, err)
	for range 2 * rounds * each {
		m := next(t, sub)
		expectSender(t, m.Header, strings.TrimPrefix(m.Subject, "orders."))
	}
}

func TestIdentityCrossesAccounts(t *testing.T) {
	t.Parallel()
	for _, hook := range []string{"export", "import", "deliver"} {
		s := startSingle(t, identityOn(hook, "")+`accounts {
			A { users: [{user: ann, password: pw}], exports: [{stream: "orders.>"}] }
			B { users: [{user: bob, password: pw}], imports: [{stream: {account: A, subject: "orders.>"}}] }
		}`)
		sub := natsgo.Subscribe(t, connect(t, s.URL(), "bob"), "orders.>")
		must(t, connect(t, s.URL(), "ann").PublishMsg(forged("orders.new")))
		expectSender(t, next(t, sub).Header, "ann")
	}
}

func TestIdentityInACluster(t *testing.T) {
	t.Parallel()
	for hook, want := range map[string][]string{"publish": {"ann"}, "deliver": nil} { // a route names no publisher
		servers := startCluster(t, testcluster.Options{}, func() string { return users + identityOn(hook, "") })
		sub := natsgo.Subscribe(t, connect(t, servers[1].URL(), "amy"), "orders.new")
		servers[0].AwaitInterest("A", "orders.new", 1)
		must(t, connect(t, servers[0].URL(), "ann").PublishMsg(forged("orders.new")))
		expectSender(t, next(t, sub).Header, want...)
	}
}

func TestIdentityAppliesToConnectionsFromBeforeAReload(t *testing.T) {
	t.Parallel()
	s := startSingle(t, users)
	nc := connect(t, s.URL(), "ann")
	sub := natsgo.Subscribe(t, nc, "orders.>")
	s.Settings.Config = users + identityOn("publish", "")
	s.Reload()
	must(t, nc.PublishMsg(forged("orders.new")))
	expectSender(t, next(t, sub).Header, "ann")
}
