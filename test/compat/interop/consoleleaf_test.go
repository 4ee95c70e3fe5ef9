//go:build integration

package interop

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// The hub has accounts that import from each other, and a leaf node that shares its system account.
// node/console-leaf.mjs has the checks.
func TestConsoleOfAHubWithImportsInChromium(t *testing.T) {
	chromium := installPlaywright(t)
	own, leaves := freeport.Addr(t), freeport.Addr(t)
	s := &consoleSite{t: t}
	hub := server.Start(t, server.Options{Dir: t.TempDir(), Config: fmt.Sprintf(hubConfig, own, leaves)})
	server.Start(t, server.Options{Config: fmt.Sprintf(leafConfig, freeport.Addr(t), leaves)})
	connect := func(user string) *nats.Conn {
		return natsgo.Connect(t, hub.URL(user+":pw"), nats.Name(user), nats.Timeout(server.Patience))
	}
	teller := connect("teller")
	for _, subject := range []string{"shop.>", "pay"} {
		natsgo.Subscribe(t, teller, subject)
	}
	app := connect("app")
	natsgo.Subscribe(t, app, "orders.>")
	s.call(app, "STREAM.CREATE.ORDERS", `{"name": "ORDERS", "subjects": ["orders.>"]}`)
	runConsoleScript(t, "console-leaf.mjs", chromium, map[string]string{"hub": "http://" + own}, func(_, _ string) {})
}

const hubConfig = `
	server_name: hub
	console { listen: %q }
	leafnodes { listen: %q }
	authorization { timeout: 60 }
	jetstream { store_dir: store }
	system_account: SYS
	accounts {
		SYS { users: [
			{user: admin, password: pw}
			{user: support, password: pw, permissions: {publish: ["$SYS.REQ.SERVER.PING", "$SYS.REQ.SERVER.*.CONNZ"]}}
		] }
		SHOP {
			jetstream: enabled
			users: [{user: app, password: pw}]
			exports: [{stream: "orders.>"}, {stream: "news"}]
			imports: [{service: {account: BANK, subject: pay}}]
		}
		BANK {
			users: [{user: teller, password: pw}]
			exports: [{service: pay}]
			imports: [
				{stream: {account: SHOP, subject: "orders.>"}, prefix: shop}
				{stream: {account: SHOP, subject: news}, prefix: shop, allow_trace: true}
			]
		}
	}`

const leafConfig = `
	server_name: edge
	cluster { name: branch, listen: %q }
	system_account: SYS
	accounts { SYS {} }
	leafnodes { remotes: [{url: "nats://admin:pw@%s", account: SYS}] }`
