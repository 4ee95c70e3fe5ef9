//go:build integration

package model

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"
)

// never is longer than any run.
const never = 24 * time.Hour

var (
	subjects = []string{"s.a.x", "s.a.y", "s.b.x", "s.b.y"}
	filters  = append([]string{"", "", "s.a.*", "s.b.*"}, subjects...)
)

// moves has each move as often as it is likely.
var moves = slices.Concat(
	times(130, (*history).publish), times(20, (*history).read), times(12, (*history).deleteMessage), times(6, (*history).purgeStream),
	times(6, (*history).updateStream), times(1, (*history).replaceStream), times(20, (*history).createConsumer),
	times(110, ofConsumer((*history).fetch)), times(170, ofConsumer((*history).answer)),
	times(4, ofConsumer((*history).updateConsumer)), times(4, ofConsumer((*history).deleteConsumer)),
	times(1, (*history).stop), times(2, (*history).kill),
)

func times(n int, move func(*history)) []func(*history) {
	return slices.Repeat([]func(*history){move}, n)
}

func ofConsumer(move func(*history, *consumer)) func(*history) {
	return func(h *history) {
		if len(h.consumers) > 0 {
			move(h, pick(h, h.consumers...))
		}
	}
}

func pick[T any](h *history, among ...T) T { return among[h.IntN(len(among))] }

// step makes one move that is possible. The states are not always compared, since asking for them could set right what a move has left wrong.
func (h *history) step() {
	for before := len(h.told); len(h.told) == before; {
		pick(h, moves...)(h)
	}
	if h.IntN(4) == 0 {
		h.compareStates()
	}
}

// recent is one of the last sequences, or the next.
func (h *history) recent() uint64 { return h.last + 1 - h.Uint64N(min(h.last+1, 12)) }

func (h *history) chooseLimits() {
	h.config.MaxMsgs, h.config.MaxBytes = pick[int64](h, 0, 0, 5, 40), pick[int64](h, 0, 0, 600, 4000)
	h.config.MaxMsgsPerSubject, h.config.Discard = pick[int64](h, 0, 0, 1, 6), pick(h, js.DiscardOld, js.DiscardOld, js.DiscardNew)
}

func (h *history) createStream() {
	h.stream = &stream{config: js.StreamConfig{
		Name: "S", Subjects: []string{"s.>"}, Duplicates: never, AllowRollup: true,
		Retention: pick(h, js.LimitsPolicy, js.InterestPolicy, js.WorkQueuePolicy),
	}}
	h.chooseLimits()
	call(h, "STREAM.CREATE.S", h.config, outcome{})
}

func (h *history) replaceStream() {
	call(h, "STREAM.DELETE.S", nil, outcome{})
	h.createStream()
}

func (h *history) updateStream() {
	h.chooseLimits()
	h.limit()
	h.config.Description, h.unwritten = fmt.Sprint(len(h.told)), false // so that there is always something to write
	call(h, "STREAM.UPDATE.S", h.config, outcome{})
}

// publish has some messages in flight at once.
func (h *history) publish() {
	var wanted []outcome
	for i := range pick(h, 1, 1, 1, 4) {
		wanted = append(wanted, h.sendMessage(fmt.Sprint(h.steps, "-", i)))
	}
	for _, want := range wanted {
		expect(h, want)
	}
}

func (h *history) sendMessage(name string) outcome {
	m := message{subject: pick(h, subjects...), body: name + strings.Repeat("x", h.IntN(60))}
	header, wrong := nats.Header{}, uint64(0)
	switch kind := h.IntN(20); {
	case kind == 0:
		header.Set(js.MsgRollup, js.MsgRollupSubject)
	case kind == 1:
		wrong = h.Uint64N(2)
		header.Set(js.ExpectedLastSeqHeader, fmt.Sprint(h.last+wrong))
	case kind == 2:
		wrong = h.Uint64N(2)
		header.Set(js.ExpectedLastSubjSeqHeader, fmt.Sprint(newest(h.matching(m.subject)).seq+wrong))
	case kind < 9:
		if m.id = name; kind < 5 && len(h.known) > 0 {
			m.id = pick(h, h.known...).id
		}
		header.Set(js.MsgIDHeader, m.id)
	}
	h.send(m.subject, m.body, header)
	if wrong != 0 {
		return refusal(wrongLast)
	}
	const overhead, headerOverhead = 30, 4
	m.size = int64(overhead + headerOverhead*len(header) + len(m.body) + (&nats.Msg{Subject: m.subject, Header: header}).Size())
	return h.stream.publish(m, header.Get(js.MsgRollup) != "")
}

func (h *history) read() {
	seq, subject := h.recent(), pick(h, subjects...)
	h.compareMessage(object{"seq": seq}, h.get(seq))
	h.compareMessage(object{"last_by_subj": subject}, newest(h.matching(subject)))
}

func (h *history) deleteMessage() {
	if len(h.messages) > 0 {
		m := pick(h, h.messages...)
		h.remove(m)
		call(h, "STREAM.MSG.DELETE.S", object{"seq": m.seq, "no_erase": h.IntN(4) > 0}, outcome{})
	}
}

func (h *history) purgeStream() {
	q := pick(h, js.StreamPurgeRequest{}, js.StreamPurgeRequest{Sequence: h.recent()}, js.StreamPurgeRequest{Keep: 1 + h.Uint64N(5)})
	q.Subject = pick(h, filters...)
	call(h, "STREAM.PURGE.S", q, h.purge(q))
}

func (h *history) createConsumer() {
	config := js.ConsumerConfig{Durable: pick(h, "A", "B", "C"), FilterSubject: pick(h, filters...)}
	queue := h.config.Retention == js.WorkQueuePolicy
	for _, c := range h.consumers {
		if a, b := c.config.FilterSubject, config.FilterSubject; c.config.Durable == config.Durable || queue && (matches(a, b) || matches(b, a)) {
			return
		}
	}
	if !queue {
		config.AckPolicy = pick(h, js.AckExplicitPolicy, js.AckExplicitPolicy, js.AckAllPolicy)
		config.DeliverPolicy = pick(h, js.DeliverAllPolicy, js.DeliverNewPolicy, js.DeliverByStartSequencePolicy)
	}
	if config.DeliverPolicy == js.DeliverByStartSequencePolicy {
		config.OptStartSeq = h.recent()
	}
	if h.config.Retention == js.LimitsPolicy && h.IntN(5) == 0 { // elsewhere nothing tells when the delivery has removed a message
		config.AckPolicy = js.AckNonePolicy
	}
	h.addConsumer(config)
	h.updateConsumer(h.consumers[len(h.consumers)-1])
}

func (h *history) updateConsumer(c *consumer) {
	if c.config.AckPolicy != js.AckNonePolicy {
		c.config.AckWait, c.config.MaxAckPending = never, pick(h, -1, 3, 20)
	}
	call(h, "CONSUMER.CREATE.S."+c.config.Durable, object{"stream_name": "S", "config": c.config}, struct {
		outcome
		consumerState
	}{consumerState: c.state()})
}

func (h *history) deleteConsumer(gone *consumer) {
	h.consumers = where(h.consumers, func(c *consumer) bool { return c != gone })
	h.sweep()
	call(h, "CONSUMER.DELETE.S."+gone.config.Durable, nil, outcome{})
}

// fetch leaves no request waiting.
func (h *history) fetch(c *consumer) {
	batch := 1 + h.IntN(5)
	available, stalls := c.available()
	if stalls {
		batch = min(batch, available)
	}
	if batch == 0 {
		return
	}
	h.send("$JS.API.CONSUMER.MSG.NEXT.S."+c.config.Durable, fmt.Sprintf(`{"batch":%d,"no_wait":true}`, batch), nil)
	for range min(batch, available) {
		d, m := c.deliver(), h.receive()
		h.same("delivery", []string{m.Subject, string(m.Data), m.Header.Get(js.MsgIDHeader)}, []string{d.subject, d.body, d.id})
		at, err := m.Metadata()
		h.check(err)
		h.same(m.Reply, []any{at.NumDelivered, at.Sequence.Stream, at.Sequence.Consumer, at.NumPending}, []any{d.attempts, d.seq, c.delivered.Consumer, len(c.ahead())})
		d.reply, h.unwritten = m.Reply, true
	}
	if batch > available {
		h.same("status", h.receive().Header.Get("Status"), "404")
	}
}

func (h *history) answer(c *consumer) {
	if len(c.pending) > 0 {
		d, word := pick(h, c.pending...), pick(h, "+ACK", "+ACK", "+ACK", "-NAK", "-NAK", "+TERM", "+WPI")
		c.answer(d, word)
		h.send(d.reply, word, nil)
		m := h.receive()
		h.same("confirmation", string(m.Data)+m.Header.Get("Status"), "")
		h.unwritten = false
	}
}

func (h *history) stop() {
	h.same("exit code", h.server.Stop(), 0)
	h.restart("SIGTERM")
}

// kill first has the last deliveries written, of which nothing is promised otherwise. A move that is answered may follow that, which
// has to be durable by itself.
func (h *history) kill() {
	if h.unwritten {
		h.updateStream()
	}
	pick(h, (*history).publish, (*history).deleteMessage, (*history).purgeStream, (*history).updateStream, (*history).createConsumer,
		ofConsumer((*history).answer), ofConsumer((*history).answer), ofConsumer((*history).deleteConsumer))(h)
	h.server.Kill()
	h.restart("SIGKILL")
}

// restart compares everything. The ids of messages that are gone may be remembered or not, and are not used again.
func (h *history) restart(signal string) {
	h.told = append(h.told, signal)
	h.conn.Close()
	h.start()
	h.known = where(h.messages, func(m message) bool { return m.id != "" })
	h.compareStates()
	for _, m := range h.messages {
		h.compareMessage(object{"seq": m.seq}, m)
	}
}
