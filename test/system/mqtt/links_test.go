//go:build integration

package mqtt

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// site is a server with MQTT among leaf node connections.
type site struct {
	*testcluster.Server
	t      *testing.T
	addr   string
	domain string
}

// hubSite is a site with the domain HUB that accepts leaf nodes.
type hubSite struct {
	site
	cluster *testcluster.Cluster
	listen  string
}

func startHub(t *testing.T, options string) hubSite {
	c := testcluster.Start(t, testcluster.Options{})
	config, addr := mqttConfig(t, "domain: HUB", "")
	s := c.Reserve()
	listen := s.ReserveLeafAddr()
	startScripted(s, config+fmt.Sprintf("leafnodes { listen: %q }\n", listen)+options)
	return hubSite{site{s, t, addr, "HUB"}, c, listen}
}

// addLeaf starts a leaf node with its own domain, or with the hub's JetStream if domain is "". credentials are empty
// or end in "@", and remote is further options of the remote.
func (h hubSite) addLeaf(domain, credentials, remote string) site {
	jetstream, mqttOptions := "domain: "+domain, ""
	if domain == "" {
		jetstream, mqttOptions = "none", "js_domain: HUB"
	}
	config, addr := mqttConfig(h.t, jetstream, mqttOptions)
	config += fmt.Sprintf("leafnodes { remotes: [{url: %q\n%s}] }", "nats://"+credentials+h.listen, remote)
	s := h.cluster.Add(testcluster.Settings{Standalone: true, Config: config})
	s.AwaitLeafs(1)
	return site{s, h.t, addr, domain}
}

func (s site) open(level byte) *Client {
	s.t.Helper()
	c, _ := openWhenReady(s.t, func() string { return s.addr }, level, Connect{})
	return c
}

// offers reports whether the site advertises a member of a shared subscription to other domains.
func (s site) offers(filter string) bool {
	a := s.Node().Broker().Sessions().Dispatcher()
	block := a.AssignShares("$G", []byte(filter), []byte("NATS/1.0\r\n\r\n"), s.domain)
	return strings.Contains(string(block), "."+s.domain+"\r\n")
}

// awaitInterest waits until the interest that each site has now has reached all others.
func awaitInterest(t *testing.T, sites ...site) {
	t.Helper()
	for _, to := range sites {
		nc, name := to.Connect(), "sync"+nats.NewInbox()
		_, err := nc.Subscribe(name, func(m *nats.Msg) { _ = m.Respond(nil) })
		must(t, err)
		for _, from := range sites {
			requester, limit := from.Connect(), 200*time.Millisecond
			poll.Until(t, func() error {
				_, err := requester.Request(name, nil, limit)
				if errors.Is(err, nats.ErrTimeout) { // the response was lost, or the machine is busy
					limit *= 2
				}
				return err
			})
		}
	}
}

func TestLeafPermissionsCoverEveryQoS(t *testing.T) {
	vnet.Test(t, testLeafPermissionsCoverEveryQoS)
}

func testLeafPermissionsCoverEveryQoS(t *testing.T) {
	const users = "no_auth_user: admin\nauthorization { users: [{user: admin, password: pw}, " +
		"{user: leaf, password: pw, permissions: {%s}}] }"
	const others = `"t.open", "$MQTT.>", "$JS.>", "_INBOX.>", "sync_INBOX.*"`
	for name, c := range map[string]struct{ permissions, remote string }{
		"deny lists of the user":   {`publish: {deny: "t.up"}, subscribe: {deny: "t.down"}`, ""},
		"allow lists of the user":  {`publish: [` + others + `], subscribe: [` + others + `]`, ""},
		"deny lists of the remote": {`publish: ">"`, `deny_exports: ["t.up"], deny_imports: ["t.down"]`},
	} {
		for _, domain := range []string{"LEAF", ""} {
			t.Run(fmt.Sprintf("%s with the domain %q", name, domain), func(t *testing.T) {
				hub := startHub(t, fmt.Sprintf(users, c.permissions))
				leaf := hub.addLeaf(domain, "leaf:pw@", c.remote)
				for topic, way := range map[string][2]site{"t/up": {leaf, hub.site}, "t/down": {hub.site, leaf}} {
					pub, sub := way[0].open(5), way[1].open(4)
					sub.Subscribe("t/+", 2)
					awaitInterest(t, hub.site, leaf)
					for qos := range byte(3) {
						if qos < 2 || domain != "" || topic == "t/down" { // the hub's stream would hold it
							pub.Publish(retainedAt(qos, topic, "denied"))
						}
						pub.Publish(at(qos, "t/open", "allowed"))
						sub.Acknowledge(sub.Receive("t/open", "allowed"))
					}
					// The live copy of a message can follow its stored one, and a filter with QoS 0 would take it.
					pub.Publish(at(0, "t/open", "last"))
					sub.Receive("t/open", "last")
					sub.Subscribe("t/+", 0)
					sub.Ping()
					sub.Disconnect()
					pub.Publish(retainedAt(1, topic, ""))
				}
				equal(t, "closed connections", hub.Log.Count("Leafnode connection closed"), 0)
			})
		}
	}
}

func TestPublishTransformsCoverCopiesFromALeafNode(t *testing.T) {
	vnet.Test(t, testPublishTransformsCoverCopiesFromALeafNode)
}

func testPublishTransformsCoverCopiesFromALeafNode(t *testing.T) {
	for _, domain := range []string{"LEAF", ""} {
		t.Run(fmt.Sprintf("domain %q", domain), func(t *testing.T) {
			hub := startHub(t, `transforms: [{ name: in, driver: scripted, on: publish, subjects: "in.>" }]`)
			leaf := hub.addLeaf(domain, "", "")
			sub, pub := hub.open(4), leaf.open(5)
			sub.Subscribe("in/x", 2)
			awaitInterest(t, hub.site, leaf)
			for qos := range byte(3) {
				for _, payload := range []string{"drop", "reject", "x"} {
					equal(t, "code", pub.Publish(retainedAt(qos, "in/x", payload)), 0)
				}
				p := sub.Receive("in/x", "[x]")
				equal(t, "QoS", p.QoS, qos)
				sub.Acknowledge(p)
			}
			pub.Publish(at(0, "in/x", "last")) // follows the live copies, which a filter with QoS 0 would take
			sub.Receive("in/x", "[last]")
			sub.Subscribe("in/x", 0)
			sub.Receive("in/x", "[x]")
			sub.Ping()
		})
	}
}

func TestMessageThatIsPassedOnReachesQoS1Filters(t *testing.T) {
	vnet.Test(t, testMessageThatIsPassedOnReachesQoS1Filters)
}

func testMessageThatIsPassedOnReachesQoS1Filters(t *testing.T) {
	arrivesOnce := func(t *testing.T, pub, sub *Client, from, to string) {
		t.Helper()
		for qos := range byte(3) {
			pub.Publish(at(qos, from, fmt.Sprint(qos)))
			equal(t, "QoS", sub.Receive(to, fmt.Sprint(qos)).QoS, 0)
		}
		sub.Ping()
	}
	t.Run("by a stream's republish", func(t *testing.T) {
		b := start(t, "", "")
		_, err := b.streams(t).AddStream(&nats.StreamConfig{
			Name: "S", Subjects: []string{"in"}, RePublish: &nats.RePublish{Source: "in", Destination: "out"},
		})
		must(t, err)
		sub := b.open(t, 4)
		sub.Subscribe("out", 1)
		arrivesOnce(t, b.open(t, 4), sub, "in", "out")
	})
	t.Run("by a NATS client", func(t *testing.T) {
		b := start(t, "", "")
		nc, sub := b.nats(t, ""), b.open(t, 5)
		_, err := nc.Subscribe("in", func(m *nats.Msg) {
			_ = nc.PublishMsg(&nats.Msg{Subject: "out", Header: m.Header, Data: m.Data})
		})
		must(t, err)
		must(t, nc.Flush())
		sub.Subscribe("out", 1)
		arrivesOnce(t, b.open(t, 4), sub, "in", "out")
		verbatim := Dial(t, strings.TrimPrefix(b.URL(""), "nats://"), 4)
		verbatim.Write([]byte("CONNECT {\"headers\":true}\r\nHPUB out 25 26\r\nNATS/1.0\r\nNmqtt-Pub:1\r\n\r\nx\r\n"))
		sub.Receive("out", "x")
	})
	t.Run("across a leaf node connection", func(t *testing.T) {
		hub := startHub(t, `no_auth_user: b
			accounts {
				A { jetstream: true, users: [{user: a, password: pw}], exports: [{stream: "news"}, {service: "svc"}] }
				B { jetstream: true, users: [{user: b, password: pw}], mappings { old: new }
					imports: [{stream: {account: A, subject: news}, prefix: from}, {service: {account: A, subject: svc}}] }
			}`)
		leaf := hub.addLeaf("LEAF", "", "")
		exporter, onHub, onLeaf := Open(t, hub.addr, 4, Connect{User: "a", Password: "pw"}), hub.open(4), leaf.open(4)
		exporter.Subscribe("svc", 1)
		onHub.Subscribe("new", 1)
		onLeaf.Subscribe("from/news", 1)
		awaitInterest(t, hub.site, leaf)
		arrivesOnce(t, exporter, onLeaf, "news", "from/news")
		arrivesOnce(t, onLeaf, exporter, "svc", "svc")
		arrivesOnce(t, onLeaf, onHub, "old", "new")
	})
	t.Run("without its stored copy", func(t *testing.T) {
		hub := startHub(t, "")
		leaf := hub.addLeaf("LEAF", "", `deny_exports: ["$MQTT.>"], deny_imports: ["$MQTT.>"]`)
		onHub, onLeaf := hub.open(4), leaf.open(4)
		onHub.Subscribe("up", 1)
		onLeaf.Subscribe("down", 1)
		awaitInterest(t, hub.site, leaf)
		arrivesOnce(t, onLeaf, onHub, "up", "up")
		arrivesOnce(t, onHub, onLeaf, "down", "down")
	})
}

func TestSharedSubscriptionSpansDomains(t *testing.T) {
	vnet.Test(t, testSharedSubscriptionSpansDomains)
}

func testSharedSubscriptionSpansDomains(t *testing.T) {
	hub := startHub(t, "")
	sites := []site{hub.site, hub.addLeaf("A", "", ""), hub.addLeaf("Z", "", ""), hub.addLeaf("", "", "")}
	var publishers []*Client
	for _, s := range sites {
		publishers = append(publishers, s.open(4))
	}
	for n, c := range []struct{ connected, away []int }{
		{connected: []int{0, 1}}, {connected: []int{0, 2}}, {connected: []int{1, 2}}, {connected: []int{2, 3}},
		{connected: []int{0, 1, 2, 3}}, {connected: []int{2}, away: []int{0, 1}},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			topic, g := fmt.Sprint("jobs/", n), newGroup(t)
			for _, i := range slices.Concat(c.connected, c.away) {
				member := Open(t, sites[i].addr, 5, persistent(fmt.Sprint("member", n, i)))
				member.Subscribe("$share/g/"+topic, 1)
				if slices.Contains(c.connected, i) {
					g.watch(member)
					continue
				}
				member.Disconnect()
				eventually(t, "the domain has withdrawn its offer", func() bool {
					return !sites[i].offers(strings.ReplaceAll(topic, "/", "."))
				})
			}
			awaitInterest(t, sites...)
			for _, pub := range publishers {
				g.getsEachOnce(pub, topic)
			}
		})
	}
}

func TestLongTextsAndLargeWillsKeepTheLinks(t *testing.T) {
	testsize.ExtendedOnly(t)
	vnet.Test(t, testLongTextsAndLargeWillsKeepTheLinks)
}

func testLongTextsAndLargeWillsKeepTheLinks(t *testing.T) {
	if testsize.ForRace(false, true) {
		t.Skip("its sizes are the limits themselves, at which the race detector outlasts the server's timeouts")
	}
	c, addrs := startCluster(t)
	watcher := Open(t, addrs[2], 5, Connect{})
	watcher.Subscribe("big", 2)
	t.Run("a will above the payload limit is refused", func(t *testing.T) {
		will := &Packet{Topic: "big", Props: Properties{User: make([]User, 100000)}}
		ack := Dial(t, addrs[0], 5).Connect(Connect{Will: will})
		equal(t, "code", ack.Code, 0x95)
		contains(t, ack.Props.ReasonString, "maximum payload exceeded")
		will.Props = Properties{User: make([]User, 10000), WillDelayInterval: new(uint32(5))}
		equal(t, "code with a delay", Dial(t, addrs[0], 5).Connect(Connect{Will: will}).Code, 0x95)
	})
	t.Run("texts that cannot be passed on are refused", func(t *testing.T) {
		equal(t, "code", Dial(t, addrs[0], 5).Connect(Connect{ID: strings.Repeat("<", 65535)}).Code, 0x85)
		codes := Open(t, addrs[0], 5, Connect{}).SubscribeAll(
			Filter{Topic: "$share/" + strings.Repeat("g", 60000) + "/a", QoS: 1},
			Filter{Topic: strings.Repeat("<", 60000), QoS: 1})
		equal(t, "codes", codes, []byte{0x8f, 0x97})
	})
	t.Run("the longest client ID completes a QoS 2 exchange on another server", func(t *testing.T) {
		for i, addr := range addrs {
			connect := persistent(strings.Repeat(fmt.Sprint(i), 65535))
			first := Open(t, addr, 4, connect)
			hold(first, 1, "big", "held")
			first.Disconnect()
			release(Open(t, addrs[(i+1)%3], 4, connect), 1)
			watcher.Acknowledge(watcher.Receive("big", "held"))
		}
	})
	t.Run("the largest message is retained and delivered", func(t *testing.T) {
		payload := strings.Repeat("x", 1<<20-46)
		for i, addr := range addrs[:2] {
			first, p := Open(t, addr, 5, persistent("large"+addr)), retainedAt(2, "big", payload)
			p.ID = 1
			first.Send(p)
			equal(t, "code", first.Expect(PUBREC).Code, 0)
			first.Disconnect()
			release(Open(t, addrs[1-i], 5, persistent("large"+addr)), 1)
			watcher.Acknowledge(watcher.Receive("big", payload))
		}
	})
	t.Run("a session with more filters than fit into a message moves", func(t *testing.T) {
		first := device(t, addrs[0], 5, false)
		long := strings.Repeat("level/", 100)
		subscribeMany(t, first, numbered(long+"plain/%d", 2000, 0), 1000)
		subscribeMany(t, first, numbered(long+"stored/%d", 600, 1), 1000)
		first.Disconnect()
		watcher.Publish(at(1, long+"stored/599", "queued"))
		next := device(t, addrs[1], 5, true)
		next.Receive(long+"stored/599", "queued")
		next.Send(at(0, long+"plain/1999", "live"))
		next.Receive(long+"plain/1999", "live")
	})
	for _, s := range c.Servers {
		equal(t, "refusals of routes", s.Log.Count("Maximum Payload")+s.Log.Count("Maximum Control Line"), 0)
	}
}

// The hub's streams cannot hold a QoS 2 exchange on a subject that the leaf node may not send.
func TestQoS2OnASubjectThatALeafNodeMayOnlyReceive(t *testing.T) {
	vnet.Test(t, testQoS2OnASubjectThatALeafNodeMayOnlyReceive)
}

func testQoS2OnASubjectThatALeafNodeMayOnlyReceive(t *testing.T) {
	const users = "no_auth_user: admin\nauthorization { users: [{user: admin, password: pw}, " +
		"{user: leaf, password: pw, permissions: {%s}}] }"
	for name, c := range map[string]struct{ permissions, remote string }{
		"by its user":   {`publish: {deny: "commands"}`, ""},
		"by its remote": {`publish: ">"`, `deny_exports: ["commands"]`},
	} {
		t.Run(name, func(t *testing.T) {
			hub := startHub(t, fmt.Sprintf(users, c.permissions))
			leaf := hub.addLeaf("", "leaf:pw@", c.remote)
			sub := leaf.open(5)
			sub.Subscribe("+", 2)
			awaitInterest(t, hub.site, leaf)
			for topic, qos := range map[string]byte{"commands": 1, "other": 2} {
				hub.open(4).Publish(at(2, topic, "from the hub"))
				p := sub.Receive(topic, "from the hub")
				equal(t, "QoS on "+topic, p.QoS, qos)
				sub.Acknowledge(p)
			}

			pub := leaf.open(5)
			equal(t, "code", pub.Publish(at(2, "commands", "denied")), 0x80)
			equal(t, "code of the next message", pub.Publish(at(2, "other", "allowed")), 0)
			sub.Receive("other", "allowed")
		})
	}
}
