package simulation

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/streams/replication/consensus/memnet"
	"github.com/trellismq/trellis/internal/streams/replication/transport"
)

// network stands in for the routes between the servers.
type network struct {
	*memnet.Net
	servers     []string
	subscribers sync.Map // the subject of a session to its server
}

// endpoint is one run of a server's connection.
type endpoint struct {
	network   *network
	name      string
	link      *memnet.Endpoint
	transport atomic.Pointer[transport.Transport] // nil while that starts
}

func (n *network) connect(name string, receive func([]byte)) *endpoint {
	e := &endpoint{network: n, name: name, link: n.Join(name)}
	e.link.Listen(func(_ string, packet []byte) { receive(packet) }, func(server string) {
		if t := e.transport.Load(); t != nil {
			t.Lost(server)
			t.Discover()
		}
	})
	return e
}

func (e *endpoint) Subscribe(subject string) error {
	e.network.subscribers.Store(subject, e.name)
	return nil
}

func (e *endpoint) Send(batch []broker.Outgoing) error {
	for i := range batch {
		batch[i].Reached = true
		for _, to := range e.network.receivers(string(batch[i].Subject)) {
			if to != e.name {
				e.link.Send(to, slices.Clone(batch[i].Body))
			}
		}
	}
	return nil
}

func (*endpoint) Close() {}

func (n *network) receivers(subject string) []string {
	if strings.HasSuffix(subject, ".hello") {
		return n.servers
	}
	if server, ok := n.subscribers.Load(subject); ok {
		return []string{server.(string)}
	}
	return nil
}
