//go:build integration

package twins

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/histories"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
)

// responses are what the client of a twin has seen in one step.
type responses struct {
	acks    []publishAck
	answers []answered
	other   string
}

func (r responses) lines() []string {
	lines := []string{r.other}
	for _, a := range r.acks {
		lines = append(lines, a.String())
	}
	for _, a := range r.answers {
		lines = append(lines, fmt.Sprintf("%s, delivery %d, answered with %s", a.text, a.attempts, a.answer))
	}
	return lines
}

func (tw *twin) act(action any) (seen responses) {
	switch a := action.(type) {
	case nil:
	case histories.CreateStream:
		s := &placedStream{config: a.Config, replicas: len(tw.servers), consumers: make(map[string]*api.ConsumerConfig)}
		tw.streams[a.Config.Name] = s
		tw.must("STREAM.CREATE."+a.Config.Name, s.request(), nil)
	case histories.EditStream:
		for _, c := range editsOf(tw, a.Configs) {
			tw.streams[c.Name].config = c
			tw.must("STREAM.UPDATE."+c.Name, tw.streams[c.Name].request(), nil)
		}
	case histories.DeleteStream:
		tw.must("STREAM.DELETE."+a.Stream, nil, nil)
		delete(tw.streams, a.Stream)
		delete(tw.messages, a.Stream)
	case histories.Purge:
		var response struct{ Purged int }
		refusal := tw.change("STREAM.PURGE."+a.Stream, a.Request, &response)
		seen.other = fmt.Sprint("purged ", response.Purged, refusal)
	case histories.DeleteMessage:
		if stored := slices.Sorted(maps.Keys(tw.messages[a.Stream])); len(stored) > 0 {
			seen.other = fmt.Sprint(tw.change("STREAM.MSG.DELETE."+a.Stream, object{"seq": stored[a.Index]}, nil))
		}
	case histories.DirectGet:
		tw.directGet(a)
	case histories.Publish:
		seen.acks = tw.publish(a)
	default:
		seen.answers = tw.actOnConsumer(action)
	}
	return seen
}

// editsOf returns the configurations that a twin sends for an edit.
func editsOf[C any](tw *twin, configs []C) []C {
	if tw.temper == calm {
		return configs
	}
	return configs[len(configs)-1:]
}

// directGet waits for the right answer, since a replica that is behind may give an older one.
func (tw *twin) directGet(a histories.DirectGet) {
	want := new(storedMessage)
	for _, m := range tw.messages[a.Stream] {
		if m.subject == a.Subject && m.seq > want.seq {
			want = m
		}
	}
	poll.Until(tw.t, func() error {
		m, err := tw.conn.Request("$JS.API.DIRECT.GET."+a.Stream+"."+a.Subject, nil, time.Second)
		if err == nil && m.Header.Get(histories.IDHeader) != want.id() {
			err = fmt.Errorf("%s twin: a direct get has %v, and the stream has %q", tw.temper, m.Header, want.text)
		}
		return err
	})
}

func (tw *twin) actOnConsumer(action any) []answered {
	switch a := action.(type) {
	case histories.CreateConsumer:
		tw.pullers[a.Consumer] = &puller{tw: tw, name: a.ConsumerName, pending: make(map[uint64]answered)}
		tw.putConsumer(a.ConsumerName, a.Config)
	case histories.EditConsumer:
		for _, c := range editsOf(tw, a.Configs) {
			tw.putConsumer(a.ConsumerName, c)
		}
	case histories.DeleteConsumer:
		tw.must("CONSUMER.DELETE."+a.Stream+"."+a.Consumer, nil, nil)
		delete(tw.streams[a.Stream].consumers, a.Consumer)
	case histories.ResetConsumer:
		tw.must("CONSUMER.RESET."+a.Stream+"."+a.Consumer, nil, nil)
		clear(tw.pullers[a.Consumer].pending)
	case histories.PauseConsumer:
		var request api.ConsumerPauseRequest
		if a.Paused {
			request.PauseUntil = time.Now().Add(histories.Never)
		}
		tw.must("CONSUMER.PAUSE."+a.Stream+"."+a.Consumer, request, nil)
	case histories.Subscribe:
		tw.subscribe(a)
	case histories.Fetch:
		var all []answered
		for range a.Rounds {
			all = append(all, tw.pullers[a.Consumer].fetch(a.Batch, a.Answers)...)
		}
		return all
	case histories.AnswerHeld:
		return tw.pullers[a.Consumer].answerHeld(a.Answers)
	case histories.Drain:
		return tw.pullers[a.Consumer].drain()
	default:
		tw.t.Fatalf("unknown action %T", action)
	}
	return nil
}

func (tw *twin) putConsumer(name histories.ConsumerName, c *api.ConsumerConfig) {
	tw.streams[name.Stream].consumers[name.Consumer] = c
	tw.must("CONSUMER.CREATE."+name.Stream+"."+name.Consumer, object{"stream_name": name.Stream, "config": c}, nil)
}

// subscribe starts or ends a worker. A lost acknowledgement only causes a redelivery.
func (tw *twin) subscribe(a histories.Subscribe) {
	if !a.Subscribed {
		tw.check(tw.workers[a.Consumer].Unsubscribe())
		delete(tw.workers, a.Consumer)
		return
	}
	c := tw.streams[a.Stream].consumers[a.Consumer]
	sub, err := tw.conn.QueueSubscribe(c.DeliverSubject, c.DeliverGroup, func(m *nats.Msg) {
		if stalled := m.Header.Get("Nats-Consumer-Stalled"); stalled != "" {
			m.Reply = stalled
		}
		tw.notePushed(a.Consumer, m)
		_ = m.Respond(nil) // also answers flow control
	})
	tw.check(err)
	tw.workers[a.Consumer] = sub
}

func (tw *twin) subscribeToRepublished() {
	_, err := tw.conn.Subscribe(histories.RepublishPrefix+">", func(m *nats.Msg) {
		tw.notePushed(republishReader(strings.Split(m.Subject, ".")[1]), m)
	})
	tw.check(err)
}

func (tw *twin) notePushed(reader string, m *nats.Msg) {
	tw.mu.Lock()
	defer tw.mu.Unlock()
	if tw.pushed[reader] == nil {
		tw.pushed[reader] = make(map[string]bool)
	}
	tw.pushed[reader][m.Header.Get(histories.IDHeader)] = true
}

// puller is the client of a pull consumer.
type puller struct {
	tw      *twin
	name    histories.ConsumerName
	pending map[uint64]answered // the messages that it holds or has given back
	hadKeys bool                // it has fetched with order per key
}

// answered is a delivery with its answer.
type answered struct {
	*storedMessage
	attempts int
	reply    string
	answer   string
}

// room returns how many messages the consumer can deliver at least, if it has them. A request for more would wait.
func (p *puller) room() int {
	var info api.ConsumerInfo
	p.tw.must("CONSUMER.INFO."+p.name.Stream+"."+p.name.Consumer, nil, &info)
	return info.Config.MaxAckPending - info.NumAckPending
}

func (p *puller) config() *api.ConsumerConfig {
	return p.tw.streams[p.name.Stream].consumers[p.name.Consumer]
}

func (p *puller) fetch(batch int, answers []string) []answered {
	// With no room left, a single message tells whether there is a redelivery.
	room := p.room()
	if room <= 0 && !p.hasGivenBack() {
		return nil
	}
	isOrdered := p.config().Metadata[metakey.OrderBy] != ""
	if isOrdered { // keys have no order among each other, so it takes the next message of all of them
		batch = room
		p.hadKeys = true
	}
	request := object{"batch": max(1, min(batch, room)), "no_wait": true}
	if groups := p.config().PriorityGroups; len(groups) > 0 {
		request["group"] = groups[0]
	}
	tw := p.tw
	inbox, err := tw.conn.SubscribeSync(nats.NewInbox())
	tw.check(err)
	endpoint := "$JS.API.CONSUMER.MSG.NEXT." + p.name.Stream + "." + p.name.Consumer
	tw.check(tw.conn.PublishRequest(endpoint, inbox.Subject, encode(request)))
	var got []answered
	for len(got) < request["batch"].(int) {
		m, err := inbox.NextMsg(natsgo.Patience)
		if err != nil {
			tw.check(fmt.Errorf("a fetch of %v, after %d messages: %w", request, len(got), err))
		}
		if status := m.Header.Get("Status"); status == "404" || status == "408" {
			break
		} else if status != "" {
			tw.check(fmt.Errorf("a fetch got %v", m.Header))
		}
		at, err := m.Metadata()
		tw.check(err)
		delivered := newStoredMessage(at.Sequence.Stream, m.Subject, m.Header, m.Data)
		got = append(got, answered{storedMessage: delivered, attempts: int(at.NumDelivered), reply: m.Reply})
	}
	tw.check(inbox.Unsubscribe())
	if isOrdered {
		slices.SortFunc(got, func(a, b answered) int { return cmp.Compare(a.seq, b.seq) })
	}
	return p.answer(got, answers)
}

// hasGivenBack reports whether a message certainly waits for its redelivery.
func (p *puller) hasGivenBack() bool {
	c := p.config()
	for seq, a := range p.pending {
		isExhausted := c.MaxDeliver > 0 && a.attempts >= c.MaxDeliver
		if a.answer == histories.Nak && !isExhausted && p.tw.messages[p.name.Stream][seq] != nil {
			return true
		}
	}
	return false
}

// answer waits for the confirmations, which also make the deliveries durable.
func (p *puller) answer(deliveries []answered, answers []string) []answered {
	tw := p.tw
	inbox, err := tw.conn.SubscribeSync(nats.NewInbox())
	tw.check(err)
	for i := range deliveries {
		d := &deliveries[i]
		d.answer = answers[i%len(answers)]
		tw.check(tw.conn.PublishRequest(d.reply, inbox.Subject, []byte(d.answer)))
		p.pending[d.seq] = *d
		if d.answer == histories.Ack || d.answer == histories.Term {
			isSettled := func(seq uint64, _ answered) bool {
				return seq == d.seq || seq < d.seq && p.config().AckPolicy == api.AckAll
			}
			maps.DeleteFunc(p.pending, isSettled)
		}
	}
	for range deliveries {
		if _, err := inbox.NextMsg(natsgo.Patience); err != nil {
			tw.check(errors.Join(errors.New("an answer was not confirmed"), err))
		}
	}
	tw.check(inbox.Unsubscribe())
	return deliveries
}

func (p *puller) answerHeld(answers []string) []answered {
	var held []answered
	for _, seq := range slices.Sorted(maps.Keys(p.pending)) {
		if a := p.pending[seq]; a.answer == histories.InProgress {
			held = append(held, a)
		}
	}
	return p.answer(held, answers)
}

func (p *puller) drain() []answered {
	acks := []string{histories.Ack}
	all := p.answerHeld(acks)
	for {
		got := p.fetch(500, acks)
		if len(got) == 0 {
			return all
		}
		all = append(all, got...)
	}
}
