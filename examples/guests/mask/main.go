package main

import (
	guest "github.com/trellismq/trellis/sdk/guest/go"

	"github.com/trellismq/trellis/examples/transform-orders/orders"
)

var _ = guest.Serve(guest.Drivers{Transform: orders.Mask{}})

func main() {}
