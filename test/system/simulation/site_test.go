//go:build simulation

package simulation

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
)

// site is the place of a world in a run of planned changes: a hub, or the leaf cluster that connects to it.
type site struct {
	name      string // of its cluster and its JetStream domain
	hub, leaf *world // the other side, if any
	// shared is the stream to which the other side's clients publish too, or nil.
	shared *stream
}

// newSites returns a hub, and in most seeds a leaf cluster.
func newSites(seed uint64) []*world {
	hub := &world{seed: seed, site: &site{name: "hub"}, offered: []string{"slow disks"}}
	d := hub.dice("sites")
	if d.chance(0.4) {
		hub.addServers("n", pick(d, 3, 3, 5))
		return []*world{hub}
	}
	// The leaf cluster has fast disks, because a hub limits how long it holds its publishers for one.
	leaf := &world{seed: d.Uint64(), site: &site{name: "edge", hub: hub}}
	hub.site.leaf = leaf
	hub.addServers("n", pick(d, 1, 3, 3))
	leaf.addServers("e", 3)
	return []*world{hub, leaf}
}

// config returns lines for the configuration of each server.
func (s *site) config() string {
	const lameDuck = "lame_duck_grace_period: 1s\nlame_duck_duration: 30s\n"
	if s.hub == nil {
		return lameDuck + `leafnodes { listen: "NAME:7422" }`
	}
	var urls []string
	for _, hub := range s.hub.servers {
		urls = append(urls, fmt.Sprintf(`"nats://app:app@%s:7422"`, hub))
	}
	return lameDuck + fmt.Sprintf("leafnodes { remotes: [{urls: [%s], account: APP}] }", strings.Join(urls, ", "))
}

// jetStreamOptions continues the block jetstream. In some seeds the leader queues are so small that they fill up.
func (w *world) jetStreamOptions() string {
	options := ", domain: " + w.site.name
	if w.dice("small queues").chance(0.3) {
		options += ", max_buffered_size: 12KB"
	}
	return options
}

// linkToHub gives each server of a leaf cluster its own distance from the hub, so that the hub's copies of one message
// arrive at different times.
func (w *world) linkToHub() {
	d := w.dice("leaf links")
	for _, s := range w.servers {
		latency := between(d, time.Millisecond, 40*time.Millisecond)
		for _, hub := range w.site.hub.servers {
			w.network.Link(s.name, hub.name).SetLatency(latency)
		}
	}
}

// awaitConnections waits until all servers are healthy, and those of a leaf cluster have their hub's interest.
func (w *world) awaitConnections() {
	w.await("all servers to be healthy", w.healthy)
	if w.site.hub == nil {
		return
	}
	for _, s := range w.servers {
		w.await(s.name+" to connect to the hub", s.hasHub)
	}
	time.Sleep(3 * poll) // of virtual time: several round trips, for the subscriptions
}

func (s *server) hasHub() error {
	body, err := s.get("/leafz")
	if err != nil {
		return err
	}
	var leafz struct{ Leafnodes int }
	must(json.Unmarshal(body, &leafz))
	if leafz.Leafnodes == 0 {
		return errors.New("it has no leaf node connection")
	}
	return nil
}
