package consumer_test

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/transform"
)

// inBothPlaces runs a test with the transform on the way to the client, and with it as the consumer's own. The test
// passes each configuration through transformed.
func inBothPlaces(t *testing.T, test func(s *stream, transformed func(config) config)) {
	inEachCase(t, map[string]bool{"deliver hook": false, "consumer's transform": true}, func(s *stream, own bool) {
		if !own {
			s.install(transform.OnDeliver, "s.")
		}
		test(s, func(c config) config {
			if own {
				c.Metadata[metakey.Transform] = "by-body"
			}
			return c
		})
	})
}

func TestDroppedAndRejectedMessagesAreSettledAndDoNotUseUpARequest(t *testing.T) {
	inBothPlaces(t, func(s *stream, transformed func(config) config) {
		s.create(transformed(durable()))
		events := s.listen("$JS.EVENT.>")
		s.add("drop", "secret", "reject", "4", "5")
		s.ack(s.pull("2").expect("masked", "4")...)
		s.expectProgress(progress{floor: 4, delivered: 4, left: 1})
		s.contains(events.expectEvents("MSG_TERMINATED")[0].body, "rejected by by-body: no")
	})
}

func TestRequestWithoutAcknowledgementsIsRefundedToo(t *testing.T) {
	inBothPlaces(t, func(s *stream, transformed func(config) config) {
		s.create(transformed(with(durable(), func(c *config) { c.AckPolicy = api.AckNone })))
		events := s.listen("$JS.EVENT.>")
		s.add("drop", "2", "reject", "4", "5")
		s.pull("2").expect("2", "4")
		events.expectEvents()
	})
}

func TestFailedMessageComesAgainAfterItsAckWait(t *testing.T) {
	inBothPlaces(t, func(s *stream, transformed func(config) config) {
		s.create(transformed(pushed(api.AckExplicit)))
		out := s.listen("out")
		s.failing.Store(true)
		s.add("fragile", "2")
		s.ack(out.expect("2")...)
		s.failing.Store(false)
		elapse(ackWait)
		out.expect("fragile")
	})
}

func TestAckAllDoesNotCoverAMessageThatFailedInATransform(t *testing.T) {
	inBothPlaces(t, func(s *stream, transformed func(config) config) {
		s.create(transformed(pushed(api.AckAll)))
		out := s.listen("out")
		s.failing.Store(true)
		s.add("1", "fragile", "3", "4", "fragile5")
		early := out.expect("1", "3", "4")
		s.equal("confirmed", s.confirmed(early[1].reply, "+ACK"), true)
		s.expectProgress(progress{floor: 1, delivered: 5, unacked: 3})

		s.failing.Store(false)
		elapse(ackWait)
		out.expect("fragile", "4#2", "fragile5")
		s.ack(early[2]) // the client has received this one before the repeated ones
		s.expectProgress(progress{floor: 1, delivered: 5, unacked: 2})
		s.add("6")
		s.ack(out.expect("6")...)
		s.expectProgress(progress{floor: 6, delivered: 6})
	})
}

func TestAckAllDoesNotCoverAFailedMessageAfterARestart(t *testing.T) {
	for name, wait := range map[string]time.Duration{"at once": 0, "when it is due": ackWait} {
		t.Run(name, func(t *testing.T) {
			inBothPlaces(t, func(s *stream, transformed func(config) config) {
				s.create(transformed(with(durable(), func(c *config) { c.AckPolicy = api.AckAll })))
				s.failing.Store(true)
				s.add("throws", "2", "3")
				got := s.pull("2").expect("2", "3")
				elapse(wait)
				s.restart()
				s.failing.Store(false)
				s.equal("confirmed", s.confirmed(got[1].reply, "+ACK"), true)
				elapse(ackWait)
				s.ack(s.pull("1").expect("throws#2")...)
				if wait == 0 { // otherwise the second message was due again too
					s.expectProgress(progress{floor: 3, delivered: 3})
				}
			})
		})
	}
}

func TestAckAllCoversDueMessagesAfterARestartWithoutTransforms(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(with(durable(), func(c *config) { c.AckPolicy = api.AckAll }))
		s.add("1", "2")
		got := s.pull("2").expect("1", "2")
		elapse(ackWait)
		s.restart()
		s.ack(got[1])
		s.expectProgress(progress{floor: 2, delivered: 2})
	})
}

func TestDroppedMessageDoesNotAcknowledgeEarlierOnes(t *testing.T) {
	inBothPlaces(t, func(s *stream, transformed func(config) config) {
		s.create(transformed(pushed(api.AckAll)))
		out := s.listen("out")
		s.add("1", "drop", "reject")
		out.expect("1")
		s.expectProgress(progress{delivered: 3, unacked: 1})
	})
}

func TestOnlyTheLastPartAcknowledgesASplitMessage(t *testing.T) {
	inBothPlaces(t, func(s *stream, transformed func(config) config) {
		s.create(transformed(pushed(api.AckAll)))
		out := s.listen("out")
		s.add("split", "2")
		received := out.expect("first", "second", "2")
		s.ack(received[0], received[2])
		s.expectProgress(progress{delivered: 2, unacked: 1})
		s.ack(received[1])
		s.expectProgress(progress{floor: 2, delivered: 2})
	})
}

func TestConsumerWithoutAcknowledgementsPausesAfterAFailure(t *testing.T) {
	onStream(t, func(s *stream) {
		s.install(transform.OnDeliver, "s.")
		s.create(pushed(api.AckNone))
		out := s.listen("out")
		s.failing.Store(true)
		s.add("fragile")
		s.add("2")
		elapse(990 * time.Millisecond)
		out.expect()
		elapse(10 * time.Millisecond)
		out.expect("2")
	})
}

func TestConsumerWithoutAcknowledgementsWaitsWhileItsOwnTransformIsDown(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(pushed(api.AckNone, metakey.Transform, "by-body"))
		out := s.listen("out")
		s.failing.Store(true)
		s.add("1", "fragile", "3")
		elapse(time.Minute)
		out.expect("1")
		s.contains(s.info().Selection.Stalled, "message 2")
		s.failing.Store(false)
		elapse(time.Second)
		out.expect("fragile", "3")
	})
}

func TestConsumerThatReplacesAFailedOnePausesTooUnlessItTakesAcknowledgements(t *testing.T) {
	onStream(t, func(s *stream) {
		s.install(transform.OnDeliver, "s.")
		s.create(pushed(api.AckNone))
		s.listen("out")
		s.failing.Store(true)
		s.add("fragile")
		s.failing.Store(false)
		s.create(config{Name: "ordered", DeliverSubject: "ordered"})
		s.create(config{Name: "acks", DeliverSubject: "acks", AckPolicy: api.AckExplicit})
		ordered := s.listen("ordered")
		s.listen("acks").expect("fragile")
		ordered.expect()
		elapse(time.Second)
		ordered.expect("fragile")
	})
}

func TestDroppedMessageIsSettledForAConsumerThatAcknowledgesByFlowControl(t *testing.T) {
	onStream(t, func(s *stream) {
		s.install(transform.OnDeliver, "s.")
		s.create(pushed(api.AckFlowControl))
		out := s.listen("out")
		s.add("1", "drop")
		out.expect("1")
		s.expectProgress(progress{delivered: 2, unacked: 1})
	})
}
