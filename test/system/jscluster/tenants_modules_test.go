//go:build integration

package jscluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/system/mqtt"
	"github.com/trellismq/trellis/test/system/plugins/probe"
)

// startTenantsWithMQTT returns a cluster and the MQTT address of each server.
func startTenantsWithMQTT(t *testing.T, size int, config string) (c *tenantCluster, addrs []string) {
	c = reserveTenantCluster(t, size, false, "")
	for _, s := range c.Servers {
		addr := s.ReserveLeafAddr()
		addrs = append(addrs, addr)
		c.base[s.Name] += fmt.Sprintf("mqtt { listen: %q }\n", addr)
		s.Settings.Config = c.base[s.Name] + config
	}
	if size == 1 {
		c.Servers[0].Start()
	} else {
		c.start()
	}
	return c, addrs
}

// retainAndRead stores a retained message of the tenant c-1, and gets it back.
func retainAndRead(t *testing.T, addr, payload string) {
	t.Helper()
	device := mqtt.Open(t, addr, 5, mqtt.Connect{ID: "device", User: "c-1", Password: "c-1"})
	defer device.Disconnect()
	device.Publish(mqtt.Packet{Topic: "state", Payload: payload, QoS: 1, Retain: true})
	device.Subscribe("state", 0)
	device.Receive("state", payload)
}

func TestMQTTServesAnAccountThatWasRemovedAndHasReturned(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, addrs := startTenantsWithMQTT(t, 1, customers(10, "")+"accounts { c-1 { jetstream: enabled } }")
		retainAndRead(t, addrs[0], "configured")
		c.reload(customers(10, ""))
		retainAndRead(t, addrs[0], "back in the template")
		c.reload(anyAccount)
		c.reload(customers(10, ""))
		retainAndRead(t, addrs[0], "the template is back")
	})
}

func TestPurgedTenantOfMQTTIsForgotten(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, addrs := startTenantsWithMQTT(t, 3, customers(10, ""))
		retainAndRead(t, addrs[0], "one")
		retainAndRead(t, addrs[1], "two")
		time.Sleep(time.Second)
		connect(t, c.Servers[2], "sys").must("ACCOUNT.PURGE.c-1", "", nil)
		time.Sleep(time.Minute)
		for _, s := range c.Servers {
			awaitTenants(t, s)
		}
		retainAndRead(t, addrs[0], "three")
	})
}

func TestTenantThatMQTTHasRefusedIsForgotten(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, addrs := startTenantsWithMQTT(t, 1, `account_templates { customer { match: "c-*" } }
			auth: [{ driver: userpass }, { driver: directory, accounts: ["c-*"] }]`)
		device := mqtt.Dial(t, addrs[0], 5)
		if ack := device.Connect(mqtt.Connect{ID: "device", User: "c-1", Password: "c-1"}); ack.Code == 0 {
			t.Fatal("MQTT accepts a client without JetStream")
		}
		time.Sleep(time.Minute)
		awaitTenants(t, c.Servers[0])
	})
}

// expectLookup checks the result of a transform's look-up in the bucket "customers".
func expectLookup(t *testing.T, nc *nats.Conn, key, want string) {
	t.Helper()
	results := natsgo.Subscribe(t, nc, "call.lookup")
	natsgo.Publish(t, nc, "call.lookup", key)
	natsgo.Expect(t, results, "call.lookup", want)
}

func TestTenantWhoseMessagesCausedLookupsIsForgotten(t *testing.T) {
	for _, accounts := range []string{"c-*", "c-1"} {
		t.Run(accounts, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := reserveTenantCluster(t, 3, false, customers(10, "")+fmt.Sprintf(`transforms: [{
					name: enrich, driver: probe, on: publish, subjects: "call.>", accounts: [%q]
					grants { kv: [customers] } }]`, accounts))
				for _, s := range c.Servers {
					s.Drivers.Transform = append(s.Drivers.Transform, probe.Driver{})
				}
				c.start()
				visit := func(s *testcluster.Server, want string) {
					app := connect(t, s, "c-1")
					defer app.nc.Close()
					expectLookup(t, app.nc, "ann", want)
				}
				visit(c.Servers[0], "missing")
				visit(c.Servers[1], "missing")
				time.Sleep(time.Minute)
				for _, s := range c.Servers {
					awaitTenants(t, s)
				}

				app := connect(t, c.Servers[2], "c-1")
				app.must("STREAM.CREATE.KV_customers",
					`{"name":"KV_customers","subjects":["$KV.customers.>"],"max_msgs_per_subject":1}`, nil)
				_, err := app.nc.Request("$KV.customers.ann", []byte("gold"), time.Minute)
				check(t, err)
				for _, s := range c.Servers {
					visit(s, "gold")
				}
			})
		})
	}
}
