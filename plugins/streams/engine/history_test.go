package engine_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

// naiveStream is what a stream with consumers means: lists, gone through from end to end each time.
type naiveStream struct {
	settings  engine.Settings
	messages  []naiveMessage
	last      uint64
	consumers map[string]*naiveConsumer
}

type naiveMessage struct {
	seq     uint64
	subject string
}

type naiveConsumer struct {
	engine.ConsumerSettings
	next      uint64
	delivered engine.Position
	given     []*naiveDelivery // by sequence
	queued    int              // numbers those that are to be given again, in order
	first     int              // likewise, before all others
	chosen    map[uint64]bool
	chosenTo  uint64 // up to here only chosen messages are wanted
}

type naiveDelivery struct {
	seq, position uint64
	attempts      int
	queued        int       // when it is its turn to be given again; 0: not yet
	due           time.Time // when it will be
	exhausted     bool
}

func (c *naiveConsumer) wants(m naiveMessage) bool {
	return (m.seq > c.chosenTo || c.chosen[m.seq]) &&
		(len(c.Filters) == 0 || slices.ContainsFunc(c.Filters, func(f string) bool { return matches(f, m.subject) }))
}

func matches(filter, name string) bool { return subject.Matches(filter, name) }

func (c *naiveConsumer) find(seq uint64) int {
	return slices.IndexFunc(c.given, func(g *naiveDelivery) bool { return g.seq == seq })
}

func (c *naiveConsumer) holds(m naiveMessage) bool {
	return m.seq >= c.next && c.wants(m) || c.find(m.seq) >= 0
}

func (c *naiveConsumer) pending() (n int) {
	for _, g := range c.given {
		if !g.exhausted {
			n++
		}
	}
	return n
}

// again is what happens to a message that was not acknowledged.
func (c *naiveConsumer) again(g *naiveDelivery) {
	if c.MaxDeliver > 0 && g.attempts >= c.MaxDeliver {
		g.exhausted, g.queued = true, 0
		return
	}
	c.queued++
	g.queued = c.queued
}

func (c *naiveConsumer) expire(now time.Time) {
	for _, g := range c.given {
		if g.queued == 0 && !g.exhausted && !g.due.IsZero() && !now.Before(g.due) {
			c.again(g)
		}
	}
}

func (c *naiveConsumer) wait(g *naiveDelivery, now time.Time) {
	g.queued, g.due = 0, time.Time{}
	if c.AckWait > 0 {
		g.due = now.Add(c.AckWait)
	}
}

// remove takes messages out, and what consumers know of them.
func (s *naiveStream) remove(gone func(naiveMessage) bool) {
	s.messages = slices.DeleteFunc(s.messages, gone)
	for _, c := range s.consumers {
		c.given = slices.DeleteFunc(c.given, func(g *naiveDelivery) bool {
			return !slices.ContainsFunc(s.messages, func(m naiveMessage) bool { return m.seq == g.seq })
		})
	}
}

// release removes those of some messages that nobody holds.
func (s *naiveStream) release(seqs ...uint64) {
	if s.settings.Retention != engine.Limits {
		s.remove(func(m naiveMessage) bool {
			if !slices.Contains(seqs, m.seq) {
				return false
			}
			for _, c := range s.consumers {
				if c.holds(m) && c.wants(m) {
					return false
				}
			}
			return true
		})
	}
}

func (s *naiveStream) sweep() {
	if s.settings.Retention == engine.Interest {
		var all []uint64
		for _, m := range s.messages {
			all = append(all, m.seq)
		}
		s.release(all...)
	}
}

func (s *naiveStream) publish(subject string) {
	s.last++
	m := naiveMessage{s.last, subject}
	if s.settings.Retention == engine.Interest && !slices.ContainsFunc(slices.Collect(maps.Values(s.consumers)), func(c *naiveConsumer) bool { return c.holds(m) }) {
		return
	}
	s.messages = append(s.messages, m)
	if most := int(s.settings.MaxPerSubject); most > 0 {
		left := 0
		for _, m := range slices.Backward(s.messages) {
			if m.subject == subject {
				if left++; left > most {
					s.remove(func(o naiveMessage) bool { return o == m })
				}
			}
		}
	}
	if most := int(s.settings.MaxMessages); most > 0 && len(s.messages) > most {
		first := s.messages[len(s.messages)-most].seq
		s.remove(func(m naiveMessage) bool { return m.seq < first })
	}
}

func (s *naiveStream) first() uint64 {
	if len(s.messages) == 0 {
		return s.last + 1
	}
	return s.messages[0].seq
}

// take gives up to n messages, as sequence, position and attempts.
func (s *naiveStream) take(c *naiveConsumer, n int, now time.Time) (taken [][3]uint64) {
	c.expire(now)
	pending := c.pending()
	give := func(g *naiveDelivery) {
		c.delivered.Consumer++
		g.attempts++
		c.wait(g, now)
		taken = append(taken, [3]uint64{g.seq, c.delivered.Consumer, uint64(g.attempts)})
	}
	for len(taken) < n {
		var next *naiveDelivery
		for _, g := range c.given {
			if g.queued != 0 && (next == nil || g.queued < next.queued) {
				next = g
			}
		}
		if next == nil {
			break
		}
		give(next)
	}
	for i := 0; i < len(s.messages) && len(taken) < n; i++ {
		m := s.messages[i]
		if m.seq < c.next || !c.wants(m) {
			continue
		}
		if c.Ack != engine.AckNone && c.MaxPending > 0 && pending >= c.MaxPending {
			break
		}
		pending++
		g := &naiveDelivery{seq: m.seq}
		give(g)
		g.position = c.delivered.Consumer
		c.delivered.Stream, c.next = m.seq, m.seq+1
		if c.Ack != engine.AckNone {
			c.given = append(c.given, g)
		}
	}
	if c.Ack == engine.AckNone {
		for _, t := range taken {
			s.release(t[0])
		}
	}
	return taken
}

func (s *naiveStream) answer(c *naiveConsumer, a engine.Acknowledgement, now time.Time) {
	i := c.find(a.Seq)
	switch a.Kind {
	case engine.Ack, engine.Term:
		var settled []uint64
		c.given = slices.DeleteFunc(c.given, func(g *naiveDelivery) bool {
			if g.seq == a.Seq || c.Ack == engine.AckAllBelow && g.seq < a.Seq && a.Seq < c.next {
				settled = append(settled, g.seq)
				return true
			}
			return false
		})
		s.release(settled...)
	case engine.Nak:
		if i < 0 || c.given[i].exhausted {
			return
		}
		if g := c.given[i]; a.Delay > 0 {
			g.queued, g.due = 0, now.Add(a.Delay)
		} else if g.queued == 0 {
			c.again(g)
		}
	case engine.Progress:
		if i >= 0 && !c.given[i].exhausted && c.given[i].queued == 0 {
			c.wait(c.given[i], now)
		}
	}
}

func (s *naiveStream) purge(p engine.Purge) {
	end := s.last + 1
	if p.Before != 0 {
		end = min(end, p.Before)
	}
	for _, m := range slices.Backward(s.messages) {
		if p.Keep > 0 && (p.Filter == "" || matches(p.Filter, m.subject)) {
			p.Keep--
			end = min(end, m.seq)
		}
	}
	if p.Keep > 0 {
		end = 0
	}
	s.remove(func(m naiveMessage) bool { return m.seq < end && (p.Filter == "" || matches(p.Filter, m.subject)) })
	for _, c := range s.consumers {
		next := s.last + 1
		for _, m := range slices.Backward(s.messages) {
			if m.seq >= c.next && c.wants(m) {
				next = m.seq
			}
		}
		if p.Filter == "" {
			next = max(c.next, end)
		} else if !c.within(p.Filter) {
			next = c.next
		}
		if next > c.next {
			c.next, c.delivered.Stream = next, next-1
		}
	}
}

func (c *naiveConsumer) within(filter string) bool {
	return len(c.Filters) > 0 && !slices.ContainsFunc(c.Filters, func(f string) bool { return !subject.SubsetOf(f, filter) })
}

// state is what the stream should say of the consumer.
func (s *naiveStream) state(c *naiveConsumer) engine.ConsumerState {
	state := engine.ConsumerState{Delivered: c.delivered, Floor: c.delivered, Pending: c.pending()}
	for _, g := range slices.Backward(c.given) {
		if !g.exhausted {
			state.Floor = engine.Position{Consumer: g.position - 1, Stream: g.seq - 1}
		}
		if g.attempts > 1 {
			state.Repeated++
		}
		if g.queued != 0 {
			state.Queued++
		}
	}
	for _, m := range s.messages {
		if m.seq >= c.next && c.wants(m) {
			state.Remaining++
		}
	}
	return state
}

// history is a stream, and what it means.
type history struct {
	*rapid.T
	*fixture
	naive *naiveStream
	made  int // consumers, ever
}

func (h *history) now() time.Time { return h.clock.Now() }

// one draws a consumer, if there is one.
func (h *history) one() (string, *naiveConsumer, *engine.Consumer) {
	names := slices.Sorted(maps.Keys(h.naive.consumers))
	if len(names) == 0 {
		h.Skip("there is no consumer")
	}
	name := rapid.SampledFrom(names).Draw(h.T, "consumer")
	return name, h.naive.consumers[name], h.stream.Consumer(name)
}

func (h *history) must(err error) {
	if err != nil {
		h.Fatal(err)
	}
}

var (
	subjects = []string{"a.1", "a.2", "b.1", "b.2", "c"}
	filters  = [][]string{nil, nil, {"a.*"}, {"a.1", "b.1"}, {"*.1", "c"}, {"b.>"}, {"a.2"}, {"a.*", "*.1"}}
)

func (h *history) consumerSettings() engine.ConsumerSettings {
	return engine.ConsumerSettings{
		Filters:    rapid.SampledFrom(filters).Draw(h.T, "filters"),
		Ack:        rapid.SampledFrom([]engine.AckPolicy{engine.AckExplicit, engine.AckExplicit, engine.AckNone, engine.AckAllBelow}).Draw(h.T, "policy"),
		AckWait:    time.Duration(rapid.IntRange(0, 5).Draw(h.T, "ack wait")) * time.Second,
		MaxDeliver: rapid.IntRange(0, 3).Draw(h.T, "max deliver"),
		MaxPending: rapid.SampledFrom([]int{0, 0, 1, 4}).Draw(h.T, "max pending"),
		Volatile:   rapid.IntRange(0, 3).Draw(h.T, "volatile") == 0,
		Start:      rapid.SampledFrom([]engine.Start{engine.StartWithAll, engine.StartWithAll, engine.StartWithLastPerSubject}).Draw(h.T, "start"),
	}
}

func (h *history) add() {
	if len(h.naive.consumers) > 3 {
		h.Skip("there are enough")
	}
	h.made++
	name := fmt.Sprint("c", h.made)
	settings := h.consumerSettings()
	_, err := h.stream.AddConsumer(context.Background(), name, settings, nil)
	h.must(err)
	c := &naiveConsumer{ConsumerSettings: settings, next: h.naive.first()}
	if settings.Start == engine.StartWithLastPerSubject {
		c.choose(h.naive)
	}
	c.delivered.Stream = c.next - 1
	h.naive.consumers[name] = c
}

// choose has a new consumer begin with the last message of each subject.
func (c *naiveConsumer) choose(s *naiveStream) {
	c.next = s.last + 1
	last := make(map[string]bool)
	c.chosen = make(map[uint64]bool)
	for _, m := range slices.Backward(s.messages) {
		if c.wants(m) && !last[m.subject] {
			last[m.subject], c.chosen[m.seq] = true, true
			c.next = m.seq
		}
	}
	c.chosenTo = s.last
}

func (h *history) update() {
	_, naive, c := h.one()
	settings := naive.ConsumerSettings
	settings.Filters = rapid.SampledFrom(filters).Draw(h.T, "filters")
	settings.MaxPending = rapid.SampledFrom([]int{0, 1, 4}).Draw(h.T, "max pending")
	h.must(c.Update(context.Background(), settings, nil))
	if !slices.Equal(settings.Filters, naive.Filters) {
		naive.next = c.State().Scanned + 1 // how far it has looked depends on who was quicker
	}
	naive.ConsumerSettings = settings
	if h.naive.settings.Retention == engine.Interest {
		naive.given = slices.DeleteFunc(naive.given, func(g *naiveDelivery) bool {
			return !slices.ContainsFunc(h.naive.messages, func(m naiveMessage) bool { return m.seq == g.seq && naive.wants(m) })
		})
	}
	h.naive.sweep()
}

func (h *history) take() {
	name, naive, c := h.one()
	if rapid.Bool().Draw(h.T, "await") {
		c.Await()
	}
	n := rapid.IntRange(1, 6).Draw(h.T, "messages")
	want := h.naive.take(naive, n, h.now())
	var got [][3]uint64
	for len(got) < n {
		page := h.fixture.fetch(c, n-len(got))
		for _, d := range page.Deliveries {
			got = append(got, [3]uint64{d.Seq, d.Position, uint64(d.Attempts)})
		}
		if !page.More {
			break
		}
	}
	if !slices.Equal(got, want) {
		h.Fatalf("%s took %v, want %v", name, got, want)
	}
	if back := rapid.IntRange(-5, len(got)).Draw(h.T, "back"); back > 0 {
		var seqs []uint64
		for _, m := range got[len(got)-back:] {
			seqs = append(seqs, m[0])
		}
		c.Return(seqs)
		h.naive.takeBack(naive, seqs)
	}
}

// takeBack undoes the last deliveries, which reached nobody.
func (s *naiveStream) takeBack(c *naiveConsumer, seqs []uint64) {
	last := slices.IsSorted(seqs) && seqs[len(seqs)-1] == c.delivered.Stream && c.next == c.delivered.Stream+1
	for i, seq := range seqs {
		if c.Ack != engine.AckNone {
			at := c.find(seq)
			last = last && seq > c.chosenTo && at >= 0 && c.given[at].attempts == 1 && c.given[at].position == c.delivered.Consumer-uint64(len(seqs)-1-i)
		}
	}
	if last {
		c.given = slices.DeleteFunc(c.given, func(g *naiveDelivery) bool { return g.seq >= seqs[0] })
		c.next, c.delivered = seqs[0], engine.Position{Consumer: c.delivered.Consumer - uint64(len(seqs)), Stream: seqs[0] - 1}
		return
	}
	for _, seq := range slices.Backward(seqs) {
		if at := c.find(seq); at >= 0 {
			c.first--
			c.given[at].queued = c.first
			c.given[at].attempts--
		}
	}
}

func (h *history) answer() {
	_, naive, c := h.one()
	if naive.Ack == engine.AckNone {
		h.Skip("nobody answers")
	}
	a := engine.Acknowledgement{
		Kind:     rapid.SampledFrom([]engine.AckKind{engine.Ack, engine.Ack, engine.Ack, engine.Nak, engine.Nak, engine.Progress, engine.Term}).Draw(h.T, "answer"),
		Seq:      rapid.Uint64Range(1, naive.delivered.Stream+1).Draw(h.T, "seq"),
		Position: naive.delivered.Consumer,
		Delay:    time.Duration(rapid.IntRange(0, 4).Draw(h.T, "delay")) * time.Second,
	}
	if len(naive.given) > 0 && rapid.IntRange(0, 9).Draw(h.T, "known") > 0 {
		a.Seq = rapid.SampledFrom(naive.given).Draw(h.T, "of").seq
	}
	c.Acknowledge(a, nil)
	h.naive.answer(naive, a, h.now())
}

func (h *history) purge() {
	p := engine.Purge{Filter: rapid.SampledFrom([]string{"", "", "a.*", "*.1", "c"}).Draw(h.T, "purged")}
	switch rapid.IntRange(0, 2).Draw(h.T, "how") {
	case 1:
		p.Before = rapid.Uint64Range(1, h.naive.last+1).Draw(h.T, "before")
	case 2:
		p.Keep = rapid.Uint64Range(1, 5).Draw(h.T, "keep")
	}
	_, err := h.stream.Purge(context.Background(), p)
	h.must(err)
	h.naive.purge(p)
}

// again makes the stream anew from its store, where everything has to be as it was lived through.
func (h *history) again(stop func()) {
	h.must(h.stream.Barrier(context.Background()))
	before := h.stream.AckSnapshots()
	stop()
	h.open()
	h.stream = h.engine.Recovered()[0]
	h.stream.Adopt(h.frontend)
	if after := h.stream.AckSnapshots(); !maps.Equal(before, after) {
		h.Fatalf("the store makes %v out of %v", after, before)
	}
	maps.DeleteFunc(h.naive.consumers, func(_ string, c *naiveConsumer) bool { return c.Volatile })
	h.must(h.stream.Barrier(context.Background()))
	h.naive.sweep()
}

// crash ends the engine where it stands.
func (h *history) crash() {
	h.faults.cut.Store(true)
	_ = h.engine.Close(context.Background())
}

func (h *history) check() {
	h.must(h.stream.Barrier(context.Background()))
	if state := h.stream.State(); state.Messages != uint64(len(h.naive.messages)) || state.First != h.naive.first() || state.Last != h.naive.last {
		h.Fatalf("stream %+v, want %+v", state, h.naive.messages)
	}
	for name, c := range h.naive.consumers {
		c.expire(h.now())
		got, want := h.stream.Consumer(name).State(), h.naive.state(c)
		got.Patience, got.Scanned = time.Time{}, 0
		if got != want {
			h.Fatalf("%s is at\n%+v, want\n%+v", name, got, want)
		}
	}
	for len(h.frontend.events) > 0 {
		<-h.frontend.events
	}
	for len(h.frontend.ready) > 0 {
		<-h.frontend.ready
	}
}

// Whatever happens to a stream, it and its consumers are what the naive one is, also after they were read from the store.
func TestHistories(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(rt *rapid.T) {
		settings := engine.Settings{
			Retention:     rapid.SampledFrom([]engine.Retention{engine.Limits, engine.Interest, engine.WorkQueue}).Draw(rt, "retention"),
			MaxMessages:   rapid.SampledFrom([]int64{0, 0, 20}).Draw(rt, "max messages"),
			MaxPerSubject: rapid.SampledFrom([]int64{0, 0, 3}).Draw(rt, "max per subject"),
		}
		h := &history{T: rt, fixture: build(t, openStore(t, "memory", ""), settings), naive: &naiveStream{settings: settings, consumers: make(map[string]*naiveConsumer)}}
		defer h.close()
		h.add()
		publish := func(*rapid.T) {
			for range rapid.IntRange(1, 6).Draw(rt, "messages") {
				subject := rapid.SampledFrom(subjects).Draw(rt, "subject")
				h.fixture.publish(subject)
				h.naive.publish(subject)
			}
		}
		rt.Repeat(map[string]func(*rapid.T){
			"":         func(*rapid.T) { h.check() },
			"publish":  publish,
			"publish2": publish,
			"take":     func(*rapid.T) { h.take() },
			"take2":    func(*rapid.T) { h.take() },
			"take3":    func(*rapid.T) { h.take() },
			"answer":   func(*rapid.T) { h.answer() },
			"answer2":  func(*rapid.T) { h.answer() },
			"answer3":  func(*rapid.T) { h.answer() },
			"add":      func(*rapid.T) { h.add() },
			"purge":    func(*rapid.T) { h.purge() },
			"time":     func(*rapid.T) { h.clock.Advance(time.Duration(rapid.IntRange(1, 4).Draw(rt, "seconds")) * time.Second) },
			"delete": func(*rapid.T) {
				name, _, c := h.one()
				h.must(c.Delete(context.Background()))
				delete(h.naive.consumers, name)
				h.naive.sweep()
			},
			"remove": func(*rapid.T) {
				if len(h.naive.messages) == 0 {
					rt.Skip("there is none")
				}
				m := rapid.SampledFrom(h.naive.messages).Draw(rt, "message")
				h.must(h.stream.Remove(context.Background(), m.seq, false))
				h.naive.remove(func(o naiveMessage) bool { return o == m })
			},
			"restart": func(*rapid.T) { h.again(h.close) },
			"crash":   func(*rapid.T) { h.again(h.crash) },
			"update":  func(*rapid.T) { h.update() },
		})
	})
}
