package consumer_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestConsumerDeliversLikeANaiveOne(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testsize.Pick(36, 2000)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			onStreamWith(t, setup{longReplies: seed%5 == 0}, func(s *stream) { newModel(s, seed).run() })
		})
	}
}

// model applies random operations to a consumer and to the naive one, and compares their deliveries and states.
type model struct {
	*rand.Rand
	*stream
	naive    naiveConsumer
	inbox    *inbox          // nil while a push consumer has no subscriber
	held     map[int]message // the client's latest delivery of each sequence
	history  []string
	fragile  bool // some messages fail in a deliver transform
	lastBody int
}

func newModel(s *stream, seed uint64) *model {
	m := &model{Rand: rand.New(rand.NewPCG(seed, 0)), stream: s, held: make(map[int]message)}
	c := durable()
	c.AckPolicy = []api.AckPolicy{api.AckExplicit, api.AckAll, api.AckNone}[seed%3]
	c.FilterSubject = []string{"", "s.a"}[m.IntN(2)]
	if c.AckPolicy != api.AckNone {
		c.AckWait = 2370 * time.Millisecond // no small multiple of it is a whole second
		c.MaxAckPending = []int{2, 5, 100}[m.IntN(3)]
	}
	if seed%2 == 0 {
		c.DeliverSubject = "out"
		m.fragile = c.AckPolicy != api.AckNone
	} else {
		m.inbox = s.newInbox()
	}
	if m.fragile {
		s.install(transform.OnDeliver, "s.")
	}
	s.create(c)
	m.naive = naiveConsumer{config: c, now: time.Now(), unacked: make(map[int]*naiveDelivery)}
	return m
}

func (m *model) run() {
	defer func() {
		if m.t.Failed() {
			m.t.Logf("%+v\n%s", m.naive.config, strings.Join(m.history, "\n"))
		}
	}()
	operations := []func() string{
		m.addMessages, m.addMessages, m.addMessages, m.ask, m.ask, m.ask, m.respond, m.respond, m.respond, m.respond,
		m.wait, m.wait, m.toggleFailure, m.administer,
	}
	for range 70 {
		done := operations[m.IntN(len(operations))]()
		if done == "" {
			continue
		}
		m.history = append(m.history, done)
		m.naive.deliver()
		m.compare()
	}
}

// Each operation returns its description, or "" if it was not possible.

func (m *model) addMessages() string {
	var added []message
	for range 1 + m.IntN(3) {
		m.lastBody++
		body := fmt.Sprint([]string{"m", "m", "fragile"}[m.IntN(3)], m.lastBody)
		added = append(added, message{subject: []string{"s.a", "s.a", "s.b"}[m.IntN(3)], body: body})
	}
	m.stream.addMessages(added...)
	m.naive.messages = append(m.naive.messages, added...)
	return fmt.Sprint("add ", added)
}

func (m *model) ask() string {
	n := &m.naive
	switch {
	case !n.config.Push() && n.wanted == 0:
		const expiry = 3500 * time.Millisecond
		n.wanted = 1 + m.IntN(4)
		n.expiresAt = n.now.Add(expiry)
		m.publish(m.inbox.pullRequest(fmt.Sprintf(`{"batch":%d,"expires":%d}`, n.wanted, expiry)))
		return fmt.Sprint("pull ", n.wanted)
	case n.config.Push() && m.inbox == nil:
		m.inbox = m.listen(n.config.DeliverSubject)
		n.wanted = math.MaxInt
		return "subscribe"
	case n.config.Push() && m.IntN(4) == 0:
		m.inbox.leave()
		m.inbox = nil
		n.wanted = 0
		return "unsubscribe"
	}
	return ""
}

func (m *model) respond() string {
	n := &m.naive
	var open []int
	for seq, d := range n.unacked {
		if d.seenAt != 0 {
			open = append(open, seq)
		}
	}
	if len(open) == 0 {
		return ""
	}
	slices.Sort(open)
	seq := open[m.IntN(len(open))]
	d := n.unacked[seq]
	body := []string{"+ACK", "+ACK", "", "+TERM", "-NAK", "+WPI"}[m.IntN(6)]
	switch {
	case body != "-NAK" && body != "+WPI":
		n.acknowledge(seq, d.seenAt)
	case d.dueAt.IsZero():
		return ""
	case body == "-NAK":
		n.repeat(seq)
	default:
		d.dueAt = n.now.Add(n.config.AckWait)
	}
	m.equal("confirmed", m.confirmed(m.held[seq].reply, body), true)
	return fmt.Sprintf("answer %q to message %d", body, seq)
}

func (m *model) wait() string {
	d := time.Duration(1+m.IntN(3)) * time.Second
	elapse(d)
	m.naive.elapse(d)
	return fmt.Sprint("wait ", d)
}

func (m *model) toggleFailure() string {
	if !m.fragile {
		return ""
	}
	m.naive.failing = !m.naive.failing
	m.failing.Store(m.naive.failing)
	return fmt.Sprint("the transform fails: ", m.naive.failing)
}

func (m *model) administer() string {
	n, c := &m.naive, must(m.Get("C"))
	switch choice := m.IntN(4); {
	case choice == 0:
		n.config.PauseUntil = n.now.Add(1750 * time.Millisecond)
		m.check(c.Pause(m.t.Context(), n.config.PauseUntil))
		return "pause"
	case choice == 1 && n.config.AckPolicy != api.AckNone:
		n.config.MaxAckPending = 1 + m.IntN(6)
		m.create(n.config)
		return fmt.Sprint("max_ack_pending ", n.config.MaxAckPending)
	case m.fragile: // which deliveries have failed is not stored
		return ""
	case choice == 2:
		seq := 1 + m.IntN(len(n.messages)+1)
		must(c.Reset(m.t.Context(), uint64(seq)))
		n.reset(seq)
		return fmt.Sprint("reset to ", seq)
	case len(n.again) == 0: // the order of redeliveries is not stored
		m.restart()
		if !n.config.Push() {
			n.wanted = 0
		}
		return "restart"
	}
	return ""
}

func (m *model) compare() {
	var got []string
	if m.inbox != nil {
		for _, received := range m.inbox.take() {
			if d := received.metadata(); d.StreamSeq != 0 {
				m.held[int(d.StreamSeq)] = received
				got = append(got,
					describeDelivery(received.body, int(d.StreamSeq), int(d.ConsumerSeq), int(d.Deliveries)))
			}
		}
	}
	n, info := &m.naive, m.info()
	m.equal("deliveries", got, n.sent)
	m.history = append(m.history, n.sent...)
	n.sent = nil
	m.equal("num_ack_pending", info.NumAckPending, len(n.unacked))
	m.equal("num_pending", info.NumPending, len(n.remaining()))
	m.equal("consumer sequence", info.Delivered.Consumer, n.position)
	m.equal("paused", info.Paused, n.now.Before(n.config.PauseUntil))
	m.equal("has a client", info.NumWaiting > 0 || info.PushBound, n.wanted > 0)
}
