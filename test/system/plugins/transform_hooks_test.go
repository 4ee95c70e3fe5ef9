//go:build integration

package plugins

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// shops has an account that exports a stream and a service, one that imports them, and a
// transform on each way.
const shops = `
accounts: {
  SHOP: { users: [ { user: shop, password: p } ], exports: [ { stream: "orders.>" }, { service: "price" } ] }
  DESK: { users: [ { user: desk, password: p } ], imports: [
    { stream: { account: SHOP, subject: "orders.>" }, prefix: in }
    { service: { account: SHOP, subject: price } }
  ] }
}
transforms: [
  { name: publish, driver: mapping, on: publish, accounts: SHOP, subjects: raw, emit: "orders.>", config: { mappings: { raw: orders.new } } }
  { name: export, driver: mapping, on: export, accounts: SHOP, subjects: orders.new, emit: "orders.>", config: { mappings: { orders.new: orders.exported } } }
  { name: import, driver: mapping, on: import, accounts: DESK, subjects: "in.orders.*", emit: "in.>", config: { mappings: { "in.orders.*": "in.imported.$1" } } }
  { name: deliver, driver: mapping, on: deliver, accounts: SHOP, subjects: [ orders.new, price ], emit: ">", config: { mappings: { orders.new: orders.delivered, price: price.asked } } }
]
`

func TestHooks(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: shops, Args: web.AnyPort})
	shop, desk := natsgo.Connect(t, s.URL("shop:p")), natsgo.Connect(t, s.URL("desk:p"))
	own, imported := natsgo.Subscribe(t, shop, "orders.>"), natsgo.Subscribe(t, desk, "in.>")
	if _, err := shop.Subscribe("price", func(m *nats.Msg) {
		if err := m.Respond([]byte(m.Subject)); err != nil {
			t.Error(err)
		}
	}); err != nil {
		t.Fatal(err)
	}
	natsgo.Flush(t, shop)
	natsgo.Publish(t, shop, "raw", "x")
	natsgo.Expect(t, own, "orders.delivered", "x")
	natsgo.Expect(t, imported, "in.imported.exported", "x")
	answer, err := desk.Request("price", nil, 20*time.Second)
	if err != nil || string(answer.Data) != "price.asked" {
		t.Errorf("answer %v, %v", answer, err)
	}
	metrics := web.Of(s, t).Get("/metrics").Body
	for _, name := range []string{"publish", "import", "export", "deliver"} {
		if !strings.Contains(metrics, `transform="`+name+`"} `) {
			t.Errorf("no figures of %s", name)
		}
	}
}
