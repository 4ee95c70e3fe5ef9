package main

import (
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/examples/transform-orders/orders"
	"github.com/trellismq/trellis/sdk/transform"
)

// drivers lists the drivers that are compiled in. There is no authenticator, so clients need no credentials.
var drivers = daemon.Drivers{Transform: []transform.Driver{orders.JSON{}, orders.Tenant{}}}

func main() { daemon.Main(drivers) }
