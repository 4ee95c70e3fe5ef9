package memroutes

import (
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus/memnet"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
)

// Routes is a full mesh of servers. Its faults are those of the embedded network.
type Routes struct {
	*memnet.Net
	servers     []string
	subscribers sync.Map // the subject of a session to its server
}

// New returns the routes between the named servers, none of which is connected yet.
func New(servers []string) *Routes { return &Routes{Net: memnet.New(), servers: servers} }

// Connect starts the transport of a server. The caller closes it. An earlier transport of that server is cut off.
func (r *Routes) Connect(server string, log *slog.Logger) (*transport.Transport, error) {
	e := &endpoint{routes: r, name: server}
	started, err := transport.New(transport.Options{Name: server, Log: log, Connect: e.connect})
	e.transport.Store(started)
	return started, err
}

// receivers returns the servers that subscribe to a subject.
func (r *Routes) receivers(subject string) []string {
	if strings.HasSuffix(subject, ".hello") {
		return r.servers
	}
	if server, ok := r.subscribers.Load(subject); ok {
		return []string{server.(string)}
	}
	return nil
}

// endpoint is one run of a server's connection.
type endpoint struct {
	routes    *Routes
	name      string
	link      *memnet.Endpoint
	transport atomic.Pointer[transport.Transport] // nil while that starts
}

func (e *endpoint) connect(receive func(packet []byte)) (transport.Endpoint, error) {
	e.link = e.routes.Join(e.name)
	e.link.Listen(func(_ string, packet []byte) { receive(packet) }, e.routeClosed)
	return e, nil
}

func (e *endpoint) routeClosed(server string) {
	if t := e.transport.Load(); t != nil {
		t.Lost(server)
		t.Discover()
	}
}

// Subscribe implements transport.Endpoint.
func (e *endpoint) Subscribe(subject string) error {
	e.routes.subscribers.Store(subject, e.name)
	return nil
}

// Send implements transport.Endpoint.
func (e *endpoint) Send(batch []broker.Outgoing) error {
	for i := range batch {
		batch[i].Reached = true
		for _, to := range e.routes.receivers(string(batch[i].Subject)) {
			if to != e.name {
				e.link.Send(to, slices.Clone(batch[i].Body))
			}
		}
	}
	return nil
}

// Close implements transport.Endpoint.
func (*endpoint) Close() {}
