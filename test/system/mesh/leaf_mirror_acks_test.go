//go:build integration

package mesh

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

// addWorkConsumer creates the consumer W of ORDERS, which never redelivers.
func addWorkConsumer(t *testing.T, nc *nats.Conn, policy string) {
	has(t, call(t, nc, "$JS.API.CONSUMER.CREATE.ORDERS.W", `{"stream_name":"ORDERS","config":{"durable_name":"W",`+
		`"ack_wait":3600000000000,"ack_policy":"`+policy+`"}}`), "error", nil)
}

// ackPending returns the unacknowledged messages of W in a domain. The stream handles an invalid pull request in order
// with the earlier acknowledgements of the connection, so these have taken effect.
func ackPending(t *testing.T, nc *nats.Conn, domain string) string {
	api := "$JS." + domain + ".API.CONSUMER."
	poll.Until(t, func() error {
		_, err := nc.Request(api+"MSG.NEXT.ORDERS.W", []byte("{x"), testcluster.Patience)
		return err
	})
	return fmt.Sprint(call(t, nc, api+"INFO.ORDERS.W", "")["num_ack_pending"])
}

func TestAckOfAMirrorOrItsOriginalCountsOnlyInItsDomain(t *testing.T) {
	for _, policy := range []string{"explicit", "all"} {
		for _, body := range []string{"+ACK", "+TERM"} {
			for owner := range 3 {
				for worker := range 2 {
					t.Run(fmt.Sprint(policy, body, " of d", owner, " from d", worker), func(t *testing.T) {
						vnet.Test(t, func(t *testing.T) { testAckAmongMirrors(t, policy, body, owner, worker) })
					})
				}
			}
		}
	}
}

// testAckAmongMirrors has a worker in one domain answer the delivery of another. The hub is d0, and the others mirror
// its stream. Workers have only the permission for the short form of the subject.
func testAckAmongMirrors(t *testing.T, policy, body string, owner, worker int) {
	config := func(i int) string {
		return fmt.Sprintf(`jetstream { domain: d%d, store_dir: %q }
			no_auth_user: admin
			authorization { users: [{user: admin, password: p}, {user: worker, password: p,
				permissions { publish: ["$JS.ACK.ORDERS.W.*.*.*.*.*", "$JS.API.>", "$JS.*.API.>"] }}] }
			`, i, t.TempDir())
	}
	c := network(t, nil)
	hub, address := addHub(c, config(0), "")
	link := remote("admin:p@"+address, "")
	d := &sameNames{t: t, servers: []*member{hub, addSpoke(c, config(1), link), addSpoke(c, config(2), link)}}
	var replies []string
	for i, s := range d.servers {
		nc := s.Connect()
		if i == 0 {
			call(t, nc, "$JS.API.STREAM.CREATE.ORDERS", `{"name":"ORDERS","subjects":["orders"]}`)
			has(t, call(t, nc, "orders", "job"), "seq", 1)
		} else {
			s.AwaitLeafInterest("$JS.d0.API.INFO", 1)
			call(t, nc, "$JS.API.STREAM.CREATE.ORDERS",
				`{"name":"ORDERS","mirror":{"name":"ORDERS","external":{"api":"$JS.d0.API"}}}`)
		}
		addWorkConsumer(t, nc, policy)
		job := must(nc.Request("$JS.API.CONSUMER.MSG.NEXT.ORDERS.W", nil, testcluster.Patience))(t)
		if metadata, err := job.Metadata(); err != nil || metadata.Sequence.Stream != 1 || metadata.NumDelivered != 1 {
			t.Fatalf("%s has %+v, %v", job.Reply, metadata, err)
		}
		replies = append(replies, job.Reply)
	}
	d.awaitConsumers("$JS.ACK.ORDERS.W.*.*.*.*.*")
	nc := d.servers[worker].Connect(as("worker"))
	natsgo.Publish(t, nc, replies[owner], body)
	for i := range d.servers {
		want := "1"
		if i == owner {
			want = "0"
		}
		if got := ackPending(t, nc, fmt.Sprint("d", i)); got != want {
			t.Errorf("d%d has %s unacknowledged messages, want %s", i, got, want)
		}
	}
}

func TestPromotedMirrorAndItsOriginalKeepTheirAcksApart(t *testing.T) {
	for owner := range 2 {
		t.Run(fmt.Sprint("delivery of d", owner), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				config := func(i int) string {
					return fmt.Sprintf("jetstream { domain: d%d, store_dir: %q }\n", i, t.TempDir())
				}
				c := network(t, nil)
				hub, address := addHub(c, config(0), "")
				site := addSpoke(c, config(1), remote(address, ""))
				conns := []*nats.Conn{hub.Connect(), site.Connect()}
				call(t, conns[0], "$JS.API.STREAM.CREATE.ORDERS", `{"name":"ORDERS","subjects":["orders"]}`)
				has(t, call(t, conns[0], "orders", "job"), "seq", 1)
				site.AwaitLeafInterest("$JS.d0.API.INFO", 1)
				call(t, conns[1], "$JS.API.STREAM.CREATE.ORDERS",
					`{"name":"ORDERS","mirror":{"name":"ORDERS","external":{"api":"$JS.d0.API"}}}`)
				poll.Until(t, func() error {
					_, err := must(conns[1].JetStream())(t).GetMsg("ORDERS", 1)
					return err
				})
				for _, name := range []string{"promoted", "edited"} {
					has(t, call(t, conns[1], "$JS.API.STREAM.UPDATE.ORDERS",
						`{"name":"ORDERS","subjects":["`+name+`"]}`), "error", nil)
				}
				var replies []string
				for _, nc := range conns {
					addWorkConsumer(t, nc, "explicit")
					job := must(nc.Request("$JS.API.CONSUMER.MSG.NEXT.ORDERS.W", nil, testcluster.Patience))(t)
					replies = append(replies, job.Reply)
				}
				hub.AwaitLeafInterest("$JS.ACK.ORDERS.W.*.*.*.*.*", 1)
				site.AwaitLeafInterest("$JS.ACK.ORDERS.W.*.*.*.*.*", 1)
				natsgo.Publish(t, conns[owner], replies[owner], "+ACK")
				own := ackPending(t, conns[owner], fmt.Sprint("d", owner))
				if other := ackPending(t, conns[owner], fmt.Sprint("d", 1-owner)); own != "0" || other != "1" {
					t.Errorf("the owner has %s unacknowledged messages, and the other has %s", own, other)
				}
			})
		})
	}
}

// leafUser is the publish permissions of a leaf node, and the messages that its acknowledgements leave of two.
type leafUser struct{ allow, afterMadeUp, afterReal string }

func TestLeafUserCannotAcknowledgeWhatItCannotGet(t *testing.T) {
	users := map[string]leafUser{
		"limited":        {`"orders.>"`, "2", "2"},
		"another stream": {`"orders.>", "$JS.hub.API.CONSUMER.MSG.NEXT.OTHER.*"`, "2", "2"},
		"worker":         {`"orders.>", "$JS.hub.API.CONSUMER.MSG.NEXT.ORDERS.W"`, "2", "1"},
		"permitted":      {`"orders.>", "$JS.ACK.>"`, "1", "1"},
	}
	forms := map[string]string{"short": "$JS.ACK.", "long": "$JS.ACK.hub." + broker.ShortHash("A") + "."}
	for _, policy := range []string{"explicit", "all"} {
		for form, prefix := range forms {
			for name, user := range users {
				t.Run(policy+" "+form+" "+name, func(t *testing.T) {
					vnet.Test(t, func(t *testing.T) { testLeafAcks(t, policy, prefix+"ORDERS.W.", user) })
				})
			}
		}
	}
}

// startOrdersHub starts a hub whose stream ORDERS has two jobs, and whose user leaf may publish on some subjects.
func startOrdersHub(t *testing.T, allow string) (nc *nats.Conn, hub *member, address string) {
	hub, address = addHub(network(t, nil), quiet+fmt.Sprintf(`jetstream {domain: hub, store_dir: %q}
		accounts {A {jetstream: enabled, users: [{user: a, password: p}
		{user: leaf, password: p, permissions {publish: [%s]}}]}}
		`, t.TempDir(), allow), "")
	nc = hub.Connect(as("a"))
	call(t, nc, "$JS.API.STREAM.CREATE.ORDERS", `{"name":"ORDERS","subjects":["jobs"]}`)
	call(t, nc, "jobs", "job")
	call(t, nc, "jobs", "job")
	return nc, hub, address
}

// expectAfterLeafAcks sends acknowledgements as a leaf node, and checks how many messages they leave.
func expectAfterLeafAcks(t *testing.T, nc *nats.Conn, leaf *wire.Conn, want string, acks ...string) {
	t.Helper()
	for _, ack := range acks {
		leaf.Send("LMSG " + ack + " 4\r\n+ACK\r\n")
	}
	messages(leaf)
	if got := ackPending(t, nc, "hub"); got != want {
		t.Fatalf("after %q, %s messages are unacknowledged, want %s", acks, got, want)
	}
}

func testLeafAcks(t *testing.T, policy, prefix string, user leafUser) {
	nc, _, address := startOrdersHub(t, user.allow)
	addWorkConsumer(t, nc, policy)
	first := must(nc.Request("$JS.API.CONSUMER.MSG.NEXT.ORDERS.W", nil, testcluster.Patience))(t)
	must(nc.Request("$JS.API.CONSUMER.MSG.NEXT.ORDERS.W", nil, testcluster.Patience))(t)
	leaf := offerLeaf(t, address, login("leaf"))
	var madeUp []string
	for _, time := range []string{"0", "0000000000000000001", "999999999999999999", "1700000000000000000"} {
		madeUp = append(madeUp, prefix+"1.1.1."+time+".0")
	}
	expectAfterLeafAcks(t, nc, leaf, user.afterMadeUp, madeUp...)
	expectAfterLeafAcks(t, nc, leaf, user.afterReal, prefix+strings.TrimPrefix(first.Reply, "$JS.ACK.ORDERS.W."))
}

func TestLeafUserAcknowledgesItsDeliveriesWithoutAnyPermission(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		nc, hub, address := startOrdersHub(t, `"orders.>"`)
		spy, leaf := natsgo.Subscribe(t, nc, "orders.*"), offerLeaf(t, address, login("leaf"))
		leaf.Send("LS+ orders.work\r\n")
		messages(leaf)
		has(t, call(t, nc, "$JS.API.CONSUMER.CREATE.ORDERS.W", `{"stream_name":"ORDERS","config":{"durable_name":"W",`+
			`"ack_wait":3600000000000,"ack_policy":"explicit","deliver_subject":"orders.work"}}`), "error", nil)
		first, second := natsgo.Expect(t, spy, "jobs", "job"), natsgo.Expect(t, spy, "jobs", "job")
		expectAfterLeafAcks(t, nc, leaf, "1", first.Reply)
		leaf.Close()
		hub.AwaitLeafs(0)
		expectAfterLeafAcks(t, nc, offerLeaf(t, address, login("leaf")), "0", second.Reply)
	})
}
