//go:build integration

package mesh

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

const mebibyte = 1 << 20

// expectNoLoss fails the test if a server has closed a connection to another one.
func expectNoLoss(t *testing.T, servers ...*member) {
	t.Helper()
	for _, s := range servers {
		for _, line := range s.Log.Lines() {
			if strings.Contains(line, "onnection closed") {
				t.Errorf("%s: %.200s", s.Name, line)
			}
		}
	}
}

func expectTooLarge(t *testing.T, m *nats.Msg, cause string) {
	t.Helper()
	if m.Header.Get("Status") != "413" || !strings.Contains(m.Header.Get("Description"), cause) {
		t.Errorf("got %v and %d bytes, want status 413 with %q", m.Header, len(m.Data), cause)
	}
}

func TestBytesThatServersAddCrossALeafConnection(t *testing.T) {
	vnet.Test(t, testBytesThatServersAddCrossALeafConnection)
}

func testBytesThatServersAddCrossALeafConnection(t *testing.T) {
	_, hub, spoke := domains(t)
	ctx := t.Context()
	for domain, s := range map[string]*member{"hub": spoke, "edge": hub} {
		js := must(jetstream.NewWithDomain(s.Connect(), domain, jetstream.WithDefaultTimeout(testcluster.Patience)))(t)
		stream := must(js.CreateStream(ctx, jetstream.StreamConfig{Name: domain}))(t)
		s.AwaitLeafInterest(domain, 1)
		for i, size := range []int{800_000, mebibyte} {
			must(js.Publish(ctx, domain, make([]byte, size)))(t)
			if m := must(stream.GetMsg(ctx, uint64(i+1)))(t); len(m.Data) != size {
				t.Errorf("got %d bytes of %d", len(m.Data), size)
			}
		}
		bucket, value := must(js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "B"}))(t), make([]byte, mebibyte-1)
		must(bucket.Put(ctx, "key", value))(t)
		if got := must(bucket.Get(ctx, "key"))(t).Value(); !bytes.Equal(got, value) {
			t.Errorf("got %d bytes of %d", len(got), len(value))
		}
	}
	expectNoLoss(t, hub, spoke)
}

func TestMessageAboveTheOtherSidesLimitFailsAlone(t *testing.T) {
	vnet.Test(t, testMessageAboveTheOtherSidesLimitFailsAlone)
}

func testMessageAboveTheOtherSidesLimitFailsAlone(t *testing.T) {
	for name, limit := range map[string]string{
		"of the server":  "max_payload: 1000\naccounts { A { users: [{user: a, password: p}] } }",
		"of the account": "accounts { A { users: [{user: a, password: p}], limits { max_payload: 1000 } } }",
	} {
		t.Run(name, func(t *testing.T) {
			c := network(t, nil)
			hub, address := addHub(c, "authorization { timeout: \"1h\" }\n"+limit, "")
			spoke := addSpoke(c, "", remote("a:p@"+address, ""))
			sub := natsgo.Subscribe(t, hub.Connect(as("a")), "up")
			spoke.AwaitLeafInterest("up", 1)
			const cause = "message of 1001 bytes exceeds the maximum payload of a leafnode connection, 1000 bytes"
			large := strings.Repeat("x", 1001)

			raw := leafClient(t, spoke)
			raw.Send(wire.Pub("up", large))
			raw.ExpectErr(`Permissions Violation for Publish to "up": rejected by another server: ` + cause)
			spoke.Log.Await(cause)
			nc := spoke.Connect()
			expectTooLarge(t, must(nc.Request("up", []byte(large), testcluster.Patience))(t), cause)
			natsgo.Publish(t, nc, "up", large[1:])
			natsgo.Expect(t, sub, "up", large[1:])

			t.Log("A response that is too large becomes an error.")
			must(nc.Subscribe("down", func(m *nats.Msg) { _ = m.Respond([]byte(large)) }))(t)
			hub.AwaitLeafInterest("down", 1)
			expectTooLarge(t, must(hub.Connect(as("a")).Request("down", nil, testcluster.Patience))(t), cause)

			t.Log("A reload tells the other side the new limit.")
			hub.Settings.Config = strings.Replace(hub.Settings.Config, "max_payload: 1000", "max_payload: 2000", 1)
			hub.Reload()
			expectFlow(t, spoke, nc, hub.Connect(as("a")), "reloaded")
			natsgo.Publish(t, nc, "up", large)
			natsgo.Expect(t, sub, "up", large)
			expectNoLoss(t, hub, spoke)
		})
	}
}

func TestOversizedMessageOfAnotherProgramIsDropped(t *testing.T) {
	vnet.Test(t, testOversizedMessageOfAnotherProgramIsDropped)
}

func testOversizedMessageOfAnotherProgramIsDropped(t *testing.T) {
	hub, address := addHub(network(t, nil), quiet+"max_payload: 100", "")
	sub := natsgo.Subscribe(t, hub.Connect(), "a")
	for _, size := range []int{101, 3 * mebibyte} {
		c := offerLeaf(t, address, `"version":"2.11.0"`)
		c.ExpectInfo()
		loopSubject(t, c)
		c.Expect("LS+ a\r\n")
		c.Send(fmt.Sprintf("LMSG a %d\r\n%s\r\nLMSG a 4\r\nnext\r\n", size, strings.Repeat("x", size)))
		c.ExpectErr("Maximum Payload Violation")
		natsgo.Expect(t, sub, "a", "next")
		c.Close()
		hub.AwaitLeafs(0)
	}
}

// mesh is a server with a route, a gateway and a leaf node connection, which lead to the others.
type mesh struct {
	entry   *member
	address string // for leaf nodes
	others  []*member
}

func startMesh(t *testing.T, config string) *mesh {
	c := network(t, nil)
	config = "system_account: SYS, accounts { SYS {} }\n" + config
	near := c.ReserveCluster("NEAR", 2, settings{Config: config})
	far := c.ReserveCluster("FAR", 1, settings{Config: config, Gateways: []string{testcluster.Remote(near[0])}})
	m := &mesh{entry: near[0], address: near[0].ReserveLeafAddr()}
	m.entry.Settings.Routes = nil // so that no duplicate route is closed
	m.entry.Settings.Config += leafBlock(m.address, "")
	for _, s := range c.Servers {
		s.Start()
	}
	c.AwaitSuperCluster()
	m.others = []*member{near[1], far[0], addSpoke(c, "", remote(m.address, ""))}
	m.entry.AwaitLeafs(1)
	return m
}

// sync waits until the interest of clients of the other servers has arrived, and then the entry server's messages.
func (m *mesh) sync(t *testing.T, from *nats.Conn, to []*nats.Conn) {
	t.Helper()
	name := nats.NewInbox()
	var subs []*nats.Subscription
	for _, nc := range to {
		subs = append(subs, natsgo.Subscribe(t, nc, name))
	}
	m.entry.AwaitInterest("$G", name, 1)
	m.entry.AwaitGatewayInterest("$G", name, 1)
	m.entry.AwaitLeafInterest(name, 1)
	natsgo.Publish(t, from, name, "sync")
	for _, sub := range subs {
		natsgo.Expect(t, sub, name, "sync")
	}
}

func (m *mesh) connect() (from *nats.Conn, to []*nats.Conn) {
	for _, s := range m.others {
		to = append(to, s.Connect())
	}
	return m.entry.Connect(), to
}

func TestLongLinesCloseNoConnection(t *testing.T) { vnet.Test(t, testLongLinesCloseNoConnection) }

func testLongLinesCloseNoConnection(t *testing.T) {
	repeated := func(n int) string { return `"long` + strings.Repeat(".{{wildcard(1)}}", n) + `"` }
	m := startMesh(t, `mappings { "grow.*": `+repeated(17)+`, "burst.*": `+repeated(20)+` }`)
	from, to := m.connect()
	for _, nc := range to {
		natsgo.Subscribe(t, nc, "long.>")
	}
	m.sync(t, from, to)

	t.Log("A mapping makes a subject longer.")
	response := must(from.Request("grow."+strings.Repeat("x", 3900), nil, testcluster.Patience))(t)
	expectTooLarge(t, response, "exceed the maximum control line")

	t.Log("A mapping gives up on a subject that goes on beyond 64 KiB.")
	_, err := from.Request("burst."+strings.Repeat("x", 3900), nil, testcluster.Patience)
	if !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("got %v, want no responders", err)
	}
	m.entry.Log.Await("A mapping in account")

	t.Log("A leaf node sends lines of the greatest length, to which routes and gateways add the account.")
	c := offerLeaf(t, m.address, `"cluster":"EDGE"`)
	name := "long." + strings.Repeat("x", 65536-len("long. 0"))
	c.Send("LS+ "+name+".y\r\n", "LS+ q "+name[2:]+" 1\r\n")
	c.Send("LMSG "+name+" 0\r\n\r\n", "LMSG long.x "+name[8:]+" 0\r\n\r\n")
	c.Send("LS- "+name+".y\r\n", "LS+ done\r\n")
	m.others[0].AwaitInterest("$G", "done", 1)
	m.entry.Log.Await("is not passed on")

	t.Log("A service of the server subscribes and publishes on subjects from a request.")
	service := must(m.entry.Node().Broker().NewService(broker.ServiceOptions{Handle: func(*broker.Message) {}}))(t)
	name = "long." + strings.Repeat("x", 100_000)
	if err := service.Subscribe("$G", name, ""); err != nil {
		t.Fatal(err)
	}
	if err := service.Publish("$G", name, "", nil, nil); err != nil {
		t.Fatal(err)
	}

	t.Log("A client subscribes to the subject by which its hub finds loops.")
	for _, link := range m.others[2].AwaitLeafs(1) {
		for _, sub := range link.Interest {
			if strings.HasPrefix(sub.Subject, "$LDS.") {
				natsgo.Subscribe(t, to[2], sub.Subject)
			}
		}
	}
	m.sync(t, from, to)
	expectNoLoss(t, append(m.others, m.entry)...)
}

func TestManyQueueGroupsCrossEveryConnection(t *testing.T) {
	vnet.Test(t, testManyQueueGroupsCrossEveryConnection)
}

func testManyQueueGroupsCrossEveryConnection(t *testing.T) {
	m := startMesh(t, "")
	from, to := m.connect()
	const groups = 40
	jobs := make(chan *nats.Msg, 1000)
	for i, nc := range to {
		for n := range groups {
			must(nc.ChanQueueSubscribe("work", fmt.Sprint(i, "-", n, strings.Repeat("q", 4000)), jobs))(t)
		}
	}
	must(to[0].ChanSubscribe("work", jobs))(t)
	must(to[2].ChanSubscribe("work", jobs))(t)
	m.sync(t, from, to)
	natsgo.Publish(t, from, "work", "job")
	m.sync(t, from, to)
	served := map[*nats.Subscription]bool{}
	copies := len(jobs)
	for range copies {
		served[(<-jobs).Sub] = true
	}
	if want := len(to)*groups + 2; copies != want || len(served) != want {
		t.Errorf("%d subscriptions got %d copies, want %d", len(served), copies, want)
	}
	expectNoLoss(t, append(m.others, m.entry)...)
}

func TestOddRepliesAndHeadersCrossEveryConnection(t *testing.T) {
	vnet.Test(t, testOddRepliesAndHeadersCrossEveryConnection)
}

func testOddRepliesAndHeadersCrossEveryConnection(t *testing.T) {
	m := startMesh(t, "")
	from, to := m.connect()
	messages := make(chan *nats.Msg, 1000)
	for i, nc := range to {
		must(nc.ChanSubscribe("plain", messages))(t)
		must(nc.ChanQueueSubscribe("queue", []string{"|", "+", "7"}[i], messages))(t)
	}
	m.sync(t, from, to)
	c, sent := leafClient(t, m.entry), 0
	for _, name := range []string{"plain", "queue"} {
		for _, reply := range []string{"", "|", "+", "5", "a@b", "\x00\v\f"} {
			do(c, fmt.Sprintf("PUB %s %s 1\r\nx\r\n", name, reply),
				fmt.Sprintf("HPUB %s\t%s  0 1\r\nx\r\n", name, reply),
				fmt.Sprintf("HPUB %s %s 12 12\r\nNATS/1.0\r\n\r\n\r\n", name, reply))
			sent += 3
		}
	}
	m.sync(t, from, to)
	if len(messages) != sent*len(to) {
		t.Errorf("got %d messages, want %d", len(messages), sent*len(to))
	}
	expectNoLoss(t, append(m.others, m.entry)...)
}
