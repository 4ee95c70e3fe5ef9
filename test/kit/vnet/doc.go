// Package vnet runs tests on virtual time and an in-memory network.
//
//	func TestFailover(t *testing.T) { vnet.Test(t, testFailover) }
//
// Inside [Test], the other packages of the kit use that network by themselves. A test that opens a connection or a
// listener directly does so through [Local], [Connect], [Listen] or [HTTPClient], which also work in real time.
//
// Each [Host] has a name that resolves to its own IP address. Loopback addresses and Unix sockets are shared by all
// hosts. A connection crosses the [Link] between the host that dials and the host that listens, whatever its address.
//
// Time advances only while every goroutine waits for a channel, a timer, a sync.Cond, a sync.WaitGroup or this
// network. So it stands still for ever if a goroutine waits for a real socket, or for a sync.Mutex whose holder waits
// for time to pass. The watchdog then ends the process with the stacks of all goroutines.
//
// Links have a latency, or a loop of requests would stop the clock. Clients hold a mutex during their handshake and
// while they write, so the latency applies neither to a connection's first writes nor to a full buffer.
package vnet
