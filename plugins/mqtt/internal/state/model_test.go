package state_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestSessionsBehaveLikeThoseOfANaiveBroker(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testsize.Pick(4, 1000)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { onSite(t, func(s *site) { newModel(s, seed).run() }) })
	}
}

// model applies random operations to a site and to the naive broker, and compares what each client receives.
type model struct {
	*rand.Rand
	*site
	naive       naiveBroker
	other       *node // nil unless there are two servers
	connected   map[string]*client
	history     []string
	lastPayload int
}

var (
	levels  = map[string]byte{"four": 4, "five": 5, "other": 5}
	topics  = []string{"a", "a/b", "a/c", "b/b"}
	filters = []string{"a", "a/b", "a/+", "a/#", "+/b", "#"}
)

func pick[T any](m *model, from ...T) T { return from[m.IntN(len(from))] }

func newModel(s *site, seed uint64) *model {
	m := &model{
		Rand: rand.New(rand.NewPCG(seed, 0)), site: s, connected: make(map[string]*client),
		naive: naiveBroker{sessions: make(map[string]*naiveSession), retained: make(map[string]packet)},
	}
	if seed%2 == 1 {
		s.reload(inPages)
	}
	if seed%4 >= 2 {
		m.other = s.joinCluster()
	}
	return m
}

// inPages are settings with which only the first filter of a session has a consumer of its own.
var inPages = state.Settings{MaxAckPending: 40_000}

func (m *model) run() {
	defer func() {
		if m.t.Failed() {
			m.t.Log(strings.Join(m.history, "\n"))
		}
	}()
	ids := slices.Sorted(maps.Keys(levels))
	operations := []func(id string) string{
		m.subscribe, m.subscribe, m.subscribe, m.unsubscribe, m.publish, m.publish, m.publish, m.publish, m.disconnect,
	}
	for step := range 120 {
		id, operation := pick(m, ids...), pick(m, operations...)
		switch {
		case step%50 == 49:
			operation = m.restart
		case m.connected[id] == nil && m.IntN(2) == 0:
			continue
		case m.connected[id] == nil:
			operation = m.connect
		}
		m.history = append(m.history, id+": "+operation(id))
		m.compare()
	}
	m.restart("")
	for _, id := range ids {
		m.open(levels[id], connect{ID: id}).leave()
	}
	m.expectNothingLeft()
	m.expectLog()
}

func (m *model) randomMessage() packet {
	m.lastPayload++
	p := message(pick(m, topics...), fmt.Sprint(m.lastPayload), byte(m.IntN(3)))
	p.Retain = m.IntN(4) == 0
	if p.Retain && m.IntN(4) == 0 {
		p.Payload = ""
	}
	return p
}

func (m *model) connect(id string) string {
	request, lasts := connect{ID: id, Resume: m.IntN(5) > 0}, m.IntN(5) > 0
	if levels[id] == 4 {
		lasts = request.Resume
	} else if lasts {
		request.Props.SessionExpiryInterval = new(uint32(3600))
	}
	if m.IntN(2) == 0 {
		will := m.randomMessage()
		will.Payload += "will"
		request.Will = &will
	}
	at := m.node
	if m.other != nil {
		at = pick(m, m.node, m.other)
	}
	m.connected[id] = at.open(levels[id], request)
	m.equal("present", m.connected[id].present, m.naive.connect(id, levels[id], request.Resume, lasts, request.Will))
	return fmt.Sprintf("connect, resume %t, lasts %t, will %v", request.Resume, lasts, request.Will)
}

func (m *model) disconnect(id string) string {
	vanishes := m.IntN(2) == 0
	if vanishes {
		m.connected[id].vanish()
	} else {
		m.connected[id].leave()
	}
	delete(m.connected, id)
	m.naive.disconnect(id, vanishes)
	return fmt.Sprint("disconnect, vanishes ", vanishes)
}

func (m *model) restart(string) string {
	for id, c := range m.connected {
		c.leave()
		m.naive.disconnect(id, false)
	}
	clear(m.connected)
	m.site.restart()
	elapse(time.Second)
	return "restart"
}

func (m *model) subscribe(id string) string {
	f := naiveFilter{Topic: pick(m, filters...), QoS: byte(m.IntN(3))}
	var props properties
	if levels[id] == 5 {
		f.NoLocal = m.IntN(4) == 0
		f.RetainAsPublished = m.IntN(2) == 0
		f.RetainHandling = byte(m.IntN(3))
		f.id = pick(m, 0, 20+m.IntN(9))
	}
	if f.id != 0 {
		props.SubscriptionIdentifier = &f.id
	}
	m.equal("SUBACK", m.connected[id].request(props, f.filter), []byte{f.QoS})
	m.naive.subscribe(id, f)
	return fmt.Sprintf("subscribe %+v", f)
}

func (m *model) unsubscribe(id string) string {
	topic := pick(m, filters...)
	m.connected[id].unsubscribe(topic)
	delete(m.naive.sessions[id].filters, topic)
	return "unsubscribe " + topic
}

func (m *model) publish(id string) string {
	p := m.randomMessage()
	m.connected[id].Send(p)
	m.naive.publish(id, p)
	return fmt.Sprint("publish ", p)
}

// compare ignores the order, which MQTT does not fix between filters.
func (m *model) compare() {
	received := make(map[string][]string)
	for range 2 { // a message with QoS 2 is published only when its own client has been drained
		for id, c := range m.connected {
			received[id] = append(received[id], describeAll(c.drain())...)
		}
	}
	for id := range m.connected {
		s := m.naive.sessions[id]
		m.equal("messages of "+id, slices.Sorted(slices.Values(received[id])), slices.Sorted(slices.Values(s.due)))
		s.due = nil
	}
}
