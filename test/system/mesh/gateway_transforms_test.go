//go:build integration

package mesh

import (
	"context"
	"fmt"
	"testing"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// gatewayStamp appends the hook and the server's name to each payload.
type gatewayStamp struct{ server string }

func (gatewayStamp) Describe() transform.Description {
	return transform.Description{
		Name: "stamp", Summary: "stamps payloads", Reads: transform.Payload, Writes: transform.Payload,
		Options: noOptions, Hooks: transform.OnPublish | transform.OnImport | transform.OnDeliver,
	}
}

func (s gatewayStamp) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return s, nil
}
func (gatewayStamp) Close(context.Context) error { return nil }

func (s gatewayStamp) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		payload := fmt.Appendf(nil, "%s %v@%s", m.Payload, batch.Hook, s.server)
		answer.Alter(transform.Payload, &transform.Message{Payload: payload})
	}
	return nil
}

func TestTransformsRunOnceAcrossAGateway(t *testing.T) {
	vnet.Test(t, testTransformsRunOnceAcrossAGateway)
}

func testTransformsRunOnceAcrossAGateway(t *testing.T) {
	const config = gatewayShops + `transforms: [
	  {name: stamp, driver: stamp, on: [publish, import, deliver], subjects: [news, shop.news], timeout: "30s"}]
`
	c := testcluster.Start(t, testcluster.Options{})
	a := c.ReserveCluster("A", 1, settings{Config: config})[0]
	far := c.ReserveCluster("B", 2, settings{Config: config, Gateways: []string{testcluster.Remote(a)}})
	for _, s := range c.Servers {
		drivers := testcluster.Drivers()
		drivers.Transform = append(drivers.Transform, gatewayStamp{s.Name})
		s.Drivers = &drivers
		s.Start()
	}
	c.AwaitSuperCluster()
	nc := a.Connect(as("shop"))
	for _, s := range far { // one of them is behind a route
		shop, desk := s.Connect(as("shop")), s.Connect(as("desk"))
		direct, imported := natsgo.Subscribe(t, shop, "news"), natsgo.Subscribe(t, desk, "shop.news")
		natsgo.Subscribe(t, shop, s.Name) // announced after the others
		a.AwaitGatewayInterest("SHOP", s.Name, 1)
		for i := range 20 {
			natsgo.Publish(t, nc, "news", fmt.Sprint(i))
			natsgo.Expect(t, direct, "news", fmt.Sprintf("%d publish@n1 deliver@%s", i, s.Name))
			natsgo.Expect(t, imported, "shop.news", fmt.Sprintf("%d publish@n1 import@%s deliver@%[2]s", i, s.Name))
		}
	}
}
