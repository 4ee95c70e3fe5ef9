package delivery_test

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/getresponse"
	"github.com/trellismq/trellis/sdk/transform"
)

// ack returns the reply subject of a consumer's delivery.
func ack(sequence, pending int) string {
	return fmt.Sprintf("$JS.ACK.S.C.1.7.%d.99.%d", sequence, pending)
}

// deliveries returns what a consumer sends to "inbox" for messages that are stored on "orders".
func deliveries(first int, bodies ...string) (messages []message) {
	for i, body := range bodies {
		messages = append(messages, message{subject: "inbox", stored: "orders", reply: ack(first+i, 5), body: body})
	}
	return messages
}

func (s *server) maskOrders() { s.setStages(stageOn(transform.OnDeliver, "A", "orders", byBody)) }

func TestDeliveryShowsItsStoredSubjectUnlessThatIsDenied(t *testing.T) {
	inEachCase(t, topologies, func(t *testing.T, n *network, join topology) {
		from, to := join(n)
		reader, denied := to.connect("A").subscribe("inbox 1"), to.connect("A").restrict(denying("orders"))
		denied.subscribe("inbox 1")
		consumer := from.addService("A")
		n.settle()
		consumer.publish(deliveries(1, "x")...)
		n.settle()
		reader.expect("1 orders " + ack(1, 5) + " x")
		denied.expect()
		if from == to {
			consumer.expectOutcomes("stored subject denied")
		}
	})
}

func TestLeafNodeCannotPresentAStoredSubjectThatItMayNotPublishOn(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		hub, spoke := n.server("hub"), n.server("spoke")
		connection := leafNode(spoke, hub, new(denying("orders")))
		reader := hub.connect("A").subscribe("inbox 1").subscribe("$KV.b.k 2")
		n.settle()
		spoke.addService("A").publish(append(deliveries(1, "x", "y"),
			message{subject: "$KV.b.k", stored: "other", reply: ack(3, 5), body: "z"})...)
		n.settle()
		reader.expect("1 inbox "+ack(1, 5)+" x", "1 inbox "+ack(2, 5)+" y", "2 $KV.b.k "+ack(3, 5)+" z")
		expectEqual(t, "errors", len(connection.errors.take()), 1)
	})
}

func TestConsumerLearnsWhyADeliveryWasWithheld(t *testing.T) {
	inEachCase(t, topologies, func(t *testing.T, n *network, join topology) {
		from, to := join(n)
		to.maskOrders()
		reader := to.connect("A").subscribe("inbox 1")
		consumer := from.addService("A").subscribe("$JS.ACK.S.C.*.*.*.*.* acks")
		n.settle()
		consumer.publish(deliveries(1, "secret", "drop", "reject", "fail", "split", "keep")...)
		n.settle()
		reader.expect(
			"1 orders "+ack(1, 5)+" masked",
			"1 orders $JS.ACK.S.C.1.7.5.99.05 first", "1 orders "+ack(5, 5)+" second",
			"1 orders "+ack(6, 5)+" keep")
		reports := consumer.received()
		expectEqual(t, "reports", len(reports), 3)
		for i, want := range []string{"dropped +ACK", "rejected +TERM", "failed +WPI"} {
			r := reports[i]
			expectText(t, r.subject+" "+r.field("Trellis-Withheld")+" "+r.body, ack(2+i, 5)+" "+want)
		}
		expectEqual(t, "size", reports[0].field("Trellis-Withheld-Size"), fmt.Sprint(len("orders"+ack(2, 5)+"drop")))
	})
}

func TestOrderedConsumerSeesNoGapUnlessATransformHasFailed(t *testing.T) {
	inEachCase(t, map[string]bool{"operator": false, "tenant": true}, func(t *testing.T, n *network, deployed bool) {
		s := n.server("s")
		s.maskOrders()
		if deployed {
			s.setStages(stageOn(transform.OnDeliver, "A", "orders", tenants{byBody, s, "A"}))
		}
		reader := s.connect("A").subscribe("inbox 1")
		consumer := s.addService("A").subscribe("$JS.ACK.S.C.*.*.*.*.*.withheld reports")
		heartbeat := func(last int) string {
			block := "NATS/1.0 100 Idle Heartbeat\r\nNats-Last-Consumer: " + fmt.Sprint(last) + "\r\n\r\n"
			consumer.publish(message{subject: "inbox", header: block})
			return reader.only().field("Nats-Last-Consumer")
		}
		consumer.publish(deliveries(1, "keep", "drop", "reject", "keep")...)
		reader.expect("1 orders "+ack(1, 5)+" keep", "1 orders "+ack(2, 5)+" keep")
		expectEqual(t, "reports", len(consumer.received()), 2)
		expectEqual(t, "heartbeat", heartbeat(4), "2")

		consumer.publish(message{subject: "inbox", stored: "unselected", reply: ack(5, 5), body: "x"})
		consumer.publish(deliveries(6, "split", "fail", "keep")...)
		reader.expect("1 unselected "+ack(3, 5)+" x",
			"1 orders $JS.ACK.S.C.1.7.4.99.05 first", "1 orders "+ack(5, 5)+" second", "1 orders "+ack(7, 5)+" keep")

		// The consumer starts again.
		expectEqual(t, "heartbeat", heartbeat(0), "0")
		consumer.publish(deliveries(1, "keep", "keep")...)
		reader.expect("1 orders "+ack(1, 5)+" keep", "1 orders "+ack(2, 5)+" keep")
		expectEqual(t, "heartbeat", heartbeat(2), "2")
	})
}

func TestListingOfKeysEndsEvenIfItsLastKeyIsWithheld(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s")
		s.setStages(stageOn(transform.OnDeliver, "A", "$KV.b.>", byBody))
		reader, consumer := s.connect("A").subscribe("inbox 1"), s.addService("A")
		key := message{subject: "inbox", stored: "$KV.b.secret", reply: ack(1, 1),
			header: headerBlock("Nats-Msg-Size: 3")}
		last := key
		last.reply = ack(2, 0)
		consumer.publish(key, last, message{subject: "inbox", stored: "$KV.b.watched", reply: ack(3, 0), body: "drop"})
		end := reader.expect("1 $KV.b._withheld " + ack(1, 0))
		expectEqual(t, "operation", end[0].field("KV-Operation"), "PURGE")
	})
}

func getResponse(to string, form getresponse.Form, stored, body string, fields ...string) message {
	m := message{subject: to, reply: string(getresponse.AppendMark(nil, form, false)), body: body}
	m.header = headerBlock(append(fields, "Nats-Stream: S", "Nats-Subject: "+stored, "Nats-Sequence: 7")...)
	return m
}

func TestDeliverTransformsApplyToTheMessageInsideAGetResponse(t *testing.T) {
	inEachCase(t, topologies, func(t *testing.T, n *network, join topology) {
		from, to := join(n)
		to.maskOrders()
		requester, stream := to.connect("A").subscribe("_INBOX.x 1"), from.addService("A")
		n.settle()
		get := func(form getresponse.Form, stored, body string) {
			stream.publish(getResponse("_INBOX.x", form, stored, body))
			n.settle()
		}
		for body, want := range map[string]string{"secret": "masked", "split": "first", "keep": "keep"} {
			get(getresponse.Direct, "orders", body)
			expectEqual(t, "subject", requester.expect("1 _INBOX.x " + want)[0].field("Nats-Subject"), "orders")
		}
		for body, status := range map[string]string{"drop": "404", "reject": "403", "fail": "500"} {
			get(getresponse.Direct, "orders", body)
			expectText(t, requester.expect("1 _INBOX.x")[0].header, "NATS/1.0 "+status)
		}
		get(getresponse.Direct, "other", "secret")
		get(getresponse.Batch, "orders", "split")
		get(getresponse.Batch, "orders", "drop")
		requester.expect("1 _INBOX.x secret", "1 _INBOX.x first", "1 _INBOX.x second")

		declined := getResponse("_INBOX.x", getresponse.Direct, "orders", "secret")
		declined.reply = string(getresponse.AppendMark(nil, getresponse.Direct, true))
		stream.publish(declined)
		n.settle()
		expectEqual(t, "response", requester.only(), message{sid: "1", subject: "_INBOX.x", body: "masked"})
	})
}

func TestGetResponseCannotPutAMessagePastAPublishTransform(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s")
		vouches := stageOn(transform.OnPublish, "A", "*.*.*", byBody)
		vouches.Reads |= transform.Publisher
		s.setStages(stageOn(transform.OnPublish, "A", "guarded", byBody), vouches)
		subscriber, stream := s.connect("A").subscribe("> 1"), s.addService("A")
		stream.publish(getResponse("guarded", getresponse.Direct, "own", "forged"))
		expectText(t, subscriber.expect("1 guarded")[0].header, "500", "cannot be sent to this reply subject")
		for _, test := range [][3]string{
			{"my.own.inbox", "own", ""}, {"my.own.inbox", "a.b.c", "ann"}, {"_INBOX.a.b", "own", "ann"},
		} {
			stream.publish(getResponse(test[0], getresponse.Direct, test[1], "x", "User: ann", "KV-Operation: DEL"))
			got := subscriber.expect("1 " + test[0] + " x")[0]
			expectEqual(t, "headers", got.field("User")+" "+got.field("KV-Operation"), test[2]+" DEL")
		}
	})
}

func TestMaskedMessageReachesNoReceiverThatWouldMissTheMask(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s", sharing(streamImport("B", "inbox", "imported"))...)
		s.setStages(stageOn(transform.OnDeliver, "B", "orders", byBody))
		stream, service := s.addStream("B", "inbox"), s.addService("B").subscribe("inbox 1")
		importer, trusted := s.connect("A").subscribe("imported 1"), s.addService("B")
		trusted.target.ReadOriginals()
		trusted.subscribe("inbox 1")
		consumer := s.addService("B")
		consumer.publish(deliveries(1, "secret")[0], getResponse("inbox", getresponse.Direct, "orders", "secret"))
		trusted.expect("1 orders "+ack(1, 5)+" secret", "1 inbox secret")
		for _, c := range []*client{stream, service, importer} {
			c.expect()
		}
		expectEqual(t, "refusals", s.Drops().Total(drops.Masked), 6)
		expectEqual(t, "warnings", len(s.log.take()), 1)

		consumer.publish(message{subject: "inbox", stored: "other", reply: ack(2, 5), body: "open"})
		for _, c := range []*client{stream, service, importer, trusted} {
			expectEqual(t, "body", c.only().body, "open")
		}
	})
}

func TestStreamRefusesADeliveryThatHasNotPassedItsPublishTransform(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s")
		s.setStages(stageOn(transform.OnPublish, "A", "checked.*", byBody))
		stream := s.addStream("A", "checked.copy")
		s.addService("A").publish(
			message{subject: "checked.copy", stored: "unchecked", reply: ack(1, 5), body: "x"},
			message{subject: "checked.copy", stored: "checked.before", reply: ack(2, 5), body: "y"})
		stream.expect("stored checked.before " + ack(2, 5) + " y")
	})
}

func TestCopyIsMaskedByItsOriginWhichAClientCannotForge(t *testing.T) {
	inEachCase(t, topologies, func(t *testing.T, n *network, join topology) {
		from, to := join(n)
		from.maskOrders()
		to.maskOrders()
		subscriber := to.connect("A").subscribe("copies 1")
		n.settle()
		block := string(from.Transforms().Delegate("A").MarkCopy(nil, []byte("orders"), []byte("copies")))
		from.addService("A").publish(message{subject: "copies", header: block, body: "secret"})
		from.connect("A").publish(message{subject: "copies", header: block, body: "own"})
		n.settle()
		expectEqual(t, "origin", subscriber.expect("1 copies masked", "1 copies own")[1].field("Trellis-Origin"), "")
		unselected := from.Transforms().Delegate("A").MarkCopy(nil, []byte("other"), []byte("copies"))
		expectEqual(t, "header of another copy", len(unselected), 0)
		delegate := from.Transforms().Delegate("A")
		expectEqual(t, "missed", delegate.MissedAfterRename([]byte("orders"), []byte("copies")), "test")
		expectEqual(t, "missed", delegate.MissedAfterRename([]byte("other"), []byte("copies")), "")
	})
}

func TestDeadLetterOfAMaskedMessageStaysInItsAccount(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s", sharing(streamImport("B", "copies", ""))...)
		s.setStages(stageOn(transform.OnDeliver, "B", "orders", byBody))
		importer, stream := s.connect("A").subscribe("copies 1"), s.addStream("B", "copies")
		s.addService("B").publish(
			message{subject: "copies", header: headerBlock("Trellis-Subject: orders", "Trellis-Consumer: C"),
				body: "dead"},
			message{subject: "copies", header: headerBlock("Trellis-Origin: orders"), body: "republished"})
		importer.expect("1 copies republished")
		stream.expect("stored copies dead", "stored copies republished")
	})
}

func TestImportCannotRenameAMessageAwayFromAMask(t *testing.T) {
	inEachCase(t, map[string]bool{"operator": false, "tenant": true}, func(t *testing.T, n *network, deployed bool) {
		s := n.server("s", sharing(streamImport("B", "orders", "renamed"), serviceImport("B", "work", "help"))...)
		mask := stageOn(transform.OnDeliver, "A", "orders", byBody)
		if deployed {
			mask.Transformer = tenants{byBody, s, "A"}
		}
		s.setStages(mask, stageOn(transform.OnDeliver, "B", "help", byBody))
		subscriber, stream := s.connect("A").subscribe("renamed 1"), s.addStream("A", "renamed")
		s.connect("B").send("orders secret")
		subscriber.expect("1 renamed masked")
		expectEqual(t, "origin", stream.expect("stored renamed secret")[0].field("Trellis-Origin"), "orders")

		responder := s.connect("B").subscribe("work 1")
		subscriber.send("help secret")
		responder.expect("1 work masked")
	})
}

func TestMirrorCannotCopyAMessageThatAnExportTransformHasSplit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s", sharing(streamImport("B", "inbox", ""))...)
		s.setStages(stageOn(transform.OnExport, "B", "orders", byBody))
		mirror := s.addService("A").subscribe("inbox 1")
		consumer := s.addService("B").subscribe("$JS.ACK.S.C.*.*.*.*.*.withheld reports")
		consumer.publish(deliveries(1, "secret", "split")...)
		mirror.expect("1 orders " + ack(1, 5) + " masked")
		expectEqual(t, "report", consumer.only().field("Trellis-Withheld"), "failed")
		expectText(t, s.log.take()[0], "cannot copy the message")
	})
}

func TestOnlyAReaderGetsTheMessagesOnItsSubjectsAndGetsThemUnmasked(t *testing.T) {
	inEachCase(t, topologies, func(t *testing.T, n *network, join topology) {
		from, to := join(n)
		to.maskOrders()
		reader, other := to.connect("A"), to.connect("A").subscribe("$JS.> 1")
		reader.target.ReadForUser()
		reader.subscribe("$JS._READER.x 1")
		n.settle()
		from.addService("A").publish(message{subject: "$JS._READER.x", stored: "orders", reply: ack(1, 5),
			body: "secret"})
		from.connect("A").send("$JS._READER.x forged")
		n.settle()
		reader.expect("1 orders " + ack(1, 5) + " secret")
		other.expect()
	})
}
