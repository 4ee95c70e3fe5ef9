// Package testcluster runs a cluster of servers in the test's process.
//
//	c := testcluster.Start(t, testcluster.Options{Servers: 3})
//	sub, _ := c.Servers[0].Connect().SubscribeSync("orders")
//	c.Servers[1].AwaitInterest("$G", "orders", 1)
//	c.Link(c.Servers[0], c.Servers[1]).Cut()
//
// Inside vnet.Test, each server is a host of the in-memory network, and a test can cut, stall and heal the link between
// any two. Elsewhere they use real sockets. A stopped server keeps its ports and can be started again.
package testcluster
