package state_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// withWindow limits the unacknowledged messages of a client of MQTT 5.
func withWindow(n uint16, request connect) connect {
	request.Props.ReceiveMaximum = &n
	return request
}

// series returns messages on the topic t, with the payloads from 1 to n.
func series(n int, qos byte) (packets []packet) {
	for i := range n {
		packets = append(packets, message("t", fmt.Sprint(i+1), qos))
	}
	return packets
}

func TestMessageKeepsItsPlaceInTheWindowUntilItsExchangeEnds(t *testing.T) {
	onSite(t, func(s *site) {
		c := s.open(5, withWindow(2, connect{ID: "c"})).subscribe("t", 2)
		s.publish(message("t", "1", 1), message("t", "2", 2), message("t", "3", 2), message("t", "4", 1),
			message("t", "5", 1))
		c.expect("t=1 q1", "t=2 q2")
		c.send(ack(mqtt.PUBCOMP, 2), ack(mqtt.PUBCOMP, 1), ack(mqtt.PUBREC, 1))
		c.expect("PUBREL 1 0x92")
		c.send(ack(mqtt.PUBREC, 2), ack(mqtt.PUBREC, 2))
		c.expect("PUBREL 2")
		c.send(ack(mqtt.PUBREC, 2), ack(mqtt.PUBACK, 2))
		c.expect("PUBREL 2")
		c.send(ack(mqtt.PUBCOMP, 2))
		c.expect("t=3 q2")
		c.send(packet{Type: mqtt.PUBREC, ID: 3, Code: 0x80})
		c.expect("t=4 q1")
		c.send(ack(mqtt.PUBACK, 1), ack(mqtt.PUBACK, 4))
		c.receive("t=5 q1")
		s.equal("left", []int{s.count(messages), s.count(journal)}, "[0 0]")
		s.equal("counted as sent", s.sent(), 5)
	})
}

// sent returns how many messages the MQTT connections have been sent.
func (s *site) sent() (n int64) {
	for c := range s.broker.InspectConnections(broker.OpenPhase) {
		n += c.Out.Messages
	}
	return n
}

func TestMessageWaitsForTheJournalRecordOfAnEarlierOne(t *testing.T) {
	onSite(t, func(s *site) {
		c := s.visitor().subscribe("t", 2)
		s.delayCommits("$MQTT.out.")
		s.publish(message("t", "1", 2), message("t", "2", 1))
		c.expect()
		s.repair()
		c.expect("t=1 q2", "t=2 q1")
		s.delayCommits("$MQTT.out.")
		c.send(ack(mqtt.PUBREC, 1))
		c.expect()
		s.repair()
		c.expect("PUBREL 1")
		s.equal("records", s.count(journal), 1)
	})
}

func TestOnlyMQTT311RepeatsPacketsDuringAConnection(t *testing.T) {
	atEachLevel(t, func(s *site, level byte) {
		s.reload(state.Settings{AckWait: 9 * time.Second})
		c := s.open(level, connect{ID: "c"}).subscribe("t", 2)
		s.reload(state.Settings{}) // its consumers keep theirs
		s.publish(message("t", "1", 1), message("t", "2", 2))
		elapse(time.Second)
		s.publish(message("t", "3", 2))
		c.send(ack(mqtt.PUBREC, 3))
		c.expect("t=1 q1", "t=2 q2", "t=3 q2", "PUBREL 3")
		for range 2 {
			elapse(7500 * time.Millisecond)
			c.expect()
			elapse(time.Second)
			if level == 4 {
				c.expect("t=1 q1 dup", "t=2 q2 dup")
			}
			elapse(500 * time.Millisecond)
			if level == 4 {
				c.expect("PUBREL 3")
			}
		}
		c.expect()
		s.equal("deliveries by the consumer", s.stream(messages).Consumers()[0].State().Delivered.Consumer, 3)
	})
}

func TestMessageThatItsConsumerRepeatsIsSentOnce(t *testing.T) {
	onSite(t, func(s *site) {
		c := s.visitor().subscribe("t", 1)
		s.publish(message("t", "1", 1))
		s.put("$JS.ACK."+messages+"."+s.consumers(messages)[0]+".1.1.1.0.0", "-NAK")
		c.receive("t=1 q1")
		s.equal("left", s.count(messages), 0)
	})
}

// interruptions are the ways in which a connection ends before the next one resumes its session.
var interruptions = map[string]func(*site, *client){
	"disconnect": func(_ *site, c *client) { c.vanish() },
	"restart":    func(s *site, _ *client) { s.restart() },
	"crash":      func(s *site, _ *client) { s.crash() },
	"brief connection": func(s *site, c *client) {
		c.vanish()
		s.open(c.Level, withWindow(1, persistent("c"))).vanish()
	},
}

func TestResumedSessionRepeatsItsOpenExchangesFirst(t *testing.T) {
	for _, settings := range []state.Settings{{}, inPages} {
		t.Run(fmt.Sprint("max_ack_pending ", settings.MaxAckPending), func(t *testing.T) {
			inEachCase(t, interruptions, func(s *site, interrupt func(*site, *client)) {
				s.reload(settings)
				c := s.open(5, withWindow(5, persistent("c"))).subscribe("t", 2).subscribe("u/#", 1)
				s.publish(message("t", "done", 1), message("t", "released", 2), message("u", "1", 1),
					message("t", "2", 2),
					message("t", "3", 1), message("u/x", "4", 1), message("t", "5", 2), message("u", "6", 1))
				c.send(ack(mqtt.PUBACK, 1), ack(mqtt.PUBREC, 2))
				c.received.take()
				crashes := strings.HasSuffix(s.t.Name(), "crash")
				interrupt(s, c)

				c = s.open(5, persistent("c"))
				if crashes { // nothing says which messages with QoS 1 were sent
					got := describeAll(c.drain())
					s.contains(got, "u=1 q1 dup", "t=2 q2 dup", "t=3 q1 dup", "u/x=4 q1 dup", "t=5 q2", "u=6 q1")
					s.equal("messages", len(got), 6)
				} else {
					packets := c.expect("PUBREL 2", "u=1 q1 dup", "t=2 q2 dup", "t=3 q1 dup", "u/x=4 q1 dup",
						"t=5 q2", "u=6 q1")
					for i, p := range packets {
						s.equal("identifier of "+describe(p), p.ID, i+2)
						c.received.add(p)
					}
					c.drain()
				}
				s.equal("left", []int{s.count(messages), s.count(journal)}, "[0 0]")
			})
		})
	}
}

func TestUnacknowledgedMessagesFarApartAreRepeatedAtOnce(t *testing.T) {
	onSite(t, func(s *site) {
		c := s.open(5, persistent("c")).subscribe("t", 1)
		s.publish(series(2, 1)...)
		s.check(s.stream(messages).Skip(s.t.Context(), 100_000))
		s.publish(message("t", "3", 1))
		c.vanish()
		s.publish(message("t", "4", 1))
		s.open(5, persistent("c")).receive("t=1 q1 dup", "t=2 q1 dup", "t=3 q1 dup", "t=4 q1")
	})
}

func TestResumedSessionWaitsASecondForMessagesThatDoNotCome(t *testing.T) {
	onSite(t, func(s *site) {
		c := s.open(5, persistent("c")).subscribe("t", 1)
		s.publish(series(2, 1)...)
		c.vanish()
		info := s.put("$JS.API.CONSUMER.INFO."+messages+"."+s.consumers(messages)[0], "")
		s.call("STREAM.MSG.DELETE."+messages, `{"seq":1}`)
		for range 2 { // the first connection ends while it waits
			s.answer("CONSUMER.INFO."+messages, info)
			c.vanish()
			c = s.open(5, persistent("c"))
		}
		s.publish(message("t", "3", 1))
		elapse(990 * time.Millisecond)
		c.expect()
		elapse(10 * time.Millisecond)
		s.equal("identifier", c.receive("t=2 q1 dup", "t=3 q1")[0].ID, 2)
	})
}

func TestClientMayAcknowledgeMessagesOfItsLastConnectionBeforeTheyAreRepeated(t *testing.T) {
	onSite(t, func(s *site) {
		c := s.open(5, persistent("c")).subscribe("t", 2)
		s.publish(message("t", "1", 1), message("t", "2", 1), message("t", "3", 2), message("t", "4", 1))
		c.vanish()
		c = s.open(5, withWindow(1, persistent("c")))
		c.send(ack(mqtt.PUBACK, 2), ack(mqtt.PUBREC, 3))
		c.expect("t=1 q1 dup", "PUBREL 3")
		c.send(ack(mqtt.PUBACK, 1))
		c.expect("t=4 q1 dup")
		c.send(ack(mqtt.PUBCOMP, 3), ack(mqtt.PUBACK, 4))
		c.expect()
		s.equal("left", []int{s.count(messages), s.count(journal)}, "[0 0]")
	})
}

func TestPacketIdentifiersWrapAroundThoseInUse(t *testing.T) {
	onSite(t, func(s *site) {
		c := s.open(5, persistent("c")).subscribe("t", 1)
		s.publish(message("t", "1", 1))
		c.vanish()
		_, record, _ := strings.Cut(s.last(sessions, recordSubject("c")), "{")
		s.put(recordSubject("c"), "{"+strings.Replace(record, `"last_pi":1`, `"last_pi":65534`, 1))
		c = s.open(5, persistent("c"))
		s.publish(message("t", "2", 1), message("t", "3", 1))
		packets := c.expect("t=1 q1 dup", "t=2 q1", "t=3 q1")
		s.equal("identifiers", []uint16{packets[0].ID, packets[1].ID, packets[2].ID}, "[1 65535 2]")
	})
}

func TestResumptionCompletesTheStepsThatACrashHasLeftInTheJournal(t *testing.T) {
	type record []string
	type leftover struct {
		records []record
		want    []string
	}
	sent := func(id, seq int) record {
		return record{fmt.Sprint("Nmqtt-Sent:", id), "Nmqtt-Subject:t",
			fmt.Sprintf("Nmqtt-Ack:CONSUMER.1.%d.%[1]d.0.0", seq)}
	}
	inEachCase(t, map[string]leftover{
		"original not acknowledged": {[]record{sent(7, 1)}, []string{"t=copy q2 dup", "t=2 q1"}},
		"message not deleted":       {[]record{sent(7, 1), {"Nmqtt-PubRel:7"}}, []string{"t=2 q1"}},
		"delivery forgotten":        {[]record{sent(7, 2)}, []string{"t=1 q1 dup", "t=2 q1"}},
		"invalid": {[]record{{"Nmqtt-Sent:7"}, {"Nmqtt-Subject:t"}},
			[]string{"t=1 q1 dup", "t=2 q1"}},
	}, func(s *site, l leftover) {
		c := s.open(5, persistent("c")).subscribe("t", 2)
		s.publish(message("t", "1", 1))
		c.vanish()
		s.publish(message("t", "2", 1))
		for _, fields := range l.records {
			block := strings.ReplaceAll(strings.Join(fields, "\r\n"), "CONSUMER",
				"$JS.ACK."+messages+"."+s.consumers(messages)[0])
			s.put("$MQTT.out.pubrel."+state.Hash("c"), "copy", block)
		}
		s.open(5, persistent("c")).receive(l.want...)
		s.equal("left", []int{s.count(messages), s.count(journal)}, "[0 0]")
	})
}

func TestFailureOfTheJournalEndsTheConnectionAndLosesNothing(t *testing.T) {
	type step struct {
		packets []packet // that the client sends before the failure
		then    []packet
		fail    func(*site)
		want    []string
	}
	full := func(s *site) { s.refuseMessages(journal) }
	noDeletion := func(s *site) { s.answer("STREAM.MSG.DELETE."+journal, refusal) }
	pubRec, pubComp := []packet{ack(mqtt.PUBREC, 1)}, []packet{ack(mqtt.PUBCOMP, 1)}
	inEachCase(t, map[string]step{
		"storing the message":  {nil, nil, full, []string{"t=1 q2 dup", "t=2 q2"}},
		"storing the PUBREL":   {nil, pubRec, full, []string{"t=1 q2 dup"}},
		"deleting the message": {nil, pubRec, noDeletion, []string{"PUBREL 1"}},
		"deleting the PUBREL":  {pubRec, pubComp, noDeletion, []string{"PUBREL 1"}},
	}, func(s *site, step step) {
		c := s.open(5, persistent("c")).subscribe("t", 2)
		s.publish(message("t", "1", 2))
		c.send(step.packets...)
		c.received.take()
		step.fail(s)
		if step.then == nil {
			s.publish(message("t", "2", 2))
		} else {
			c.send(step.then...)
		}
		c.expectEnd(0x80)
		s.repair()
		s.update(journal, func(c *api.StreamConfig) { c.MaxMsgSize = -1 })
		s.open(5, persistent("c")).expect(step.want...)
	})
}

func TestMessageThatTheClientCannotTakeIsPassedOver(t *testing.T) {
	onSite(t, func(s *site) {
		request := withWindow(1, connect{ID: "c", User: "reader"})
		request.Props.MaximumPacketSize = new(uint32(100))
		c := s.open(5, request).subscribe("#", 2)
		expiring := message("t", "expired", 1)
		expiring.Props.MessageExpiry = new(uint32(5))
		lasts := message("t", "in time", 1)
		lasts.Props.MessageExpiry = new(uint32(6))
		s.publish(message("t", "1", 1), message("t", strings.Repeat("x", 100), 2), expiring, message("secret", "2", 1),
			message("$hidden", "3", 1), lasts)
		s.contains(s.last(messages, "$MQTT.msgs.t"), "Nats-TTL:7s")
		s.deny("reader", "secret")
		elapse(6 * time.Second)
		c.receive("t=1 q1", "t=in time q1")
		s.equal("deliveries by the consumer", s.stream(messages).Consumers()[0].State().Delivered.Consumer, 6)
		s.equal("left", []int{s.count(messages), s.count(journal)}, "[0 0]")
	})
}

func TestResumedSessionKeepsToThePermissionsOfItsNewUser(t *testing.T) {
	onSite(t, func(s *site) {
		c := s.open(5, persistent("c")).subscribe("#", 2)
		s.publish(message("secret", "1", 2), message("secret", "2", 1), message("t", "3", 1))
		c.vanish()
		s.publish(message("secret", "4", 1))
		s.deny("other", "secret")
		s.open(5, as("other", persistent("c"))).receive("t=3 q1 dup")
		s.equal("left", []int{s.count(messages), s.count(journal)}, "[0 0]")
	})
}

func TestUnsubscribingDropsTheMessagesThatNoOtherFilterWants(t *testing.T) {
	inEachCase(t, map[string]byte{"QoS 0": 0, "QoS 1": 1}, func(s *site, otherQoS byte) {
		c := s.open(5, withWindow(2, connect{ID: "c"})).subscribe("#", 2).subscribe("u", otherQoS)
		s.publish(message("t", "1", 2), message("t", "2", 1), message("t", "3", 1), message("u", "4", 1))
		c.expect("t=1 q2", "t=2 q1")
		c.Send(packet{Type: mqtt.UNSUBSCRIBE, ID: 1, Filters: []filter{{Topic: "#"}}})
		s.equal("has the other message", strings.Contains(fmt.Sprint(describeAll(c.received.take())), "u=4 q1"),
			otherQoS == 1)
		c.send(ack(mqtt.PUBREC, 1))
		c.expect("PUBREL 1")
		s.equal("subscriptions for deliveries", s.listeners(), 1+otherQoS)
	})
}

func TestSessionOfMQTT5IsResumedWithoutItsOptionsByMQTT311(t *testing.T) {
	onSite(t, func(s *site) {
		c := s.open(5, persistent("c"))
		c.request(properties{}, filter{Topic: "t", QoS: 1, NoLocal: true, RetainAsPublished: true})
		c.leave()
		c = s.open(4, persistent("c"))
		c.Send(retain(message("t", "1", 1)), retain(message("t", "2", 0)))
		s.equal("messages", len(c.drain()), 2)
	})
}

func TestDeliverTransformsDecideWhatAStoredMessageBecomes(t *testing.T) {
	atEachLevel(t, func(s *site, level byte) {
		s.install(transform.OnDeliver)
		s.deny("reader", "renamed")
		c := s.open(level, as("reader", persistent("c"))).subscribe("t", 1)
		s.failing.Store(true)
		s.publish(message("t", "drop", 1), message("t", "fragile", 1), message("t", "greet", 1),
			message("t", "to renamed", 1))
		c.receive("t=hello reader q1", "renamed=to renamed q1")
		s.failing.Store(false)
		elapse(ackWait + time.Second)
		c.receive("t=fragile q1")

		s.publish(message("t", "split", 1))
		c.send(ack(mqtt.PUBACK, c.expect("t=first q1", "t=second q1")[0].ID))
		s.equal("left after the first part", s.count(messages), 1)
		c.vanish()
		s.equal("parts", len(s.open(level, as("reader", persistent("c"))).drain()), 2)
		s.equal("left", s.count(messages), 0)
	})
}

func TestJournalKeepsATransformedMessageOnlyForItsUser(t *testing.T) {
	inEachCase(t, map[string]string{"same": "reader", "another": "other"}, func(s *site, next string) {
		s.install(transform.OnDeliver)
		s.deny("reader", "renamed")
		c := s.open(5, as("reader", persistent("c")))
		c.request(properties{SubscriptionIdentifier: new(21)}, filter{Topic: "t", QoS: 2, RetainAsPublished: true})
		s.publish(retain(message("t", "greet", 2)), message("t", "to renamed", 2))
		c.vanish()
		c = s.open(5, as(next, persistent("c")))
		if next == "reader" {
			c.receive("t=hello reader q2 dup retain ids[21]", "renamed=to renamed q2 dup ids[21]")
		}
		c.receive()
		s.equal("left", s.count(journal), 0)
	})
}

func TestJournalRecordIsWithdrawnIfAnotherServerHasTakenTheSessionMeanwhile(t *testing.T) {
	onSite(t, func(s *site) {
		other := s.joinCluster()
		other.publish()
		s.open(5, persistent("c")).subscribe("t", 2)
		s.delayCommits("$MQTT.out.")
		s.publish(message("t", "1", 2))
		s.answer("STREAM.MSG.GET."+journal, `{"error":{"code":404,"err_code":10037,"description":"no message found"}}`)
		defer s.respond("$MQTT.JSA.release.*", "done").Close() // so the new connection does not wait for the old one
		c := other.open(5, persistent("c"))
		s.repair()
		c.receive("t=1 q2")
		s.equal("left", []int{s.count(messages), s.count(journal)}, "[0 0]")
	})
}

func TestUnsubscribingLeavesTheMessagesOfOtherFiltersAlone(t *testing.T) {
	onSite(t, func(s *site) {
		c := s.open(4, persistent("c")).subscribe("t", 1).subscribe("u", 1)
		s.publish(message("t", "1", 1), message("u", "2", 1))
		c.expect("t=1 q1", "u=2 q1")
		c.unsubscribe("t")
		elapse(ackWait)
		c.receive("u=2 q1 dup")
		s.equal("left", s.count(messages), 0)
	})
}

func TestIdentifiersOfMessagesThatDidNotComeAreFreeAgain(t *testing.T) {
	onSite(t, func(s *site) {
		s.open(5, persistent("c")).subscribe("t", 1).leave()
		_, record, _ := strings.Cut(s.last(sessions, recordSubject("c")), "{")
		s.put(recordSubject("c"), `{"unacked":[{"pi":1,"cons":"gone","seq":9}],`+record)
		c := s.open(5, persistent("c"))
		s.publish(message("t", "1", 1))
		s.equal("identifier", c.receive("t=1 q1")[0].ID, 1)
	})
}

func TestAuthorizerDecidesOnAFilterAndNotOnEachOfItsSubjects(t *testing.T) {
	onSite(t, func(s *site) {
		s.permit("reader", auth.Permissions{Subscribe: auth.Subjects{Authorize: []string{">"}}})
		c := s.open(5, connect{ID: "c", User: "reader"}).subscribe("+/#", 1)
		s.publish(message("t", "1", 1), message("t/x", "2", 1))
		c.receive("t=1 q1", "t/x=2 q1")
	})
}

func TestMessageOnADeliverySubjectThatNoConsumerHasSentIsIgnored(t *testing.T) {
	onSite(t, func(s *site) {
		c := s.visitor().subscribe("t", 1).subscribe("$share/g/t", 1)
		for _, sub := range s.broker.InspectInterest("A", "") {
			if strings.HasPrefix(sub.Subject, "$MQTT.sub.") || strings.HasPrefix(sub.Subject, "$MQTT.share.") {
				s.check(s.admin.Publish("A", sub.Subject, "$admin", nil, []byte("forged")))
				s.check(s.admin.Publish("A", sub.Subject, "$JS.ACK.S.C.1.1.1.0.0", nil, []byte("forged")))
			}
		}
		c.expect()
		s.equal("responses", s.responses.take(), "[]")
	})
}

func TestJournalOutlastsTheConsumerOfItsMessage(t *testing.T) {
	onSite(t, func(s *site) {
		s.joinCluster()
		c := s.open(5, persistent("c")).subscribe("t", 2).subscribe("$share/g/s", 2)
		s.publish(message("t", "1", 2), message("s", "2", 2))
		c.vanish()
		s.deleteConsumers(messages)
		s.open(5, persistent("c")).receive("t=1 q2 dup", "s=2 q2 dup")
	})
}

// After a pause, a consumer repeats its open messages. Such a delivery can arrive after the whole exchange.
func TestRedeliveryThatArrivesAfterItsQoS2ExchangeIsNotSent(t *testing.T) {
	for _, filter := range []string{"t", "$share/g/t"} {
		t.Run(filter, func(t *testing.T) {
			atEachLevel(t, func(s *site, level byte) {
				var late list[broker.Outgoing]
				tap := must(s.broker.NewService(broker.ServiceOptions{Name: "tap", Handle: func(m *broker.Message) {
					late.add(broker.Outgoing{
						Subject: bytes.Clone(m.Subject), Header: bytes.Clone(m.Payload[:m.HeaderSize]),
						Body: bytes.Clone(m.Body()), Reply: bytes.Replace(m.Reply, []byte(".1."), []byte(".2."), 1),
					})
				}}))
				defer tap.Close()
				c := s.open(level, connect{ID: "c"}).subscribe(filter, 2)
				var to string
				for _, sub := range s.broker.InspectInterest("A", "") {
					for _, consumer := range s.stream(messages).Consumers() {
						if bytes.Contains(consumer.Config(), []byte(`"deliver_subject":"`+sub.Subject+`"`)) {
							to = sub.Subject
						}
					}
				}
				s.check(tap.Subscribe("A", to, ""))
				s.publish(message("t", "1", 2))
				c.receive("t=1 q2")
				repeats := late.take()
				s.equal("deliveries", len(repeats), 1)
				repeats[0].To = []byte(to)
				for range 2 {
					s.check(s.admin.Send("A", repeats))
					c.receive()
					elapse(ackWait / 2)
				}
				s.publish(message("t", "2", 2))
				c.receive("t=2 q2")
			})
		})
	}
}
