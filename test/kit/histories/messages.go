package histories

import (
	"fmt"
	"strconv"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// burstSize is the least number of messages in a burst. It is above the thresholds of the fast paths.
const burstSize = 300

// subject returns one of a few subjects of the focus.
func (g *generator) subject() string {
	return fmt.Sprintf("%s.%s.%d", g.focus.name, pick(g, "a", "a", "b", "c"), g.IntN(3))
}

// message returns one that the focus should store.
func (g *generator) message(subject string) Message {
	m := Message{Subject: subject, Size: pick(g, 8, 8, 60, 400), Header: map[string]string{
		IDHeader: fmt.Sprint("m", g.nextSerial()), ColourHeader: pick(g, "red", "blue"),
	}}
	if g.focus.shape == counters {
		m.Size = 0
		m.Header["Nats-Incr"] = strconv.Itoa(g.IntN(10) - 2)
	}
	return m
}

// features each make a message special. The stream may well refuse the result.
var features = []func(*generator, *Message){
	func(_ *generator, m *Message) { m.Header["Nats-Msg-Id"] = m.Header[IDHeader] },
	func(_ *generator, m *Message) { m.Header["Nats-Msg-Id"] = m.Header[IDHeader] },
	func(_ *generator, m *Message) { m.Header["Nats-Msg-Id"] = StoredMsgID },
	func(g *generator, m *Message) { m.Header["Nats-Expected-Stream"] = pick(g, g.focus.name, "WRONG") },
	func(g *generator, m *Message) { m.Header["Nats-Expected-Last-Sequence"] = pick(g, LastSeq, "1") },
	func(g *generator, m *Message) { m.Header["Nats-Expected-Last-Msg-Id"] = pick(g, LastMsgID, "wrong") },
	func(g *generator, m *Message) { m.Header["Nats-Rollup"] = pick(g, "sub", "sub", "sub", "all") },
	func(g *generator, m *Message) { m.Header["Nats-TTL"] = pick(g, Never.String(), "never") },
	func(_ *generator, m *Message) { m.Size = Large },
	func(_ *generator, m *Message) { m.Size = Large },
	(*generator).schedule,
	func(g *generator, m *Message) {
		m.Header["Nats-Schedule-Next"] = "purge"
		m.Header["Nats-Scheduler"] = g.scheduleSubject()
	},
}

// expectLastOfSubject is for the first message of a step, since readers may be removing the others.
func (g *generator) expectLastOfSubject(m *Message) {
	m.Header["Nats-Expected-Last-Subject-Sequence"] = pick(g, LastSeqOfSubject, "0")
	if g.oneIn(3) {
		m.Header["Nats-Expected-Last-Subject-Sequence-Subject"] = g.focus.name + ".a.*"
	}
}

func (g *generator) scheduleSubject() string {
	return fmt.Sprintf("%s.schedule.%d", g.focus.name, g.IntN(2))
}

// schedule makes a message a schedule that does not fire during a run.
func (g *generator) schedule(m *Message) {
	m.Header["Nats-Schedule"] = "@every " + Never.String()
	m.Header["Nats-Schedule-Target"] = m.Subject
	m.Subject = g.scheduleSubject()
	switch g.IntN(5) {
	case 0:
		m.Header["Nats-Schedule-TTL"] = Never.String()
	case 1:
		m.Header["Nats-Schedule-Rollup"] = "sub"
	case 2:
		m.Header["Nats-Schedule-Source"] = g.focus.name + ".b.0"
	}
}

func (g *generator) publishFew() {
	p := Publish{Stream: g.focus.name, Mode: pick(g, OneByOne, Pipelined)}
	for range pick(g, 1, 4, 12) {
		m := g.message(g.subject())
		if g.oneIn(3) {
			pick(g, features...)(g, &m)
		}
		p.Messages = append(p.Messages, m)
	}
	if g.oneIn(6) {
		g.expectLastOfSubject(&p.Messages[0])
	}
	if g.oneIn(4) {
		p.Messages = append(p.Messages, g.timedMessages()...)
	}
	g.addDisturbed(Step{Action: p})
}

// timedMessages returns one that expires or fires soon, if the focus allows it. Nothing may follow it in its step.
func (g *generator) timedMessages() []Message {
	c, m := g.completed(g.streams[g.focus.name]), g.message(g.subject())
	switch {
	case c.Sealed || c.Retention != api.LimitsRetention: // a reader could remove it first
		return nil
	case c.AllowSchedules && g.oneIn(2):
		g.schedule(&m)
		m.Header["Nats-Schedule"] = DueSchedule
		delete(m.Header, "Nats-Schedule-Source")
	case c.AllowMsgTTL:
		m.Header["Nats-TTL"] = ShortTTL
	default:
		return nil
	}
	return []Message{m}
}

func (g *generator) publishBurst() {
	subjects := pick(g, 6, 1000)
	if g.focus.shape == counters {
		subjects = 1000
	}
	g.addDisturbed(Step{Action: g.burst(pick(g, OneByOne, Pipelined, Pipelined), subjects)})
}

// burst uses the same subjects each time, so that a later burst meets those of an earlier one.
func (g *generator) burst(mode Mode, subjects int) Publish {
	p := Publish{Stream: g.focus.name, Mode: mode}
	for i := range burstSize + g.IntN(burstSize/2) {
		p.Messages = append(p.Messages, g.message(fmt.Sprintf("%s.%c.%d", p.Stream, "abc"[i%3], i%subjects/3)))
	}
	return p
}

func (g *generator) publishBatch() {
	p := Publish{Stream: g.focus.name, Mode: pick(g, AtomicBatch, AtomicBatch, FastBatch)}
	size, first := pick(g, 2, 5, 12, 12, burstSize), g.subject()
	id := fmt.Sprint("batch", g.nextSerial())
	for i := range size {
		m := g.message(pick(g, first, first, first, g.subject()))
		if p.Mode == AtomicBatch {
			m.Header["Nats-Batch-Id"] = id
			m.Header["Nats-Batch-Sequence"] = strconv.Itoa(i + 1)
		}
		p.Messages = append(p.Messages, m)
	}
	if p.Mode == AtomicBatch {
		p.Messages[size-1].Header["Nats-Batch-Commit"] = "1"
	}
	g.addDisturbed(Step{Action: p})
}

// traffic returns messages for [Step.Traffic].
func (g *generator) traffic() *Publish {
	p := &Publish{Stream: g.focus.name, Mode: OneByOne}
	for i := range 60 {
		m := g.message(fmt.Sprintf("%s.a.%d", p.Stream, i%20))
		m.Header["Nats-Msg-Id"] = m.Header[IDHeader]
		p.Messages = append(p.Messages, m)
	}
	return p
}
