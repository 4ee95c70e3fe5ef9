//go:build integration

package jscluster

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestTenantsStepDownLosesNoImportThroughAServerThatHasNotLoadedIt(t *testing.T) {
	forEachSource(t, func(t *testing.T, tenant string, resolves bool, config string) {
		const count = 1200 // 0.3 seconds' worth
		c := reserveTenantCluster(t, 4, resolves, config)
		edge := c.Servers[3]
		edge.Settings.Config += "jetstream: disabled\n"
		c.start()
		app := connect(t, c.Servers[0], tenant)
		app.must("STREAM.CREATE.NEWS", `{"name":"NEWS","subjects":["news.>"],"num_replicas":3,"storage":"memory"}`, nil)
		app.settled("NEWS")
		time.Sleep(time.Second) // for the interest

		shop := wire.Ready(t, edge.Addr, `"user":"shop"`, `"pass":"shop"`)
		var publisher sync.WaitGroup
		flood(t, shop.Raw(), wire.Pub("news."+tenant+".sale", "tea"), count, &publisher)
		time.Sleep(50 * time.Millisecond)
		app.stepDown("NEWS")
		publisher.Wait()
		app.awaitMessages("NEWS", count)
		if edge.Node().Broker().Sessions().Dispatcher().HasAccount(tenant) {
			t.Error("the publisher's server has loaded the tenant")
		}
	})
}

func TestTenantsLeafNodeHoldsOnlyItsImportsOnAHubServerThatHasNotLoadedIt(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveTenantCluster(t, 3, false, customers(10, ""))
		addr := c.Servers[0].ReserveLeafAddr()
		c.Servers[0].Settings.Config += fmt.Sprintf("leafnodes { listen: %q }", addr)
		c.start()
		shop := connect(t, c.Servers[1], "shop")
		if refusal := dialHoldingLeaf(t, addr, "c-1").hold(1, "news.>"); refusal != "" {
			t.Fatal(refusal)
		}
		if took := shop.timeToPublish("news.c-2.sale") + shop.timeToPublish("news.sale"); took > time.Second {
			t.Errorf("unrelated publishes took %v", took)
		}
		vnet.ExpectDuration(t, 4*time.Second, 6*time.Second, func() { shop.timeToPublish("news.c-1.sale") })
	})
}
