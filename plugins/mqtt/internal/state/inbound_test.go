package state_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/system/mqtt"
)

func TestAcknowledgementsFollowTheCommitsInTheOrderOfThePackets(t *testing.T) {
	inEachCase(t, map[string]string{"message": "$MQTT.msgs.", "retained": "$MQTT.rmsgs."}, func(s *site, slow string) {
		s.visitor().subscribe("t", 1)
		c := s.visitor()
		s.delayCommits(slow)
		c.send(retain(message("t", "1", 1)), withID(2, message("t", "2", 2)),
			withID(3, message("$MQTT/sess/x", "3", 1)),
			withID(4, message("$MQTT/sess/x", "4", 2)), message("t", "again", 1), message("t", "again", 2))
		c.expect()
		s.repair()
		c.expect("PUBACK 1", "PUBREC 2", "PUBACK 3 0x87", "PUBREC 4 0x87", "PUBACK 1 0x91", "PUBREC 1 0x91")
		s.equal("stored", []int{s.count(messages), s.count(held)}, "[1 1]")
		c.publish(message("t", "free", 1))
	})
}

func TestMessageThatIsNotStoredIsNotAcknowledgedAsASuccess(t *testing.T) {
	type failure struct {
		stream  string
		message packet
		ack     string
	}
	for _, level := range []byte{4, 5} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			inEachCase(t, map[string]failure{
				"QoS 1":    {messages, message("t", "1", 1), "PUBACK"},
				"QoS 2":    {held, message("t", "1", 2), "PUBREC"},
				"retained": {retained, retain(message("t", "1", 1)), "PUBACK"},
			}, func(s *site, f failure) {
				s.visitor().subscribe("t", 1)
				c := s.open(level, connect{ID: "c"})
				s.update(f.stream, func(c *api.StreamConfig) {
					c.Discard = api.DiscardNew
					c.MaxBytes = 1
				})
				c.send(f.message)
				if level == 4 {
					c.expect("closed")
					s.expectLog("closing the connection")
					return
				}
				c.expect(f.ack + " 1 0x97")
				s.call("STREAM.DELETE."+f.stream, "")
				c.send(f.message)
				c.expect(f.ack + " 1 0x80")
				s.expectLog("JetStream failed a pipelined", "not available")
			})
		})
	}
}

func TestHeldMessageWhoseOutcomeIsUnknownEndsTheConnection(t *testing.T) {
	onSite(t, func(s *site) {
		c := s.open(5, persistent("c"))
		s.delayCommits("$MQTT.qos2.in.")
		c.send(message("t", "1", 2))
		elapse(apiTimeout + time.Second)
		c.expectEnd(0x80)
	})
}

func TestClientMustKeepToTheReceiveMaximum(t *testing.T) {
	atEachLevel(t, func(s *site, level byte) {
		s.receiveMaximum = 2
		s.restart()
		c := s.open(level, connect{ID: "c"})
		c.publish(message("t", "0", 1), message("t", "0", 2))
		c.send(withID(2, message("t", "2", 2)), withID(3, message("t", "3", 2)))
		c.expect("PUBREC 2", "PUBREC 3")
		c.send(withID(4, message("t", "4", 1)))
		if level == 4 {
			c.expect("PUBACK 4")
		} else {
			c.expectEnd(0x93)
		}
	})
}

func TestConnectionStopsReadingWhileTooMuchWaitsForTheStore(t *testing.T) {
	onSite(t, func(s *site) {
		s.open(5, persistent("absent")).subscribe("t", 1).leave()
		s.check(s.admin.Subscribe("A", "probe", ""))
		s.deny("ann", "secret")
		c := s.visitor()
		// isRead sends packets behind one that waits for the store, and reports whether the server reads all at once.
		isRead := func(packets ...packet) bool {
			s.delayCommits("$MQTT.msgs.")
			slow, probe := withID(9, message("t", "1", 1)), message("probe", "", 0)
			c.send(slices.Concat([]packet{slow}, packets, []packet{probe})...)
			read := len(s.responses.take()) == 1
			s.repair()
			s.equal("responses", len(c.received.take()), 1+len(packets))
			s.responses.take()
			return read
		}
		unknown := ack(mqtt.PUBREL, 7)
		releases := slices.Repeat([]packet{unknown}, 1023)
		for _, last := range []packet{unknown, message("u", "1", 1), message("u", "1", 2), message("$MQTT/x", "1", 1)} {
			s.equal("1025 packets", isRead(append(releases, last)...), false)
		}
		large := withID(2, message("secret", strings.Repeat("x", 4<<20), 1))
		s.equal("8 MiB", isRead(large, withID(3, large), unknown), false)
		s.equal("1024 packets", isRead(releases...), true)
	})
}

func TestQoS2MessageIsPublishedOnceAtItsRelease(t *testing.T) {
	inEachCase(t, map[string]func(*site, *client) *client{
		"same connection": func(_ *site, c *client) *client { return c },
		"next connection": func(s *site, c *client) *client {
			c.vanish()
			return s.open(5, persistent("a.b"))
		},
		"after a crash": func(s *site, _ *client) *client {
			s.crash()
			return s.open(5, persistent("a.b"))
		},
	}, func(s *site, between func(*site, *client) *client) {
		s.open(5, persistent("reader")).subscribe("t", 2).leave()
		m := retain(message("t", "1", 2))
		m.Props = properties{ResponseTopic: "reply", User: []mqtt.User{{Key: "colour", Value: "red"}}}
		c := s.open(5, persistent("a.b"))
		c.send(m, m)
		c.expect("PUBREC 1", "PUBREC 1")
		c = between(s, c)
		m.Dup = true
		m.Payload = "ignored"
		c.send(m)
		c.expect("PUBREC 1")
		s.equal("published", s.count(messages), 0)
		c.send(ack(mqtt.PUBREL, 1), ack(mqtt.PUBREL, 1), message("t", "2", 2))
		c.expect("PUBCOMP 1", "PUBCOMP 1", "PUBREC 1")
		c.send(ack(mqtt.PUBREL, 1))
		c.send(ack(mqtt.PUBREL, 1))
		c.expect("PUBCOMP 1", "PUBCOMP 1 0x92")
		props := s.open(5, persistent("reader")).receive("t=1 q2", "t=2 q2")[0].Props
		s.equal("properties", []any{props.ResponseTopic, props.User}, []any{"reply", m.Props.User})
		s.equal("left", []int{s.count(held), s.count(messages), s.count(retained)}, "[0 0 1]")
	})
}

func TestHeldMessagesAreSearchedForOnlyIfTheSessionMayHaveOne(t *testing.T) {
	onSite(t, func(s *site) {
		var searches atomic.Int64
		s.open(5, persistent("c")).leave()
		s.intercept(func(subject, _ string) string {
			if subject == "$JS.API.STREAM.MSG.GET.$MQTT_qos2in" {
				searches.Add(1)
			}
			return pass
		})
		c := s.open(5, persistent("c"))
		s.equal("searches after a connection without QoS 2", searches.Load(), 0)
		c.send(message("t", "1", 2))
		c.expect("PUBREC 1")
		c.leave()
		s.open(5, persistent("c")).leave() // which must not forget the message
		c = s.open(5, persistent("c"))
		c.send(ack(mqtt.PUBREL, 1))
		c.expect("PUBCOMP 1")
		s.equal("held messages", s.count("$MQTT_qos2in"), 0)
		c.leave()
		s.open(5, persistent("c")).leave()
		searches.Store(0)
		s.open(5, persistent("c"))
		s.equal("searches after the release", searches.Load(), 0)
	})
}

func TestReleaseBeforeItsPUBRECIsAProtocolError(t *testing.T) {
	onSite(t, func(s *site) {
		c := s.visitor()
		s.delayCommits("$MQTT.qos2.in.")
		c.send(message("t", "1", 2), ack(mqtt.PUBREL, 1))
		c.expectEnd(0x82)
		s.repair()
		s.expectNothingLeft()
	})
}

func TestPUBRECOfAnUnknownMessageIsAnsweredUnlessItIsARefusal(t *testing.T) {
	inEachCase(t, map[string]byte{"no consumer": 0, "consumer": 2}, func(s *site, qos byte) {
		c := s.visitor().subscribe("t", qos)
		c.send(packet{Type: mqtt.PUBREC, ID: 6, Code: 0x80}, ack(mqtt.PUBREC, 7), ack(mqtt.PUBACK, 8),
			ack(mqtt.PUBCOMP, 9))
		c.expect("PUBREL 7 0x92")
	})
}

// interruptRelease leaves a message that is both published and held, as a crash between the two writes does.
func (s *site) interruptRelease(m packet) {
	c := s.open(5, persistent("c"))
	c.send(m)
	s.answer("STREAM.MSG.DELETE."+held, refusal)
	c.send(ack(mqtt.PUBREL, 1))
	c.expect("PUBREC 1", "DISCONNECT 0x80", "closed")
	s.repair()
}

func TestReleaseThatIsRepeatedAfterTheDuplicateWindowStoresNoSecondCopy(t *testing.T) {
	type copies struct {
		reader, topic, payload string
		want                   []string
	}
	inEachCase(t, map[string]copies{
		"plain":    {"ann", "t", "1", []string{"t=1 q1"}},
		"split":    {"ann", "t", "split", []string{"t=first q1", "t=second q1"}},
		"imported": {"b/ea", "svc/t", "1", []string{"svc/t=1 q1"}},
	}, func(s *site, c copies) {
		s.install(transform.OnPublish)
		reader := s.open(5, as(c.reader, persistent("reader"))).subscribe(c.topic, 1)
		s.interruptRelease(message(c.topic, c.payload, 2))
		reader.receive(c.want...)
		elapse(3 * time.Minute)
		publisher := s.open(5, persistent("c"))
		publisher.send(ack(mqtt.PUBREL, 1))
		publisher.expect("PUBCOMP 1")
		reader.receive()
		s.equal("receipts", s.count(messages), 0)
		if exporter := s.streamIn("B", messages); exporter != nil {
			s.equal("receipts of the exporter", exporter.State().Messages, 0)
		}
	})
}

func TestReceiptsWithoutAHeldMessageAreSweptAway(t *testing.T) {
	onSite(t, func(s *site) {
		reader := s.visitor().subscribe("t", 1)
		elapse(sweep / 2)
		s.interruptRelease(message("t", "1", 2))
		reader.receive("t=1 q1")
		s.call("STREAM.PURGE."+held, "")
		for _, receipt := range []string{"short", "a.b.0.0", "a.b.c.0", "unknown.account.1.0"} {
			s.put("$MQTT.msgs.t", "", "Nmqtt-Receipt:$MQTT.receipt."+state.Hash("$MQTT.sess.")+"."+receipt)
		}
		reader.drain()
		elapse(sweep)
		s.equal("young receipts", s.count(messages), 5)
		s.answer("STREAM.MSG.GET."+held, refusal)
		elapse(sweep)
		s.equal("while the held messages are unknown", s.count(messages), 5)
		s.repair()
		elapse(sweep)
		s.equal("old receipts", s.count(messages), 1)
	})
}

func TestWithoutReceiptsTheMessageIDCoversTheDuplicateWindow(t *testing.T) {
	onSite(t, func(s *site) {
		reader := s.visitor().subscribe("t", 1)
		s.update(messages, func(c *api.StreamConfig) { c.MaxConsumers = 1 })
		s.interruptRelease(message("t", "1", 2))
		s.expectLog("a crash may repeat a QoS 2 message")
		c := s.open(5, persistent("c"))
		c.publish(ack(mqtt.PUBREL, 1), message("t", "2", 2))
		reader.receive("t=1 q1", "t=2 q1")
		s.expectLog()

		s.update(messages, func(c *api.StreamConfig) { c.MaxConsumers = -1 })
		elapse(sweep)
		c.publish(message("t", "3", 2))
		s.contains(s.consumers(messages), "$MQTT_receipts")
	})
}

func TestReleaseThatFailsLeavesTheMessageHeld(t *testing.T) {
	inEachCase(t, map[string]func(*site){
		"no consumer for receipts": func(s *site) { s.answer("CONSUMER.INFO", ignore) },
		"full stream":              func(s *site) { s.refuseMessages(messages) },
	}, func(s *site, fail func(*site)) {
		s.visitor().subscribe("t", 1)
		c := s.open(5, persistent("c"))
		c.send(message("t", "1", 2))
		fail(s)
		c.send(ack(mqtt.PUBREL, 1))
		elapse(apiTimeout + time.Second)
		c.expect("PUBREC 1", "DISCONNECT 0x80", "closed")
		s.equal("held", s.count(held), 1)
	})
}

func TestHeldMessagesBeyondTheCacheAreReadBackAtTheirRelease(t *testing.T) {
	onSite(t, func(s *site) {
		s.check(s.admin.Subscribe("A", "t", ""))
		c := s.visitor()
		var packets []packet
		for id := range uint16(1026) {
			packets = append(packets, withID(id+1, message("t", fmt.Sprint(id+1), 2)))
		}
		c.send(packets...)
		c.received.take()
		s.call("STREAM.PURGE."+held, `{"keep":1}`)
		c.send(ack(mqtt.PUBREL, 1024), ack(mqtt.PUBREL, 1025), ack(mqtt.PUBREL, 1026))
		c.expect("PUBCOMP 1024", "PUBCOMP 1025", "PUBCOMP 1026")
		s.equal("the cached and the stored one", s.responses.take(), "[1024 1026]")
		c.send(ack(mqtt.PUBREL, 1025))
		c.expect("PUBCOMP 1025 0x92")
	})
}

func TestHeldMessagesOfOtherWriters(t *testing.T) {
	type record struct {
		fields []string
		want   []string
	}
	inEachCase(t, map[string]record{
		"mapped by nats-server": {[]string{"Nmqtt-Pub:24", "Nmqtt-Subject:other", "Nmqtt-Mapped:t"},
			[]string{"t=1 q0"}},
		"wrong QoS":            {[]string{"Nmqtt-Pub:1", "Nmqtt-Subject:t"}, nil},
		"blank in the subject": {[]string{"Nmqtt-Pub:24", "Nmqtt-Subject:t u"}, nil},
		"blank in the reply":   {[]string{"Nmqtt-Pub:24", "Nmqtt-Subject:t", "Nmqtt-Reply:a b"}, nil},
	}, func(s *site, r record) {
		watcher := s.visitor().subscribe("#", 0)
		s.put(recordSubject("c"), `{"id":"c"}`)
		s.put("$MQTT.qos2.in.c.1", "1", r.fields...)
		c := s.open(5, persistent("c"))
		c.send(ack(mqtt.PUBREL, 1))
		if r.want == nil {
			c.expectEnd(0x80)
		}
		watcher.receive(r.want...)
		s.equal("held", s.count(held), 0)
	})
}

func TestNewMessageReplacesOneThatAnotherUserOrSessionHasLeft(t *testing.T) {
	inEachCase(t, map[string]func(*site){
		"user": func(s *site) {
			c := s.open(5, as("other", persistent("c")))
			c.send(message("t", "left", 2))
			c.leave()
		},
		"session": func(s *site) { s.put("$MQTT.qos2.in.c.1", "left", "Nmqtt-Pub:24", "Nmqtt-Subject:t") },
	}, func(s *site, leave func(*site)) {
		watcher := s.visitor().subscribe("t", 0)
		leave(s)
		s.open(5, persistent("c")).publish(message("t", "new", 2))
		watcher.receive("t=new q0")
	})
}

func TestForbiddenMessageIsNeitherStoredNorPublished(t *testing.T) {
	onSite(t, func(s *site) {
		watcher := s.open(5, connect{ID: "watcher", User: "other"}).subscribe("#", 1)
		s.install(transform.OnPublish)
		c := s.visitor()
		c.send(withID(9, message("secret", "allowed at first", 2)))
		s.deny("ann", "secret")
		c.send(retain(message("secret", "1", 1)), withID(2, message("secret", "2", 2)), ack(mqtt.PUBREL, 9),
			withID(3, message("t", "to $MQTT.sess.x", 1)))
		got := describeAll(c.received.take())
		s.equal("responses", got[:4], "[PUBREC 9 PUBACK 1 0x87 PUBREC 2 0x87 PUBCOMP 9]")
		watcher.receive()
		s.equal("stored", []any{s.count(held), s.count(retained), s.last(sessions, "$MQTT.sess.x")}, []any{0, 0, ""})
	})
}

func TestHeldResponseIsNotPublishedForAnotherUser(t *testing.T) {
	onSite(t, func(s *site) {
		watcher := s.visitor().subscribe("reply", 0)
		s.permit("responder", auth.Permissions{
			Publish: auth.Subjects{Allow: []string{}}, Responses: &auth.Responses{Max: 5},
		})
		c := s.open(5, as("responder", persistent("c"))).subscribe("ask", 0)
		s.check(s.admin.Publish("A", "ask", "reply", nil, []byte("?")))
		c.receive("ask=? q0")
		c.publish(message("reply", "1", 2))
		c.send(message("reply", "2", 2))
		c.leave()
		s.open(5, persistent("c")).publish(ack(mqtt.PUBREL, 1))
		watcher.receive("reply=1 q0")
		s.expectLog("left in the session by another user")
		s.equal("held", s.count(held), 0)
	})
}

func TestImportedMessageIsAcknowledgedWhenTheExporterHasStoredIt(t *testing.T) {
	onSite(t, func(s *site) {
		s.publish(message("svc/t", "nobody uses MQTT there", 1))
		s.equal("has streams", s.streamIn("B", messages) != nil, false)
		reader, c := s.open(5, connect{ID: "reader", User: "b/ea"}).subscribe("svc/t", 1), s.visitor()
		s.delayCommits("$MQTT.msgs.")
		c.send(message("svc/t", "1", 1))
		c.expect()
		s.repair()
		c.expect("PUBACK 1")
		c.publish(retain(message("svc/t", "2", 0)))
		reader.receive("svc/t=1 q1", "svc/t=2 q0")
	})
}

func TestSparkplugBirthIsRetainedAsACertificate(t *testing.T) {
	onSite(t, func(s *site) {
		const birth, certificate = "spBv1.0/g/NBIRTH/n", "$sparkplug/certificates/spBv1.0/g/NBIRTH/n"
		live := s.visitor().subscribe("$sparkplug/#", 0)
		s.publish(message(birth, "1", 0), message(birth, "", 0))
		live.receive(certificate + "=1 q0 retain")
		s.visitor().subscribe("$sparkplug/#", 1).receive(certificate + "=1 q0 retain")
	})
}

func TestImportedQoS2MessageStaysHeldWhileTheExporterCannotKeepItsReceipt(t *testing.T) {
	onSite(t, func(s *site) {
		reader := s.open(5, connect{ID: "reader", User: "b/ea"}).subscribe("svc/t", 1)
		s.publish(message("svc/t", "of a clean session", 2))
		c := s.open(5, persistent("c"))
		c.publish(message("svc/t", "QoS 1", 1), message("t", "not imported", 2))
		s.equal("consumers of the exporter", len(s.streamIn("B", messages).Consumers()), 1)
		s.answer("CONSUMER.INFO", ignore)
		c.send(message("svc/t", "held", 2))
		c.send(ack(mqtt.PUBREL, 1))
		elapse(apiTimeout + time.Second)
		c.expect("PUBREC 1", "DISCONNECT 0x80", "closed")
		s.equal("held", s.count(held), 1)
		s.contains(describeAll(reader.drain()), "svc/t=of a clean session q1", "svc/t=QoS 1 q1")
	})
}

func TestMessageIsHeldEvenIfAnotherDomainHasOneUnderItsIdentifier(t *testing.T) {
	const inUse = `{"error":{"code":503,"err_code":10077,"description":"maximum messages per subject exceeded"}}`
	inEachCase(t, map[string]bool{"purged": true, "purge fails": false}, func(s *site, purges bool) {
		watcher, c := s.visitor().subscribe("t", 0), s.open(5, connect{ID: "c"})
		defer s.respond("$MQTT.qos2.in.>", inUse).Close()
		s.answer("STREAM.PURGE", map[bool]string{true: `{"success":true}`, false: refusal}[purges])
		s.delayCommits("$MQTT.qos2.in.")
		c.send(message("t", "1", 2))
		s.repair()
		if !purges {
			c.expect("PUBREC 1 0x80")
			return
		}
		c.receive()
		watcher.receive("t=1 q0")
		s.equal("held", s.count(held), 0)
	})
}
