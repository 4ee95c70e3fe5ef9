package jetstream

import (
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// An operator drains a server by stepping down a stream and then each of its consumers, and every step moves the whole
// stream. So the replicas remember where the series began, and avoid that server.

// drainMemory is how long after the last step-down a series goes on.
const drainMemory = 10 * time.Minute

// drainedServer is the server at which the latest series of step-downs began.
type drainedServer struct {
	mu    sync.Mutex
	name  string
	until time.Time
}

// stepDownReport is the message between the replicas.
type stepDownReport struct {
	ID      meta.ID `json:"id"`
	Drained string  `json:"drained"`
}

func (d *drainedServer) set(name string, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.name = name
	d.until = now.Add(drainMemory)
}

// get returns the server, or "" if there is none.
func (d *drainedServer) get(now time.Time) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now.After(d.until) {
		return ""
	}
	return d.name
}

// reportStepDown names the drained server to all replicas.
func (l *localCopy) reportStepDown(drained string) {
	l.drained.set(drained, l.env.Clock.Now())
	l.notifyHolders(methodStepDown, stepDownReport{l.ID(), drained})
}

// notifyHolders sends a report to the other servers that hold the stream.
func (l *localCopy) notifyHolders(method string, report any) {
	c := l.cluster
	for _, server := range c.onlineOf(l.Assignment().Holders()) {
		if server != c.name {
			c.Transport.Notify(server, method, wire.MustMarshal(report))
		}
	}
}

func (c *cluster) receiveStepDown(from string, text []byte) {
	var report stepDownReport
	if err := json.Unmarshal(text, &report); err != nil {
		c.js.Log.Warn("Received an invalid report of a step-down", "server", from, "error", err)
		return
	}
	if l := c.localCopy(report.ID); l != nil {
		l.drained.set(report.Drained, l.env.Clock.Now())
	}
}

// prefer narrows a list of servers to those that meet a condition, if any does.
func prefer(servers []string, meets func(server string) bool) []string {
	if !slices.ContainsFunc(servers, meets) {
		return servers
	}
	return slices.DeleteFunc(servers, func(server string) bool { return !meets(server) })
}
