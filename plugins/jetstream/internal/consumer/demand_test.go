package consumer_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

func TestConsumerWaitsForAStoreThatCannotBeRead(t *testing.T) {
	onStream(t, func(s *stream) {
		s.add("1")
		s.restart()
		s.create(durable())
		s.store.unreadable.Store(true)
		in := s.pull("1")
		s.pull(`{"no_wait":true}`).expect(wire.StatusNoMessages)
		s.equal("described as unavailable", s.info().Config.Metadata[api.UnavailableKey] != "", true)
		s.equal("keeps its metadata", s.info().Config.Metadata["_nats.req.level"] != "", true)
		s.store.unreadable.Store(false)
		elapse(5 * time.Second)
		in.expect("1")
	})
}

func TestConsumerAnswersRequestsWhileItsMessagesAreDownloaded(t *testing.T) {
	onStream(t, func(s *stream) {
		s.add("1")
		s.restart()
		s.create(durable())
		ready := make(chan struct{})
		s.store.download.Store(&ready)
		in, began := s.pull("1"), time.Now()
		s.equal("waiting", s.info().NumWaiting, 1)
		s.equal("the info took at most 200 ms", time.Since(began) <= 200*time.Millisecond, true)
		elapse(1050 * time.Millisecond)
		in.expect()
		close(ready)
		in.expect("1")
	})
}

func TestMessageThatReachesNoClientIsNotCountedAsDelivered(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(durable())
		gone := s.pull("5")
		gone.leave()
		s.add("1", "2")
		s.expectProgress(progress{left: 2})
		s.answer("-NAK", s.pull("1").expect("1")...)
		s.pull(`{"batch":5,"max_bytes":5}`).expect(wire.StatusExceedsMaxBytes)
		s.expectProgress(progress{delivered: 1, unacked: 1, left: 1})
		s.pull("5").expect("1#2", "2")
	})
}

func TestOverflowRequestWaitsForItsBacklog(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(with(durable(), func(c *config) {
			c.PriorityGroups = []string{"g"}
			c.PriorityPolicy = api.PriorityOverflow
		}))
		in := s.pull(`{"group":"g","min_pending":3}`)
		s.add("1")
		s.add("2")
		in.expect()
		s.add("3")
		s.add("4")
		in.expect("1")
	})
}

func TestWaitingClientGetsAMessageThatTheLimitsRemoveAtOnce(t *testing.T) {
	onStreamWith(t, setup{stream: api.StreamConfig{MaxMsgs: 1}}, func(s *stream) {
		s.create(with(durable(), func(c *config) { c.AckPolicy = api.AckNone }))
		in := s.pull("2")
		s.add("1", "2")
		in.expect("1", "2")
		s.add("3", "4")
		s.pull("2").expect("4")
	})
}

func TestHeartbeatsAndExpiriesAreSentOnTime(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(durable())
		in := s.pull(fmt.Sprintf(`{"expires":%d,"idle_heartbeat":%d}`, 5*time.Second, 2*time.Second))
		elapse(4500 * time.Millisecond)
		in.expect(wire.StatusHeartbeat, wire.StatusHeartbeat)
		elapse(time.Second)
		in.expect(wire.StatusTimeout)
	})
}

func TestMessagesBehindTheEndOfASubscriptionGoToTheNextOne(t *testing.T) {
	policies := map[string]api.AckPolicy{"acks": api.AckExplicit, "none": api.AckNone}
	inEachCase(t, policies, func(s *stream, p api.AckPolicy) {
		s.create(pushed(p))
		out := s.listen("out")
		s.write("UNSUB " + out.sid + " 1\r\n")
		s.add("1", "2", "3")
		out.expect("1")
		s.equal("consumer sequence", s.listen("out").expect("2", "3")[0].metadata().ConsumerSeq, 2)
	})
}

func TestConsumerWaitsForAReadBufferOfItsAccountAndReturnsIt(t *testing.T) {
	onStream(t, func(s *stream) {
		s.add("1")
		s.restart()
		s.create(durable())
		other := s.budgets().Of(account).NewBuffer(1<<40, func() {})
		other.SetStore("main")
		s.check(other.Acquire())
		in := s.pull("2")
		elapse(time.Minute)
		in.expect()
		other.Release()
		in.expect("1")
		s.check(other.Acquire())
		other.Release()
	})
}

func TestWiderFilterFindsTheMessagesThatCameWhileNoClientAsked(t *testing.T) {
	inEachCase(t, map[string]config{"pull": durable(), "push": pushed(api.AckExplicit)}, func(s *stream, wide config) {
		ask := func() *inbox {
			if wide.Push() {
				return s.listen("out")
			}
			return s.pull("1")
		}
		s.create(with(wide, func(c *config) { c.FilterSubject = "s.a" }))
		first := ask()
		s.add("1")
		first.expect("1")
		first.leave()
		s.add("s.b 2")
		s.create(wide)
		ask().expect("2")
	})
}
