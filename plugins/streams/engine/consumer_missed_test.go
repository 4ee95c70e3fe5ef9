package engine_test

import (
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
)

func TestLostMessageThatIsUnavailableLaterHoldsUpNoOther(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{}, "a", "b")
		c := s.consumer("c", engine.ConsumerSettings{})
		s.damage(layout.Messages, corrupt, 1)
		want(t, "delivered", s.drainAcking(c), "[2]")
		want(t, "reported", s.log.count("A consumer passes over lost messages"), 1)
		s.recoverMessages()
		want(t, "woken", s.woken(), "[c]")
		s.damage(layout.Messages, missing, 1)
		s.publish("c")
		s.elapse(time.Second)
		want(t, "delivered while it is unavailable", s.drainAcking(c), "[3]")
		want(t, "waits", c.Unavailable(), nil)
		want(t, "ack floor", c.State().Floor.Stream, 0)
		s.recoverMessages()
		want(t, "delivered in the end", s.drainAcking(c), "[1]")
		want(t, "ack floor in the end", c.State().Floor.Stream, 3)
	})
}

func TestMissedMessagesReturnInOrderAndWithinTheLimits(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		settings engine.ConsumerSettings
		lost     []uint64
		before   string
	}{
		"explicit":      {lost: []uint64{2, 4}, before: "[1 3 5]"},
		"one at a time": {engine.ConsumerSettings{MaxPending: 1}, []uint64{1, 2, 4}, "[3 5]"},
		"without acks":  {engine.ConsumerSettings{Ack: engine.AckNone}, []uint64{2, 3}, "[1 4 5]"},
		"at the end":    {lost: []uint64{4, 5}, before: "[1 2 3]"},
		"all":           {lost: []uint64{1, 2, 3, 4, 5}, before: "[]"},
		"filtered":      {engine.ConsumerSettings{Filters: []string{"b"}}, []uint64{4}, "[2]"},
		"of a start selection": {
			engine.ConsumerSettings{Start: engine.StartWithLastPerSubject}, []uint64{3, 4, 5}, "[]",
		},
		"at a selection's end": {engine.ConsumerSettings{Start: engine.StartWithLastPerSubject}, []uint64{4, 5}, "[3]"},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{}, "a", "b", "a", "b", "c")
			c := s.consumer("c", test.settings)
			s.damage(layout.Messages, corrupt, test.lost...)
			want(t, "delivered before", s.drainAcking(c), test.before)
			want(t, "reads while they are lost", s.readsDuring(func() { s.drainAcking(c) }), 0)
			s.recoverMessages()
			want(t, "delivered afterwards", s.drainAcking(c), test.lost)
			s.reboot()
			want(t, "delivered after a restart", s.drainAcking(s.stream.Consumer("c")), "[]")
		})
	}
}

func TestAckFloorPassesAMissedMessageThatIsSettledOtherwise(t *testing.T) {
	t.Parallel()
	for name, settle := range map[string]func(*server, *engine.Consumer){
		"acknowledged": func(s *server, c *engine.Consumer) { s.ack(c, engine.Ack, 1) },
		"deleted":      func(s *server, _ *engine.Consumer) { s.remove(1) },
		"filtered out": func(s *server, c *engine.Consumer) {
			s.reconfigure(c, engine.ConsumerSettings{Filters: []string{"b"}})
		},
		"skipped": func(s *server, c *engine.Consumer) {
			c.SetSelector(rejecting{subject: "a"})
			s.recoverMessages()
			s.expect(c, 9)
		},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{}, "a", "b")
			c := s.consumer("c", engine.ConsumerSettings{})
			s.expect(c, 1, 1)
			s.ack(c, engine.Nak, 1)
			s.damage(layout.Messages, corrupt, 1)
			want(t, "delivered", s.drainAcking(c), "[2]")
			want(t, "ack floor before", c.State().Floor.Stream, 0)
			settle(s, c)
			want(t, "ack floor", c.State().Floor.Stream, 2)
			s.repair()
			s.reboot()
			s.expect(s.stream.Consumer("c"), 9)
		})
	}
}

func TestMissedMessageWithoutAcksCanBeReturned(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{}, "a", "b", "c")
		c := s.consumer("c", engine.ConsumerSettings{Ack: engine.AckNone})
		s.damage(layout.Messages, corrupt, 1, 2)
		s.expect(c, 9, 3)
		s.recoverMessages()
		page := s.fetch(c, 9)
		want(t, "size of the page", len(page.Deliveries), 1)
		c.Return([]uint64{page.Deliveries[0].Seq})
		want(t, "delivered", slices.Sorted(slices.Values(s.drainAcking(c))), "[1 2]")
	})
}

func TestLostMessageThatIsHeldBackIsDeliveredAfterItsRepair(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{}, "a.ok", "a.ok", "a.ok")
		c := s.keyedConsumer("c")
		s.expect(c, 9, 1)
		s.damage(layout.Messages, corrupt, 2)
		s.ack(c, engine.Ack, 1)
		want(t, "delivered", s.drainAcking(c), "[3]")
		want(t, "unacknowledged", unacked(c), "[]")
		s.recoverMessages()
		want(t, "delivered after the repair", s.drainAcking(c), "[2]")
	})
}

func TestOnlyAConsumerThatNeedsAnUnavailableMessageSaysSo(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{}, "a", "b")
		waiting := s.consumer("waiting", engine.ConsumerSettings{})
		other := s.consumer("other", consumerKinds["filtered"])
		s.damage(layout.Messages, missing, 2)
		s.expect(other, 9, 1)
		s.expect(waiting, 1, 1)
		for range 2 {
			wantError(t, waiting.Fetch(t.Context(), 1, new(engine.Page)), engine.ErrUnavailable)
			wantError(t, waiting.Unavailable(), engine.ErrUnavailable)
			want(t, "the other", other.Unavailable(), nil)
			s.elapse(time.Second)
			want(t, "woken to try again", s.woken(), "[waiting]")
		}
		s.recoverMessages()
		want(t, "after the repair", waiting.Unavailable(), nil)
		s.expect(waiting, 9, 2)
		want(t, "logged", []int{s.log.count("their readers wait"), s.log.count("no longer wait")}, "[1 1]")
		want(t, "later reads", s.readsDuring(func() { s.elapse(10 * time.Second) }), 0)

		s.damage(layout.Messages, missing, 1)
		s.lookUp(engine.Lookup{Seq: 1})
		want(t, "during an outage that it has not met", waiting.Unavailable(), nil)
		want(t, "logged again", s.log.count("their readers wait"), 2)
		s.reboot()
		wantError(t, s.stream.Consumer("other").Unavailable(), engine.ErrUnavailable)
	})
}
