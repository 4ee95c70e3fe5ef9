// Package testcluster runs a cluster of servers in the test's process.
//
//	c := testcluster.Start(t, testcluster.Options{Servers: 3})
//	sub, _ := c.Servers[0].Connect().SubscribeSync("orders")
//	c.Servers[1].AwaitInterest("$G", "orders", 1)
//	c.Link(c.Servers[0], c.Servers[1]).Cut()
//
// Routes use real TCP through a relay, so a test can cut, stall and heal the [Link] between any two servers. A stopped
// server keeps its ports and can be started again.
package testcluster
