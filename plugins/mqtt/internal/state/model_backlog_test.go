package state_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/system/mqtt"
)

func TestRemainingFiltersGetTheirBacklogOnce(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testsize.Pick(12, 1000)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			onSite(t, func(s *site) { (&backlogModel{model: newModel(s, seed)}).run(seed%2 == 1) })
		})
	}
}

// backlogModel is a slow client of MQTT 5 that removes some of its overlapping filters while messages wait.
type backlogModel struct {
	*model
	client    *client
	remaining []string        // the filters
	published []packet        // all have a payload of their own
	received  []string        // the payloads
	open      map[uint16]bool // the identifiers of QoS 2 messages that wait for PUBREL
}

func (m *backlogModel) run(paged bool) {
	defer func() {
		if m.t.Failed() {
			m.t.Log(strings.Join(m.history, "\n"))
		}
	}()
	if !paged {
		m.other = nil // it would keep its settings
		m.reload(state.Settings{MaxAckPending: 1 + m.IntN(4)})
	}
	m.open = make(map[uint16]bool)
	m.resume()
	for _, i := range m.Perm(len(filters))[:4] {
		m.client.subscribe(filters[i], pick[byte](m.model, 1, 2))
		m.remaining = append(m.remaining, filters[i])
	}
	m.history = append(m.history, fmt.Sprint("subscribe ", m.remaining))
	for range 3 {
		for range 8 {
			m.history = append(m.history, pick(m.model, m.burst, m.burst, m.read, m.read, m.read, m.reconnect)())
		}
		m.history = append(m.history, m.removeFilter())
		if m.IntN(2) == 0 {
			m.history = append(m.history, m.reconnect())
		}
	}
	for m.respond() > 0 {
	}
	m.check()
	m.client.leave()
	m.node.open(5, connect{ID: "slow"}).leave()
	m.expectNothingLeft()
}

func (m *backlogModel) resume() {
	request := persistent("slow")
	request.Props.ReceiveMaximum = new(uint16(3))
	at := m.node
	if m.other != nil {
		at = pick(m.model, m.node, m.other)
	}
	m.client = at.open(5, request)
}

func (m *backlogModel) burst() string {
	first := len(m.published)
	for range 5 {
		p := message(pick(m.model, topics...), fmt.Sprint(len(m.published)), pick[byte](m.model, 1, 2))
		m.published = append(m.published, p)
	}
	m.node.publish(m.published[first:]...)
	return fmt.Sprint("publish ", describeAll(m.published[first:]))
}

func (m *backlogModel) read() string {
	m.respond()
	return fmt.Sprint("have ", m.received)
}

// respond answers the packets that have come, and returns their number.
func (m *backlogModel) respond() int {
	packets := m.client.received.take()
	for _, p := range packets {
		switch {
		case p.Type == mqtt.PUBLISH:
			if p.QoS < 2 || !m.open[p.ID] {
				m.received = append(m.received, p.Payload)
			}
			m.open[p.ID] = p.QoS == 2
			m.client.send(ack(mqtt.PUBACK+p.QoS-1, p.ID))
		case p.Type == mqtt.PUBREL:
			delete(m.open, p.ID)
			m.client.send(ack(mqtt.PUBCOMP, p.ID))
		case p.Type != mqtt.UNSUBACK:
			m.t.Fatalf("got %q\nlog: %q", describeAll(packets), m.log.take())
		}
	}
	return len(packets)
}

// reconnect discards the packets that the client has not read.
func (m *backlogModel) reconnect() string {
	m.client.vanish()
	restarts := m.IntN(3) == 0
	if restarts {
		m.crash()
		elapse(time.Second)
	}
	m.resume()
	return fmt.Sprint("reconnect, after a restart ", restarts)
}

func (m *backlogModel) removeFilter() string {
	i := m.IntN(len(m.remaining))
	removed := m.remaining[i]
	m.remaining = slices.Delete(m.remaining, i, i+1)
	m.client.send(packet{Type: mqtt.UNSUBSCRIBE, ID: 1, Filters: []filter{{Topic: removed}}})
	return "unsubscribe " + removed
}

// check leaves it open whether a message arrives that only removed filters match.
func (m *backlogModel) check() {
	var want []string
	seen := make(map[string]bool)
	for _, p := range m.published {
		if matchesTopic(m.remaining[0], p.Topic) {
			want = append(want, p.Payload)
		}
	}
	for _, payload := range m.received {
		m.equal("a second copy of "+payload, seen[payload], false)
		seen[payload] = true
	}
	m.equal("missing", slices.DeleteFunc(want, func(payload string) bool { return seen[payload] }), "[]")
}
