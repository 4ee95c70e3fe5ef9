//go:build simulation

package simulation

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

var _ = register(&features, feature{
	name: "client events", share: 0.25, start: startClientEvents,
	covers: []string{"kind forEvents", "source core/delivery/client_events.go"},
	config: func(_ *world, c *configuration) {
		c.app = append(c.app, "client_events: [connect, disconnect, subscribe]")
		c.users = append(c.users, "{user: visitor, password: visitor}")
	},
})

// clientEvent is the part of an event that identifies it within one run of its server.
type clientEvent struct {
	Type, Server, User string
	Connection         uint64 `json:"connection_id"`
}

// visits has clients that come and go, and a stream for their events.
type visits struct {
	*stream

	mu       sync.Mutex
	expected map[clientEvent]int // a server that restarts gives the same connection IDs again
}

var visitEvents = []string{"connect", "subscribe", "disconnect"}

func startClientEvents(w *world, d dice) {
	config := jetstream.StreamConfig{Name: "EVENTS", Subjects: []string{"$CLIENT.>"}}
	if w.hasDatabase() && d.chance(0.6) {
		config = inDatabase(config)
	}
	v := &visits{stream: w.addFixedStream(config), expected: make(map[clientEvent]int)}
	w.plain = append(w.plain, v)
	w.repeat("visitors", poll/5, 3*poll, func(d dice) {
		_, _ = v.visit(d) // it may fail during faults
	})
	w.finally("the events of a new visitor", v.unlessForfeited(func() error {
		before, err := v.stored()
		if err != nil {
			return err
		}
		events, err := v.visit(d)
		if err != nil {
			return err
		}
		time.Sleep(time.Second)
		after, err := v.stored()
		for _, e := range events {
			if err == nil && after[e] == before[e] {
				return fmt.Errorf("the stream lacks %v", e)
			}
		}
		return err
	}))
}

// visit connects, subscribes and leaves, and returns the events that this must cause.
func (v *visits) visit(d dice) (events []clientEvent, err error) {
	s := pick(d, v.w.servers...)
	conn, err := s.connectOnce("visitor")
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	id, err := conn.GetClientID()
	if err != nil {
		return nil, err
	}
	v.mu.Lock()
	for _, kind := range visitEvents {
		e := clientEvent{Type: kind, Server: s.name, User: "visitor", Connection: id}
		v.expected[e]++
		events = append(events, e)
	}
	v.mu.Unlock()
	if _, err := conn.SubscribeSync("visited"); err != nil {
		return nil, err
	}
	return events, conn.FlushTimeout(requestTimeout)
}

// stored counts the visitors' events in the stream. None may be there twice, or before an earlier one of its visit.
func (v *visits) stored() (map[clientEvent]int, error) {
	counts, payloads := make(map[clientEvent]int), make(map[string]bool)
	err := v.read(v.w.admin, func(sequence uint64, m jetstream.Msg) {
		var e clientEvent
		must(json.Unmarshal(m.Data(), &e))
		if e.User != "visitor" {
			return
		}
		if payloads[string(m.Data())] { // it has the time
			v.w.violate(duplicated, "%s has %s again as %d", v.name, m.Data(), sequence)
		}
		payloads[string(m.Data())] = true
		counts[e]++
		later := e
		for _, later.Type = range visitEvents[slices.Index(visitEvents, e.Type)+1:] {
			if counts[later] > 0 && !v.w.disturbed.Load() && v.count(e) == 1 {
				v.w.violate(reordered, "%s has %v before %v", v.name, later, e)
			}
		}
	})
	return counts, err
}

func (v *visits) count(e clientEvent) int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.expected[e]
}

// missing must be called after the visits have ended.
func (v *visits) missing() (missing []string) {
	if v.isForfeited() {
		return nil
	}
	var counts map[clientEvent]int
	v.w.await("a replay of "+v.name, func() (err error) {
		counts, err = v.stored()
		return err
	})
	for e, expected := range v.expected {
		if counts[e] < expected {
			missing = append(missing, fmt.Sprint(e))
		}
	}
	return missing
}

func (v *visits) confirmations() int { return len(v.expected) }
