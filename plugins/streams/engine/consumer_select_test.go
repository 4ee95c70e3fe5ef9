package engine_test

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/proptest"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// bySubject selects by subjects of the form KEY.VERDICT. The key "none" is no key, and the verdicts "skip" and "fail"
// pass a message over.
type bySubject struct {
	keyed bool
	most  int // records per call; 0: all
}

func (s bySubject) Keyed() bool { return s.keyed }

func (s bySubject) Select(ctx context.Context, records []storage.Record, verdicts []engine.Verdict) (int, error) {
	if s.most > 0 {
		records = records[:min(len(records), s.most)]
	}
	for i := range records {
		_, verdict, _ := strings.Cut(string(records[i].Subject), ".")
		verdicts[i].Skip, verdicts[i].Failed = verdict == "skip" || verdict == "fail", verdict == "fail"
	}
	return len(records), s.SetKeys(ctx, records, verdicts)
}

func (s bySubject) SetKeys(_ context.Context, records []storage.Record, verdicts []engine.Verdict) error {
	for i := range records {
		if key, _, _ := strings.Cut(string(records[i].Subject), "."); s.keyed && key != "none" {
			h := fnv.New64()
			h.Write([]byte(key))
			verdicts[i].Key = h.Sum64()
		}
	}
	return nil
}

// selectedMessage is a message of the model, with what the consumer has done with it.
type selectedMessage struct {
	seq      uint64
	key      string // empty: unordered
	skipped  bool
	attempts int
	pending  bool
	queued   bool
	due      time.Time
	finished bool // acknowledged, terminated or exhausted
}

// selectionModel checks one consumer with a selector against the rules of filters and order per key.
type selectionModel struct {
	*rapid.T
	*fixture
	consumer *engine.Consumer
	settings engine.ConsumerSettings
	selector bySubject
	maxHeld  int
	messages []*selectedMessage // those in the stream, and those that retention has removed
	position uint64
	skipped  uint64 // published messages that do not match
	returned bool   // some deliveries were undone
	inexact  bool   // the count of skipped messages may lack removed ones, or repeat those after undone deliveries

	waiting bool // the last fetch has found nothing more, and Ready was not called since
}

func (m *selectionModel) must(err error) {
	if err != nil {
		m.T.Fatal(err)
	}
}

func (m *selectionModel) attach() {
	m.consumer = m.stream.Consumer("c")
	m.consumer.SetMaxHeld(m.maxHeld)
	m.consumer.SetSelector(m.selector)
	m.waiting = false
}

func (m *selectionModel) count(is func(*selectedMessage) bool) (n int) {
	for _, message := range m.messages {
		if is(message) {
			n++
		}
	}
	return n
}

func (m *selectionModel) numPending() int {
	return m.count(func(o *selectedMessage) bool { return o.pending })
}

// waits reports whether an earlier message with the same key is unfinished.
func (m *selectionModel) waits(message *selectedMessage) bool {
	return message.key != "" && m.count(func(o *selectedMessage) bool {
		return o.seq < message.seq && o.key == message.key && !o.skipped && !o.finished
	}) > 0
}

// deliverable returns a message that a fetch must be able to deliver now, or nil.
func (m *selectionModel) deliverable() *selectedMessage {
	windowOpen := m.settings.MaxPending == 0 || m.numPending() < m.settings.MaxPending
	state := m.consumer.State()
	for _, o := range m.messages {
		reachable := state.Held < m.maxHeld || o.seq <= state.Delivered.Stream
		if o.queued || !o.skipped && !o.finished && !o.pending && !m.waits(o) && windowOpen && reachable {
			return o
		}
	}
	return nil
}

func (m *selectionModel) publish(*rapid.T) {
	for range rapid.IntRange(1, 8).Draw(m.T, "messages") {
		key := rapid.SampledFrom([]string{"hot", "hot", "hot", "a", "b", "c", "none"}).Draw(m.T, "key")
		verdict := rapid.SampledFrom([]string{"ok", "ok", "ok", "skip", "fail"}).Draw(m.T, "verdict")
		seq := m.frontend.publish(m.TB, m.stream, key+"."+verdict, "")
		message := &selectedMessage{seq: seq, skipped: verdict != "ok"}
		if m.selector.keyed && key != "none" {
			message.key = key
		}
		if message.skipped {
			m.skipped++
		}
		m.messages = append(m.messages, message)
	}
}

func (m *selectionModel) delivered(d *engine.Delivery) *selectedMessage {
	at := slices.IndexFunc(m.messages, func(o *selectedMessage) bool { return o.seq == d.Seq })
	if at < 0 {
		m.T.Fatalf("message %d was delivered after its removal", d.Seq)
	}
	o := m.messages[at]
	switch {
	case o.skipped || o.finished || o.pending && !o.queued:
		m.T.Fatalf("delivered %+v", o)
	case m.waits(o):
		m.T.Fatalf("message %d has overtaken another of key %q", o.seq, o.key)
	case d.Attempts != o.attempts+1 || d.Position != m.position+1:
		m.T.Fatalf("%+v came as attempt %d, at position %d after %d", o, d.Attempts, d.Position, m.position)
	}
	m.position++
	o.attempts++
	o.queued, o.due = false, m.clock.Now().Add(m.settings.AckWait)
	o.finished = m.settings.Ack == engine.AckNone
	o.pending = !o.finished
	return o
}

func (m *selectionModel) take(*rapid.T) {
	for wanted := rapid.IntRange(1, 6).Draw(m.T, "wanted"); wanted > 0; {
		m.drainNotifications()
		page := engine.Page{Tentative: true}
		m.must(m.consumer.Fetch(context.Background(), wanted, &page))
		wanted -= len(page.Deliveries)
		m.waiting = !page.More
		var taken []*selectedMessage
		for i := range page.Deliveries {
			taken = append(taken, m.delivered(&page.Deliveries[i]))
		}
		if !page.More {
			if o := m.deliverable(); o != nil {
				m.T.Fatalf("the fetch has ended without %+v", o)
			}
			wanted = 0
		}
		if back := rapid.IntRange(-8, len(taken)).Draw(m.T, "returned"); back > 0 {
			m.giveBack(taken[len(taken)-back:])
		}
		m.consumer.Release(&page)
	}
}

// giveBack undoes deliveries. The engine may rewind them, or queue them for redelivery.
func (m *selectionModel) giveBack(messages []*selectedMessage) {
	var seqs []uint64
	for _, o := range messages {
		seqs = append(seqs, o.seq)
	}
	m.consumer.Return(seqs)
	m.returned = true
	position := m.consumer.State().Delivered.Consumer
	for _, o := range messages {
		o.attempts--
		o.finished = false
		o.queued = position == m.position
		o.pending = o.queued
	}
	m.position = position
}

func (m *selectionModel) retry(o *selectedMessage) {
	o.finished = m.settings.MaxDeliver > 0 && o.attempts >= m.settings.MaxDeliver
	o.pending, o.queued = !o.finished, !o.finished
}

func (m *selectionModel) answer(*rapid.T) {
	open := slices.DeleteFunc(slices.Clone(m.messages), func(o *selectedMessage) bool { return !o.pending || o.queued })
	if len(open) == 0 {
		m.T.Skip("nothing awaits an answer")
	}
	o := open[rapid.IntRange(0, len(open)-1).Draw(m.T, "answered")]
	kind := rapid.SampledFrom([]engine.AckKind{engine.Ack, engine.Ack, engine.Term, engine.Nak}).Draw(m.T, "kind")
	if !m.consumer.Acknowledge(engine.Acknowledgement{Kind: kind, Seq: o.seq, Position: m.position}, nil).Effective {
		m.T.Fatalf("the answer to %+v had no effect", o)
	}
	if kind == engine.Nak {
		m.retry(o)
	} else {
		o.pending, o.finished = false, true
	}
}

// answerEarly acknowledges a message that no client has had.
func (m *selectionModel) answerEarly(*rapid.T) {
	for _, o := range m.messages {
		if o.attempts == 0 && !o.pending && m.consumer.Acknowledge(engine.Acknowledgement{Seq: o.seq}, nil).Effective {
			m.T.Fatalf("%+v was acknowledged before its delivery", o)
		}
	}
}

func (m *selectionModel) remove(*rapid.T) {
	if len(m.messages) == 0 {
		m.T.Skip("the stream is empty")
	}
	o := m.messages[rapid.IntRange(0, len(m.messages)-1).Draw(m.T, "removed")]
	gone := func(other *selectedMessage) bool { return other == o }
	if rapid.Bool().Draw(m.T, "purge") {
		gone = func(other *selectedMessage) bool { return other.seq <= o.seq }
		_, err := m.stream.Purge(context.Background(), engine.Purge{Before: o.seq + 1})
		m.must(err)
	} else if m.has(o.seq) {
		m.must(m.stream.Remove(context.Background(), o.seq, false))
	}
	m.messages = slices.DeleteFunc(m.messages, gone)
	m.inexact = true
}

func (m *selectionModel) pass(*rapid.T) {
	m.clock.Advance(time.Duration(rapid.IntRange(1, 4).Draw(m.T, "seconds")) * time.Second)
	for _, o := range m.messages {
		if o.pending && !o.queued && !m.clock.Now().Before(o.due) {
			m.retry(o)
		}
	}
}

func (m *selectionModel) restart(*rapid.T) {
	m.must(m.stream.Barrier(context.Background()))
	before := m.stream.AckSnapshots()
	m.fixture.restart()
	m.inexact = m.inexact || m.returned
	if after := m.stream.AckSnapshots(); !maps.Equal(before, after) {
		m.T.Fatalf("the store makes %v out of %v", after, before)
	}
	m.attach()
}

// update makes the consumer write a snapshot.
func (m *selectionModel) update(*rapid.T) {
	m.must(m.consumer.Update(context.Background(), m.settings, nil))
}

func (m *selectionModel) drainNotifications() {
	m.stream.Steps()
	for len(m.frontend.events) > 0 {
		<-m.frontend.events
	}
	for len(m.frontend.ready) > 0 {
		<-m.frontend.ready
		m.waiting = false
	}
}

func (m *selectionModel) check(*rapid.T) {
	state := m.consumer.State()
	m.drainNotifications()
	if o := m.deliverable(); o != nil && m.waiting {
		m.T.Fatalf("the frontend was not told of %+v", o)
	}
	undelivered := m.count(func(o *selectedMessage) bool { return !o.skipped && !o.finished && !o.pending })
	if state.Pending != m.numPending() || state.Remaining < uint64(undelivered) || state.Held > m.maxHeld ||
		m.settings.MaxPending > 0 && state.Pending > m.settings.MaxPending {
		m.T.Fatalf("%+v with %d pending and %d undelivered", state, m.numPending(), undelivered)
	}
	blocked := make(map[string]bool)
	for _, o := range m.messages {
		if !o.skipped && !o.finished && (o.seq <= state.Floor.Stream || !m.has(o.seq)) {
			m.T.Fatalf("%+v is lost or below the floor %+v", o, state.Floor)
		}
		keyPending := m.count(func(p *selectedMessage) bool { return p.pending && p.key == o.key }) > 0
		if !o.skipped && o.seq <= state.Delivered.Stream && m.waits(o) && keyPending {
			blocked[o.key] = true
		}
	}
	if rapid.IntRange(0, 3).Draw(m.T, "info") == 0 {
		if got := m.consumer.Blockage(context.Background()); got.Keys != len(blocked) {
			m.T.Fatalf("%+v, but the blocked keys are %v", got, blocked)
		}
	}
}

// finish acknowledges everything, after which the consumer must have seen every message.
func (m *selectionModel) finish(retention engine.Retention) {
	for _, o := range m.messages {
		if o.pending {
			m.consumer.Acknowledge(engine.Acknowledgement{Seq: o.seq}, nil)
			o.pending, o.queued = false, false
			o.finished = true
		}
	}
	for more := true; more; {
		m.drainNotifications()
		page := m.fetch(m.consumer, 3)
		more = page.More || len(page.Deliveries) > 0
		for i := range page.Deliveries {
			o := m.delivered(&page.Deliveries[i])
			m.consumer.Acknowledge(engine.Acknowledgement{Seq: o.seq}, nil)
			o.pending, o.finished = false, true
		}
	}
	state := m.consumer.State()
	left := m.count(func(o *selectedMessage) bool { return !o.skipped && !o.finished })
	if left > 0 || state.Remaining > 0 || state.Held > 0 {
		m.T.Fatalf("%d messages were never delivered: %+v", left, state)
	}
	if !m.inexact && state.Skipped != m.skipped {
		m.T.Fatalf("%d messages count as skipped, want %d", state.Skipped, m.skipped)
	}
	m.must(m.stream.Barrier(context.Background()))
	for _, o := range m.messages {
		if o.skipped && m.has(o.seq) != (retention != engine.Interest) {
			m.T.Fatalf("with retention %v, the stream has %+v: %v", retention, o, m.has(o.seq))
		}
	}
}

// Whatever happens to its stream, a consumer with a selector delivers exactly the matching messages, those of each key
// one at a time and in order, and holds back no other.
func TestSelectionModel(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(rt *rapid.T) {
		retention := rapid.SampledFrom([]engine.Retention{engine.Limits, engine.Interest, engine.WorkQueue}).
			Draw(rt, "retention")
		m := &selectionModel{
			T: rt, fixture: build(t, openStore(t, "memory", ""), engine.Settings{Retention: retention}),
			selector: bySubject{
				keyed: rapid.IntRange(0, 3).Draw(rt, "keyed") > 0, most: rapid.IntRange(0, 2).Draw(rt, "most"),
			},
			maxHeld: rapid.SampledFrom([]int{3, engine.MaxHeld}).Draw(rt, "max held"),
			settings: engine.ConsumerSettings{
				Selective: true, AckWait: 5 * time.Second, MaxDeliver: rapid.IntRange(0, 3).Draw(rt, "max deliver"),
				MaxPending: rapid.SampledFrom([]int{0, 0, 1, 3}).Draw(rt, "max pending"),
			},
		}
		defer m.close()
		if !m.selector.keyed && rapid.Bool().Draw(rt, "ack none") {
			m.settings.Ack, m.settings.MaxPending = engine.AckNone, 0
		}
		m.fixture.consumer("c", m.settings)
		m.attach()
		rt.Repeat(map[string]func(*rapid.T){
			"": m.check, "publish": m.publish, "take": m.take, "take2": m.take, "take3": m.take,
			"answer": m.answer, "answer2": m.answer, "answer3": m.answer, "answer early": m.answerEarly,
			"remove": m.remove, "time": m.pass, "restart": m.restart, "update": m.update,
		})
		m.finish(retention)
	})
}

func (h *fixture) keyedConsumer(name string) *engine.Consumer {
	c := h.consumer(name, engine.ConsumerSettings{Selective: true})
	c.SetSelector(bySubject{keyed: true})
	return c
}

func TestSelectiveConsumerDeliversNothingWithoutItsSelector(t *testing.T) {
	t.Parallel()
	h := newFixture(t, "memory", engine.Settings{})
	h.keyedConsumer("c")
	h.publish("a.ok")
	h.restart()
	var page engine.Page
	if err := h.stream.Consumer("c").Fetch(t.Context(), 1, &page); err == nil || len(page.Deliveries) > 0 {
		t.Errorf("fetched %v, error %v", page.Deliveries, err)
	}
}

func TestFetchWithoutTheSelectorFailsOnAPageThatWasUsedBefore(t *testing.T) {
	t.Parallel()
	h := newFixture(t, "memory", engine.Settings{})
	c := h.keyedConsumer("c")
	h.publish("a.ok", "b.ok")
	page := h.fetch(c, 1)
	c.SetSelector(nil)
	if err := c.Fetch(t.Context(), 1, &page); err == nil || len(page.Deliveries) > 0 || page.More {
		t.Errorf("fetched %v, more %v, error %v", page.Deliveries, page.More, err)
	}
	c.SetSelector(bySubject{keyed: true})
	h.expect(c, 1, 2)
}

// A crash must not take back the acknowledgement of a message whose successor a client has seen.
func TestSuccessorIsSentOnlyWhenTheAcknowledgementIsWritten(t *testing.T) {
	t.Parallel()
	for _, held := range []bool{false, true} {
		h := build(t, openStore(t, "memory", ""), engine.Settings{})
		c := h.keyedConsumer("c")
		h.publish("a.ok", "a.ok")
		h.expect(c, map[bool]int{false: 1, true: 2}[held], 1)
		if err := h.stream.Barrier(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.Acknowledge(engine.Acknowledgement{Seq: 1}, nil)
		h.expect(c, 1, 2)
		h.faults.cut.Store(true)
		_ = h.engine.Close(context.Background())
		h.open()
		h.stream = h.engine.Recovered()[0]
		h.stream.Adopt(h.frontend)
		if state := h.stream.Consumer("c").State(); state.Floor.Stream != 1 {
			t.Errorf("held %v: after the crash %+v", held, state)
		}
		h.close()
	}
}

func TestConsumerKeepsNoMemoryForTheKeysThatItHasFinished(t *testing.T) {
	t.Parallel()
	h := newFixture(t, "memory", engine.Settings{})
	c := h.keyedConsumer("c")
	const keys = 20
	for seq := uint64(1); seq <= keys; seq++ {
		h.publish(fmt.Sprint(seq, ".ok"))
		h.expect(c, 1, seq)
		h.ack(c, engine.Ack, seq)
	}
	if n := c.ReleaseLogEntries(); n > keys/4 {
		t.Errorf("%d entries are left of %d keys whose acknowledgements are written", n, keys)
	}
}

func TestExpiryOfAPendingMessageReleasesItsKey(t *testing.T) {
	t.Parallel()
	h := newFixture(t, "memory", engine.Settings{MaxAge: time.Minute})
	c := h.keyedConsumer("c")
	h.publish("a.ok")
	h.clock.Advance(30 * time.Second)
	h.publish("a.ok")
	h.expect(c, 2, 1)
	h.stream.Steps()
	for len(h.frontend.ready) > 0 {
		<-h.frontend.ready
	}
	h.expect(c, 1)
	h.pass(40*time.Second, c)
	h.expect(c, 1, 2)
}

func TestOrderCanBeAddedAndRemoved(t *testing.T) {
	t.Parallel()
	h := newFixture(t, "memory", engine.Settings{})
	c := h.consumer("c", engine.ConsumerSettings{})
	h.publish("a.ok", "a.ok", "a.ok", "a.ok")
	h.expect(c, 2, 1, 2)
	c.SetSelector(bySubject{keyed: true})
	h.ack(c, engine.Nak, 2)
	h.expect(c, 4) // 2 now waits for 1
	h.ack(c, engine.Ack, 1)
	h.expect(c, 4, 2)
	c.SetSelector(nil)
	h.expect(c, 4, 3, 4)
}

func TestBackupKeepsHeldMessages(t *testing.T) {
	t.Parallel()
	h := newFixture(t, "memory", engine.Settings{})
	c := h.keyedConsumer("c")
	h.publish("a.ok", "a.ok", "b.ok")
	h.expect(c, 3, 1, 3)
	restored, err := h.stream.RestoreConsumer(t.Context(), "restored", c.Settings(), nil, c.Backup(3))
	if err != nil {
		t.Fatal(err)
	}
	restored.SetSelector(bySubject{keyed: true})
	h.expect(restored, 3)
	h.ack(restored, engine.Ack, 1)
	h.expect(restored, 3, 2)
}

// lockProbe is a selector that uses the stream, which it could not if that were locked.
type lockProbe struct {
	bySubject
	h       *fixture
	largest int
}

func (p *lockProbe) Select(ctx context.Context, records []storage.Record, verdicts []engine.Verdict) (int, error) {
	p.largest = max(p.largest, len(records))
	if p.h.stream.LastOf([]byte("a.skip")) == 0 {
		return 0, errors.New("the stream is empty")
	}
	return p.bySubject.Select(ctx, records, verdicts)
}

func TestSearchWithoutMatchesIsUnlockedAndInBoundedSteps(t *testing.T) {
	t.Parallel()
	messages := testsize.ForRace[uint64](20_000, 4000)
	h := newFixture(t, "memory", engine.Settings{})
	b := new(engine.Batch)
	for i := range messages {
		b.Add([]byte("a.skip"), nil, fmt.Append(nil, i), nil)
	}
	h.stream.Append(b)
	<-h.frontend.settled
	c, probe := h.consumer("c", engine.ConsumerSettings{Selective: true}), &lockProbe{h: h}
	c.SetSelector(probe)
	fetches := 1
	for h.fetch(c, 1).More {
		fetches++
	}
	if state := c.State(); state.Skipped != messages || state.Remaining != 0 || probe.largest > 2000 || fetches > 100 {
		t.Errorf("%+v after %d fetches of up to %d messages", state, fetches, probe.largest)
	}
}

func TestCaughtUpConsumerFiltersMessagesThatWereRemoved(t *testing.T) {
	t.Parallel()
	h := newFixture(t, "memory", engine.Settings{MaxMessages: 1})
	c := h.consumer("c", engine.ConsumerSettings{Selective: true, Ack: engine.AckNone})
	c.SetSelector(bySubject{})
	c.EnableLive()
	h.expect(c, 1)
	h.publish("a.ok", "a.skip", "b.ok", "b.skip", "c.ok")
	h.expect(c, 5, 1, 3, 5)
}
