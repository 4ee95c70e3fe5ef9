//go:build integration

package plugins

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// Somebody else's driver says what accounts are: who may connect to them, and what they offer to each other.
func TestResolver(t *testing.T) {
	t.Parallel()
	t.Run("process", func(t *testing.T) { testResolver(t, fmt.Sprintf("process: %q, args: [tenants]", program(t))) })
	t.Run("wasm", func(t *testing.T) {
		testsize.FullOnly(t)
		t.Parallel()
		module := runtimes.Guest{
			Package: "github.com/trellismq/trellis/examples/auth-tenants/tenants", Contract: "Auth", Driver: "driver.Driver{}",
		}.Build(t, t.TempDir())
		if out, ok := command(t, t.TempDir(), "plugin", "inspect", module); !ok { // compiles it, so that the server starts in time
			t.Fatal(out)
		}
		testResolver(t, fmt.Sprintf("wasm: %q", module))
	})
}

func testResolver(t *testing.T, place string) {
	configuration := fmt.Sprintf(`
		authorization { users: [ { user: derek, password: derek-secret } ] }
		auth: [ { %s, config: { tenants: [
			{ name: shop, key: shop-secret, connections: 2, offers: "orders.>" }
			{ name: bank, key: bank-secret, takes: shop }
		] } }, { driver: userpass } ]`, place)
	s := server.Start(t, server.Options{Config: configuration})
	derek := natsgo.Connect(t, s.URL("derek:derek-secret"))
	bank := natsgo.Connect(t, s.URL(""), nats.UserInfo("bob@bank", "bank-secret"))
	seen, apart := natsgo.Subscribe(t, bank, ">"), natsgo.Subscribe(t, derek, ">")
	shop := natsgo.Connect(t, s.URL(""), nats.UserInfo("ann@shop", "shop-secret"))
	natsgo.Publish(t, shop, "stock", "not offered")
	natsgo.Publish(t, shop, "orders.new", "tea")
	natsgo.Expect(t, seen, "orders.new", "tea")
	natsgo.Publish(t, derek, "alone", "x")
	natsgo.Expect(t, apart, "alone", "x")

	one := func() error {
		nc, err := nats.Connect(s.URL(""), nats.UserInfo("ann@shop", "shop-secret"), nats.Timeout(server.Patience))
		if err == nil {
			t.Cleanup(nc.Close)
		}
		return err
	}
	if err := one(); err != nil {
		t.Error(err)
	}
	if err := one(); err == nil || !strings.Contains(err.Error(), "maximum account active connections exceeded") {
		t.Errorf("the third of two: %v", err)
	}
	if line := s.Reload(strings.Replace(configuration, "connections: 2", "connections: 3", 1)); line.Level != "INF" {
		t.Fatal(line.Raw)
	}
	if err := one(); err != nil {
		t.Errorf("the third of three: %v", err)
	}
}
