package differential

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

var (
	mqttTopics  = []string{"a", "a/b", "a/b/c", "a/c", "a/", "a//c", "a/x.y", "b", "b/b", "/b", "$x/b"}
	mqttFilters = append([]string{"#", "+", "+/+", "+/b", "a/#", "a/+", "a/+/c", "a/b/#", "/#", "/+", "$x/#", "+/#"},
		mqttTopics...)
	// mqttSubjects cover the subjects of all topics.
	mqttSubjects = []string{"a", "a.>", "b", "b.>", "/.>", "$x.>"}
)

// TestRandomMQTTSequences runs the same MQTT 3.1.1 steps on both servers. It compares the responses, the deliveries to
// each client, and what a NATS subscriber sees.
func TestRandomMQTTSequences(t *testing.T) {
	t.Parallel()
	for seed := *firstSeed; seed < *firstSeed+(*seeds+2)/3; seed++ {
		t.Run(fmt.Sprintf("seed_%d", seed), func(t *testing.T) {
			t.Parallel()
			r := newMQTTRun(t, seed)
			steps := slices.Concat(
				slices.Repeat([]func(*mqttSession){r.publish}, 8),
				slices.Repeat([]func(*mqttSession){r.subscribe}, 4),
				[]func(*mqttSession){r.unsubscribe, r.publishFromNATS, r.leave, r.leave})
			for range 120 {
				switch s := oneOf(r.Rand, r.sessions); {
				case s.online:
					oneOf(r.Rand, steps)(s)
				case r.IntN(2) == 0:
					r.connect(s)
				}
				r.compareDeliveries()
			}
		})
	}
}

func oneOf[T any](r *rand.Rand, all []T) T { return all[r.IntN(len(all))] }

// An mqttBroker is one of the two servers.
type mqttBroker struct {
	name, addr string
	nats       *nats.Conn
	observed   chan *nats.Msg
	clients    map[string]*mqttClient
}

// An mqttSession models a client's state, only as far as needed to know how many deliveries to wait for.
type mqttSession struct {
	id            string
	online, clean bool
	will          *mqttMessage
	filters       map[string]byte
	due           int
}

type mqttRun struct {
	*rand.Rand
	t        *testing.T
	brokers  pair[*mqttBroker]
	sessions []*mqttSession
	retained map[string]bool
	steps    []string
}

func newMQTTRun(t *testing.T, seed uint64) *mqttRun {
	r := &mqttRun{Rand: rand.New(rand.NewPCG(seed, 1)), t: t, retained: map[string]bool{}}
	start := func(name, program string) *mqttBroker {
		b := &mqttBroker{
			name: name, addr: freeport.Addr(t), observed: make(chan *nats.Msg, 16), clients: map[string]*mqttClient{},
		}
		// nats-server can send a message to a client that has just left, and repeats it only after ack_wait.
		s := server.Start(t, server.Options{Program: program, Config: fmt.Sprintf(
			"jetstream { store_dir: data }\nmqtt { listen: %q, ack_wait: 5s }", b.addr)})
		b.nats = natsgo.Connect(t, s.URL(""), nats.NoEcho())
		for _, subject := range mqttSubjects {
			if _, err := b.nats.ChanSubscribe(subject, b.observed); err != nil {
				t.Fatal(err)
			}
		}
		natsgo.Flush(t, b.nats)
		return b
	}
	r.brokers = pair[*mqttBroker]{start("Trellis", server.Binary(t)), start("nats-server", referenceBinary)}
	for _, id := range []string{"one", "two", "three"} {
		r.sessions = append(r.sessions, &mqttSession{id: id, filters: map[string]byte{}})
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("steps:\n%s\nrepeat with: go test -C test/compat/differential -run TestRandomMQTT -first %d -seeds 1",
				strings.Join(r.steps, "\n"), seed)
		}
	})
	return r
}

func (r *mqttRun) step(format string, args ...any) {
	r.steps = append(r.steps, fmt.Sprintf(format, args...))
}

// compare stops the sequence unless both servers give the same result.
func (r *mqttRun) compare(operation string, f func(*mqttBroker) any) {
	r.t.Helper()
	if requireSame(r.t, "mqtt "+operation, both(r.brokers, f)); r.t.Failed() {
		r.t.FailNow()
	}
}

func (r *mqttRun) compareDeliveries() {
	for _, s := range r.sessions {
		if s.online {
			r.compare("deliveries to "+s.id, func(b *mqttBroker) any {
				return strings.Join(b.clients[s.id].deliveries(s.due), "; ")
			})
			s.due = 0
		}
	}
}

func (r *mqttRun) compareNATSMessage(sent mqttMessage) {
	r.compare(fmt.Sprint("NATS message with retain ", sent.retain), func(b *mqttBroker) any {
		m := natsgo.Await(r.t, "the NATS message on "+b.name, b.observed)
		return object{"subject": m.Subject, "reply": m.Reply, "header": m.Header, "data": string(m.Data)}
	})
}

func (r *mqttRun) message() mqttMessage {
	return mqttMessage{topic: oneOf(r.Rand, mqttTopics), payload: fmt.Sprint("m", len(r.steps))}
}

func (r *mqttRun) connect(s *mqttSession) {
	s.online, s.clean, s.will = true, r.IntN(4) == 0, nil
	if r.IntN(2) == 0 {
		// At QoS 0, because no response tells when a will has been stored.
		s.will = new(r.message())
	}
	if s.clean {
		s.filters, s.due = map[string]byte{}, 0
	}
	r.step("%s connects: clean %v, will %+v", s.id, s.clean, s.will)
	r.compare("connect", func(b *mqttBroker) (connAck any) {
		b.clients[s.id], connAck = dialMQTT(r.t, b.name, b.addr, s.id, s.clean, s.will)
		return connAck
	})
}

func (r *mqttRun) leave(s *mqttSession) {
	orderly := r.IntN(2) == 0
	r.step("%s leaves: DISCONNECT %v", s.id, orderly)
	r.brokers.trellis.clients[s.id].leave(orderly)
	r.brokers.reference.clients[s.id].leave(orderly)
	s.online = false
	if s.clean {
		clear(s.filters)
	}
	if !orderly && s.will != nil {
		r.expect(*s.will)
		r.compareNATSMessage(*s.will)
	}
}

func (r *mqttRun) publish(s *mqttSession) {
	m := r.message()
	m.qos, m.retain = byte(r.IntN(3)), r.IntN(3) == 0 && retainable(m.topic)
	if r.IntN(6) == 0 {
		m.payload = ""
	}
	r.step("%s publishes %+v", s.id, m)
	r.compare("publish", func(b *mqttBroker) any { return b.clients[s.id].publish(m) })
	r.expect(m)
	r.compareNATSMessage(m)
}

func retainable(topic string) bool { return topic[0] != '$' }

func (r *mqttRun) publishFromNATS(*mqttSession) {
	m := r.message()
	m.topic = oneOf(r.Rand, []string{"a", "a/b", "a/b/c", "b/b", "$x/b"})
	r.step("a NATS client publishes %+v", m)
	for _, b := range []*mqttBroker{r.brokers.trellis, r.brokers.reference} {
		natsgo.Publish(r.t, b.nats, strings.ReplaceAll(m.topic, "/", "."), m.payload)
		natsgo.Flush(r.t, b.nats)
	}
	r.expect(m)
}

func (r *mqttRun) subscribe(s *mqttSession) {
	var filters []string
	var qos []byte
	for _, i := range r.Perm(len(mqttFilters))[:1+r.IntN(2)] {
		filter := mqttFilters[i]
		s.filters[filter] = resubscribeQoS(s.filters[filter], byte(r.IntN(3)))
		filters, qos = append(filters, filter), append(qos, s.filters[filter])
		for topic := range r.retained {
			if topicMatches(filter, topic) {
				s.due++
			}
		}
	}
	if r.IntN(8) == 0 {
		filters, qos = append(filters, oneOf(r.Rand, []string{"a\tb", "$MQTT/#"})), append(qos, 1)
	}
	r.step("%s subscribes to %q at QoS %d", s.id, filters, qos)
	r.compare("subscribe", func(b *mqttBroker) any { return b.clients[s.id].subscribe(filters, qos) })
}

// resubscribeQoS never changes between QoS 1 and 2.
func resubscribeQoS(old, wanted byte) byte {
	if old > 0 && wanted > 0 {
		return old
	}
	return wanted
}

func (r *mqttRun) unsubscribe(s *mqttSession) {
	filter := oneOf(r.Rand, append(slices.DeleteFunc(slices.Sorted(maps.Keys(s.filters)), matchesParent), "unknown"))
	delete(s.filters, filter)
	r.step("%s unsubscribes from %s", s.id, filter)
	r.compare("unsubscribe", func(b *mqttBroker) any { return b.clients[s.id].unsubscribe(filter) })
}

func matchesParent(filter string) bool { return strings.HasSuffix(filter, "/#") }

// expect updates the model for a published message.
func (r *mqttRun) expect(m mqttMessage) {
	switch {
	case m.retain && m.payload == "":
		delete(r.retained, m.topic)
	case m.retain:
		r.retained[m.topic] = true
	}
	for _, s := range r.sessions {
		for filter, qos := range s.filters {
			if topicMatches(filter, m.topic) && (s.online || min(qos, m.qos) > 0) {
				s.due++
			}
		}
	}
}

func topicMatches(filter, topic string) bool {
	if topic[0] == '$' && filter[0] != '$' {
		return false
	}
	want, levels := strings.Split(filter, "/"), strings.Split(topic, "/")
	for i, level := range want {
		if level == "#" {
			return true
		}
		if i == len(levels) || level != "+" && level != levels[i] {
			return false
		}
	}
	return len(want) == len(levels)
}
