package consumer_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

func TestEachKindOfAcknowledgementHasItsEffectAndItsEvent(t *testing.T) {
	type effect struct {
		body        string
		repeatedIn  time.Duration // 0 for never
		event, text string
	}
	const before = 10 * time.Second
	inEachCase(t, map[string]effect{
		"ack":         {"+ACK", 0, "ACK", `"ack_time":10000000000`},
		"term":        {"+TERM bad", 0, "MSG_TERMINATED", `"reason":"bad"`},
		"delayed nak": {`-NAK {"delay":5000000000}`, 5 * time.Second, "MSG_NAKED", `"stream_seq":1`},
		"progress":    {"+WPI", ackWait, "", ""},
		"unknown":     {"what", ackWait - before, "", ""},
	}, func(s *stream, want effect) {
		s.create(with(pushed(api.AckExplicit), func(c *config) { c.SampleFreq = "100" }))
		out, events := s.listen("out"), s.listen("$JS.EVENT.>")
		s.add("1")
		delivered := out.expect("1")[0]
		elapse(before)
		s.equal("confirmed", s.confirmed(delivered.reply, want.body), true)
		if want.event != "" {
			s.contains(events.expectEvents(want.event)[0].body, want.text)
		}
		s.equal("has the time of an ack", s.info().AckFloor.LastActive.Equal(time.Now()), want.repeatedIn == 0)
		if want.repeatedIn == 0 {
			s.equal("confirmed again", s.confirmed(delivered.reply, want.body), true)
			elapse(2 * ackWait)
			out.expect()
		} else {
			elapse(want.repeatedIn - time.Second)
			out.expect()
			elapse(time.Second)
			out.expect("1#2")
		}
		events.expectEvents()
	})
}

func TestAcknowledgementCanAskForTheNextMessageOrTakeADeliveryBack(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(durable())
		s.add("1", "2", "3")
		events, in := s.listen("$JS.EVENT.METRIC.>"), s.pull("1")
		s.publish(message{subject: in.expect("1")[0].reply, reply: in.subject, body: "+NXT 2"})
		second := in.expect("2", "3")[0]
		s.expectProgress(progress{floor: 1, delivered: 3, unacked: 2})
		s.answer("-NAK "+wire.NakUncounted, second)
		s.pull("1").expect("2")
		events.expectEvents()
	})
}

func TestAcknowledgementOfWhatWasNotDeliveredSettlesNothing(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(durable())
		s.add("1", "2")
		s.pull("1").expect("1")
		const ahead = "$JS.ACK.S.C.1.2.2.0.0"
		foreign := fmt.Sprintf("$JS.ACK.S.C.1.1.1.%d.0", time.Now().Add(time.Second).UnixNano())
		for _, c := range []struct {
			subject, body string
			confirmed     bool
		}{
			{ahead, "+ACK", false}, {ahead, "+TERM", false}, {ahead, "-NAK", true}, {ahead, "+WPI", true},
			{foreign, "+ACK", false}, {foreign, "-NAK", false}, {"$JS.ACK.S.C.1.x.1.0.0", "+ACK", false},
		} {
			s.equal(c.body+" on "+c.subject, s.confirmed(c.subject, c.body), c.confirmed)
		}
		s.expectProgress(progress{delivered: 1, unacked: 1, left: 1})
	})
}

func TestAcknowledgementIsNotConfirmedUnlessItIsStored(t *testing.T) {
	onStreamWith(t, setup{replicated: true}, func(s *stream) {
		s.create(durable())
		s.add("1")
		delivered := s.pull("1").expect("1")[0]
		s.replica.deposed.Store(true)
		s.equal("confirmed", s.confirmed(delivered.reply, "+ACK"), false)
	})
}

func TestBothFormsOfAckSubjectsAreAccepted(t *testing.T) {
	t.Parallel()
	short, long := "$JS.ACK.S.C.", "$JS.ACK._."+broker.ShortHash(account)+".S.C."
	for sent, other := range map[string]string{short: long, long: short} {
		t.Run(sent, func(t *testing.T) {
			onStreamWith(t, setup{longReplies: sent == long}, func(s *stream) {
				c := s.create(durable())
				s.add("1", "2")
				received := s.pull("2").expect("1", "2")
				tokens, found := strings.CutPrefix(received[0].reply, sent)
				s.equal("has the prefix", found, true)
				s.publish(message{subject: other + tokens}, message{subject: c.AckSubject(s.t.Context(), 2)})
				s.expectProgress(progress{floor: 2, delivered: 2})
				s.equal("of a stored message", c.AckSubject(s.t.Context(), 2),
					fmt.Sprintf("%s0.2.0.%d.0", sent, received[1].metadata().Timestamp))
				s.equal("of a missing message", c.AckSubject(s.t.Context(), 3), long+"0.3.0.0.0")
			})
		})
	}
}

func TestGivingUpOnAMessageIsAnnounced(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(with(pushed(api.AckExplicit), func(c *config) { c.MaxDeliver = 2 }))
		out, events := s.listen("out"), s.listen("$JS.EVENT.>")
		s.add("1", "2")
		s.check(s.stored.Remove(s.t.Context(), 2, false))
		s.contains(events.expectEvents("MSG_TERMINATED")[0].body, "Unacknowledged message was deleted")
		elapse(3 * ackWait)
		out.expect("1", "2", "1#2")
		s.contains(events.expectEvents("MAX_DELIVERIES")[0].body, `"stream_seq":1`, `"deliveries":2`)
		s.equal("redelivered", s.info().NumRedelivered, 1)
	})
}

func TestPullRequestThatCannotBeServedGetsTheReason(t *testing.T) {
	type request struct {
		config       config
		header, body string
		status       string
	}
	inEachCase(t, map[string]request{
		"push":      {pushed(api.AckNone), "", "1", wire.StatusPushBased},
		"forward":   {forwarding(), "", "1", wire.StatusForwarding},
		"API level": {durable(), headerBlock("Nats-Required-Api-Level: 99"), "1", wire.StatusRequiredAPILevel},
		"malformed": {durable(), "", "{", wire.StatusBadRequest + "unexpected EOF"},
		"no wait":   {durable(), "", `{"no_wait":true}`, wire.StatusNoMessages},
	}, func(s *stream, c request) {
		s.create(c.config)
		in := s.newInbox()
		m := in.pullRequest(c.body)
		m.header = c.header
		s.publish(m, message{subject: m.subject})
		in.expect(c.status)
		s.equal("waiting", s.info().NumWaiting, 0)
	})
}

func TestRequestsOfOneConnectionAreServedInOrder(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(with(durable(), func(c *config) { c.MaxWaiting = 2 }))
		s.add(numbers(1, 5)...)
		a, b, c, d := s.newInbox(), s.newInbox(), s.newInbox(), s.newInbox()
		s.publish(a.pullRequest("2"), b.pullRequest("2"), c.pullRequest("2"), d.pullRequest(`{"no_wait":true}`))
		a.expect("1", "2")
		b.expect("3", "4")
		c.expect("5")
		s.equal("statuses", len(d.take()), 1)
		s.equal("waiting", s.info().NumWaiting, 1)
		c.leave()
		s.equal("waiting", s.info().NumWaiting, 0)
	})
}

func TestPinnedClientIsAnnouncedAndReleased(t *testing.T) {
	onStream(t, func(s *stream) {
		c := s.create(with(durable(), func(c *config) {
			c.PriorityGroups = []string{"g"}
			c.PriorityPolicy = api.PriorityPinned
			c.PriorityTimeout = 10 * time.Second
			c.AckWait = time.Hour
		}))
		events := s.listen("$JS.EVENT.>")
		s.add("1", "2")
		id := s.pull(`{"group":"g"}`).expect("1")[0].field("Nats-Pin-Id")
		s.contains(events.expectEvents("PINNED")[0].body, id, `"group":"g"`)
		s.equal("group", s.info().PriorityGroups,
			[]api.PriorityGroupState{{Group: "g", PinnedClientID: id, Pinned: time.Now().UTC()}})
		elapse(10 * time.Second)
		s.contains(events.expectEvents("UNPINNED")[0].body, "timeout")
		s.pull(`{"group":"g"}`).expect("2")
		s.fails(c.Unpin("other"), api.ErrConsumerInvalidPriorityGroup)
		events.expectEvents("PINNED")
		s.check(c.Unpin("g"))
		s.contains(events.expectEvents("UNPINNED")[0].body, "admin")
	})
}

func TestFlowControlHoldsMessagesBackUntilAResponseOrAReset(t *testing.T) {
	inEachCase(t, map[string]bool{"response": true, "reset": false}, func(s *stream, responds bool) {
		c := s.create(with(pushed(api.AckNone), func(c *config) {
			c.FlowControl = true
			c.IdleHeartbeat = time.Minute
		}))
		out := s.listen("out")
		for range 6 {
			s.add(strings.Repeat("x", 512<<10))
		}
		held := s.info().NumPending
		s.equal("some are held back", held > 0, true)
		if !responds {
			must(c.Reset(s.t.Context(), 6))
		}
		for _, m := range out.take() {
			if responds && m.String() == wire.StatusFlowControl {
				s.answer("", m)
			}
		}
		s.equal("goes on", s.info().NumPending < held && s.info().Delivered.Consumer > 0, true)
	})
}
