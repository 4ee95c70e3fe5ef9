package consumer_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

const threshold = 10 * time.Second

func expiring(c config) config {
	return with(c, func(c *config) { c.InactiveThreshold = threshold })
}

// expectDeletionIn checks that the consumer C lasts for a time, within a second.
func (s *stream) expectDeletionIn(d time.Duration) {
	s.t.Helper()
	elapse(d - time.Second)
	s.equal("exists before its time", s.exists("C"), true)
	elapse(time.Second + 10*time.Millisecond)
	s.equal("exists after its time", s.exists("C") || s.stored.Consumer("C") != nil, false)
}

func TestConsumerIsDeletedAtItsThresholdAfterTheLastActivity(t *testing.T) {
	type activity struct {
		config config
		act    func(*stream) // halfway to the threshold
		left   time.Duration
	}
	receive := func(s *stream) message {
		s.add("1")
		return s.pull("1").expect("1")[0]
	}
	pull, push := expiring(durable()), expiring(pushed(api.AckExplicit))
	inEachCase(t, map[string]activity{
		"none":          {pull, func(*stream) {}, threshold / 2},
		"info":          {pull, func(s *stream) { s.info() }, threshold / 2},
		"no subscriber": {push, func(s *stream) { s.add("1") }, threshold / 2},
		"subscriber of another group": {push, func(s *stream) {
			s.write("SUB out other 99\r\nUNSUB 99\r\n")
		}, threshold / 2},
		"update":      {pull, func(s *stream) { s.create(pull) }, threshold},
		"reset":       {pull, func(s *stream) { must(must(s.Get("C")).Reset(s.t.Context(), 0)) }, threshold},
		"restart":     {pull, (*stream).restart, threshold},
		"request":     {pull, func(s *stream) { s.pull(`{"no_wait":true}`) }, threshold},
		"unknown ack": {pull, func(s *stream) { s.confirmed("$JS.ACK.S.C.1.1.1.0.0", "what") }, threshold},
		"waiting request": {pull, func(s *stream) {
			s.pull(fmt.Sprintf(`{"expires":%d}`, 25*time.Second))
		}, 25*time.Second + threshold},
		"abandoned request": {pull, func(s *stream) { s.pull("1").leave() }, threshold},
		"ack wait":          {pull, func(s *stream) { receive(s) }, ackWait + threshold},
		"late ack": {pull, func(s *stream) {
			m := receive(s)
			elapse(15 * time.Second)
			s.ack(m)
		}, threshold},
		"delayed nak": {pull, func(s *stream) {
			s.answer(fmt.Sprintf(`-NAK {"delay":%d}`, 15*time.Second), receive(s))
		}, 15*time.Second + threshold},
		"subscriber": {push, func(s *stream) {
			out := s.listen("out")
			elapse(time.Minute)
			out.leave()
		}, threshold},
	}, func(s *stream, c activity) {
		s.create(c.config)
		elapse(threshold / 2)
		c.act(s)
		events := s.listen("$JS.EVENT.ADVISORY.CONSUMER.DELETED.S.C")
		s.expectDeletionIn(c.left)
		events.expectEvents("DELETED")
	})
}

func TestForwardIsNeverInactive(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(expiring(forwarding()))
		elapse(time.Minute)
		s.equal("exists", s.exists("C"), true)
	})
}

func TestWaitingRequestLearnsWhyItsConsumerHasStopped(t *testing.T) {
	type end struct {
		stop   func(*stream)
		status string
		events []string
	}
	deleted := []string{"DELETED"}
	inEachCase(t, map[string]end{
		"deleted": {func(s *stream) { s.check(s.Delete(s.t.Context(), "C")) }, wire.StatusConsumerDeleted,
			deleted},
		"stream deleted": {func(s *stream) { s.StreamDeleted() }, wire.StatusConsumerDeleted, deleted},
		"closed":         {func(s *stream) { s.Close() }, wire.StatusServerShutdown, nil},
		"announced":      {func(s *stream) { s.AnnounceShutdown(s.t.Context()) }, wire.StatusServerShutdown, nil},
	}, func(s *stream, c end) {
		s.create(durable())
		in, events := s.pull("1"), s.listen("$JS.EVENT.ADVISORY.CONSUMER.*.S.C")
		c.stop(s)
		in.expect(c.status)
		events.expectEvents(c.events...)
	})
}

func TestRequestThatIsQueuedWhileItsConsumerStopsLearnsWhy(t *testing.T) {
	inEachCase(t, map[string]func(*stream) string{
		"deleted": func(s *stream) string {
			s.check(s.Delete(s.t.Context(), "C"))
			return wire.StatusConsumerDeleted
		},
		"closed": func(s *stream) string {
			s.Close()
			return wire.StatusServerShutdown
		},
		"resigned": func(s *stream) string {
			s.Resign()
			return wire.StatusLeaderChanged
		},
	}, func(s *stream, stop func(*stream) string) {
		s.create(durable())
		s.add("1")
		delivered := s.pull("1").expect("1")[0]
		resume := s.holdInbox()
		in := s.pull("1")
		s.publish(message{subject: delivered.reply, reply: in.subject})
		status := stop(s)
		resume()
		in.expect(status)
	})
}

func TestInactiveConsumerServesAgainIfItsDeletionFails(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(expiring(durable()))
		s.store.unwritable.Store(true)
		elapse(threshold + 2500*time.Millisecond)
		s.equal("attempts", strings.Count(fmt.Sprint(s.log.take()), "Failed to delete an inactive consumer"), 3)
		s.pull(`{"no_wait":true}`).expect(wire.StatusNoMessages)
	})
}
