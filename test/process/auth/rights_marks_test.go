//go:build integration

package auth

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

// tryMarks asks for a consumer under marked names, and fails if that creates one. prefix ends before the name.
func tryMarks(admin, client *holder, prefix string) {
	t := admin.t
	t.Helper()
	const body = `{"stream_name": "ORDERS", "config": {"name": "pay", "ack_policy": "explicit", ` + anHour + `}}`
	for _, name := range []string{"pay/$keep", "pay/$own=x", "/$keep", "/$own=x"} {
		succeeds(t, client.PublishRequest(prefix+name, client.NewInbox(), []byte(body)))
	}
	// The requests of one connection about one stream are executed in order.
	after := strings.Replace(body, "pay", "after", 1)
	got(client.Request(prefix+"after", []byte(after), server.Patience))(t)
	var names []string
	for name := range admin.legacy.ConsumerNames("ORDERS") {
		names = append(names, name)
	}
	same(t, "the consumers after requests on "+prefix, strings.Join(names, " "), "after")
}

func TestClientCannotWriteAMark(t *testing.T) {
	t.Parallel()
	const create = "$JS.API.CONSUMER.CREATE.ORDERS."
	s := start(t, jetStreamIn(t, "")+fmt.Sprintf(`accounts {
		SHOP { jetstream: enabled, mappings { "mapped.*": "%[1]s$1" }, exports: [{service: "%[1]s*"}]
			users: [{user: admin, password: p}
				{user: listed, password: p, permissions { publish { allow: "%[1]s*", deny: ["%[1]spay"] } }}
				{user: holder, password: p, permissions { publish: "%[1]s*", kv { prices: read } }}] }
		A { imports: [{service: {account: SHOP, subject: "%[1]s*"}, to: "imported.*"}]
			users: [{user: ann, password: p}
				{user: bob, password: p, permissions { publish: "imported.*", kv { prices: read } }}] } }`, create))
	admin := holderAt(t, s, "admin", "")
	admin.fill(1)
	for _, user := range []string{"admin", "listed", "holder"} {
		tryMarks(admin, holderAt(t, s, user, ""), create)
		tryMarks(admin, holderAt(t, s, user, ""), "mapped.")
	}
	for _, user := range []string{"ann", "bob"} {
		tryMarks(admin, holderAt(t, s, user, ""), "imported.")
	}

	ordinary := natsgo.Subscribe(t, admin.Conn, "a.*")
	natsgo.Publish(t, admin.Conn, "a.b/$keep", "no request")
	natsgo.Expect(t, ordinary, "a.b/$keep", "no request")
}

func TestDenyListOfALeafNodeJudgesTheUnmarkedSubject(t *testing.T) {
	t.Parallel()
	address := freeport.Addr(t)
	hub := start(t, jetStreamIn(t, "domain: hub")+fmt.Sprintf(`leafnodes { listen: %q }`, address))
	holderAt(t, hub, "admin", "").fill(1)
	leaf := start(t, fmt.Sprintf(`default_js_domain { "$G": hub }, authorization { users: [%s] }
		leafnodes { remotes: [{url: "nats://%s", deny_exports: "$JS.hub.API.CONSUMER.*.ORDERS.pay"}] }`,
		rightsUsers, address))
	reader := holderAt(t, leaf, "reader", "")
	poll.Until(t, func() error {
		_, err := reader.js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Name: "other"})
		return err
	})
	_, err := reader.js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Name: "pay"})
	same(t, "a denied name is refused", err != nil, true)
}

func TestMarkDoesNotGetAroundAMapping(t *testing.T) {
	t.Parallel()
	s := start(t, jetStreamIn(t, "")+`accounts {
		SHOP { jetstream: enabled, users: [{user: admin, password: p}], exports: [{service: "$JS.API.>"}]
			mappings { "$JS.API.CONSUMER.CREATE.ORDERS.pay": nowhere } }
		A { imports: [{service: {account: SHOP, subject: "$JS.API.>"}}]
			users: [{user: ann, password: p, permissions { streams { "ORDERS/pay": consume } }}] } }`)
	admin, ann := holderAt(t, s, "admin", ""), holderAt(t, s, "ann", "")
	admin.fill(1)
	const body = `{"stream_name": "ORDERS", "config": {"durable_name": "pay", "ack_policy": "explicit"}}`
	succeeds(t, ann.PublishRequest("$JS.API.CONSUMER.CREATE.ORDERS.pay", ann.NewInbox(), []byte(body)))
	same(t, "the consumer", ann.call("CONSUMER.INFO.ORDERS.pay", ""), "consumer not found")
}

// Until 0.14.
func TestRollingUpgradeTakesNoMarkFromAnOldServer(t *testing.T) {
	t.Parallel()
	released := os.Getenv("TRELLIS_TEST_RELEASED")
	if released == "" {
		t.Skip("runs with the program of the last release in TRELLIS_TEST_RELEASED")
	}
	routes, leafs := []string{freeport.Addr(t), freeport.Addr(t)}, freeport.Addr(t)
	config := func(i int) string {
		return jetStreamIn(t, "domain: hub") + fmt.Sprintf(`server_name: n%d, server_tags: n%[1]d
			cluster { name: C, listen: %q, routes: ["nats://%s"] }
			`, i, routes[i], strings.Join(routes, `", "nats://`))
	}
	admin := holderAt(t, start(t, config(0)+fmt.Sprintf("leafnodes { listen: %q }", leafs)), "admin", "")
	for _, old := range []string{config(1), fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s"}] }`, leafs)} {
		client := holderAt(t, server.Start(t, server.Options{Program: released, Config: old}), "admin", "hub")
		poll.Until(t, func() error {
			_, err := client.js.CreateStream(t.Context(), jetstream.StreamConfig{
				Name: "ORDERS", Placement: &jetstream.Placement{Tags: []string{"n0"}},
			})
			return err
		})
		tryMarks(admin, client, "$JS.hub.API.CONSUMER.CREATE.ORDERS.")
	}
}
