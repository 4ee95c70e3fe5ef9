package state_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/system/mqtt"
)

const shared = "$share/g/t/#"

// member returns a client of the shared subscription whose user has the name of its session.
func (n *node) member(id string, qos byte) *client {
	return n.open(5, as(id, persistent(id))).subscribe(shared, qos)
}

func TestMembersTakeTurnsAndThoseWithAFullWindowAreLeftOut(t *testing.T) {
	onSite(t, func(s *site) {
		slow := s.open(5, withWindow(1, connect{ID: "slow"})).subscribe(shared, 1)
		fast := s.open(5, withWindow(3, connect{ID: "fast"})).subscribe(shared, 2).subscribe(shared, 2)
		s.publish(series(6, 2)...)
		slow.expect("t=2 q1")
		fast.receive("t=1 q2", "t=3 q2", "t=4 q2", "t=5 q2", "t=6 q2")
		slow.unsubscribe(shared)
		slow.vanish()
		fast.receive("t=2 q2")
		fast.unsubscribe(shared)
		fast.leave()
		s.expectNothingLeft()
	})
}

func TestSharedMessagesWaitWhileAnySessionIsAMember(t *testing.T) {
	onSite(t, func(s *site) {
		s.member("a", 1).leave()
		b := s.member("b", 2)
		s.publish(message("t/x", "journaled", 2))
		b.vanish()
		s.publish(message("t", "1", 1))
		s.open(5, connect{ID: "a"}).leave()
		s.restart()
		b = s.open(5, persistent("b"))
		b.receive("t/x=journaled q2 dup", "t=1 q1")
		b.subscribe(shared, 0)
		s.equal("consumers", s.consumers(messages), "[]")
		s.publish(message("t", "2", 1))
		b.receive("t=2 q0")
		b.subscribe(shared, 1)
		s.publish(message("t", "3", 1))
		b.receive("t=3 q1")
	})
}

func TestMembersWithMixedQoSGetEachMessageOnce(t *testing.T) {
	inEachCase(t, map[string]bool{"one server": false, "two servers": true}, func(s *site, cluster bool) {
		at := s.node
		if cluster {
			at = s.joinCluster()
		}
		early := at.member("early", 0)
		once := func(members ...*client) {
			s.t.Helper()
			s.publish(series(8, 1)...)
			var payloads []string
			for _, c := range members {
				for _, p := range c.drain() {
					payloads = append(payloads, p.Payload)
				}
			}
			s.equal("messages", slices.Sorted(slices.Values(payloads)), "[1 2 3 4 5 6 7 8]")
		}
		reliable := s.member("reliable", 1)
		once(early, reliable)
		early.leave()
		late := at.member("late", 0)
		once(late, reliable)
		reliable.unsubscribe(shared)
		once(late)
		s.equal("left", s.count(messages), 0)
	})
}

func TestLostAnnouncementOfASharedConsumerIsMadeUpForByTheSweep(t *testing.T) {
	onSite(t, func(s *site) {
		c := s.member("c", 0)
		s.member("absent", 1).leave()
		s.deleteConsumers(messages)
		elapse(sweep)
		s.publish(message("t", "1", 1))
		c.receive("t=1 q0")
	})
}

func TestConsumerIsCreatedAgainIfASessionJoinsWhileTheLastMemberLeaves(t *testing.T) {
	onSite(t, func(s *site) {
		c := s.member("c", 1)
		var prefix string
		s.stream(sessions).Subjects("$MQTT.sess.share.>", func(name []byte, _ uint64) bool {
			prefix = string(name)
			return false
		})
		s.intercept(func(subject, _ string) string {
			if strings.HasPrefix(subject, "CONSUMER.DELETE") {
				_ = s.admin.Publish("A", prefix+"other", "", nil, nil) // a failure shows below
				time.Sleep(time.Millisecond)
			}
			return pass
		})
		c.send(packet{Type: mqtt.UNSUBSCRIBE, ID: 1, Filters: []filter{{Topic: shared}}})
		elapse(time.Second)
		s.equal("consumers", len(s.consumers(messages)), 1)
	})
}

func TestSharedMessageHasTheOptionsOfItsMember(t *testing.T) {
	onSite(t, func(s *site) {
		s.publish(retain(message("t", "not for a shared subscription", 1)))
		c := s.open(5, persistent("c"))
		all := filter{Topic: "$share/g/+", QoS: 1, RetainAsPublished: true}
		s.equal("SUBACK", c.request(properties{SubscriptionIdentifier: new(21)}, all), "[1]")
		s.publish(retain(message("t", "1", 2)), message("t", "2", 1), message("$hidden", "3", 1))
		c.receive("t=1 q1 retain ids[21]", "t=2 q1 ids[21]")
		c.leave()
		c = s.open(4, persistent("c"))
		s.publish(retain(message("t", "4", 1)))
		c.receive("t=4 q1")
		c.subscribe("$share/g/+", 1).leave()
		c = s.open(5, persistent("c"))
		s.publish(retain(message("t", "5", 1)))
		c.receive("t=5 q1")
		s.equal("left", s.count(messages), 0)
	})
}

func TestSharedMessageThatItsConsumerRepeatsIsSentOnce(t *testing.T) {
	onSite(t, func(s *site) {
		s.permit("c", auth.Permissions{Subscribe: auth.Subjects{Allow: []string{"t.> g", "t g"}}})
		c := s.member("c", 1)
		s.publish(message("t", "1", 1))
		s.put("$JS.ACK."+messages+"."+s.consumers(messages)[0]+".1.1.1.0.0", "-NAK")
		c.receive("t=1 q1")
	})
}

func TestDeniedMessageWaitsOnlyWhileSomeMemberMayReceiveIt(t *testing.T) {
	type absent struct {
		join  func(*site)
		waits bool
	}
	inEachCase(t, map[string]absent{
		"nobody":    {func(*site) {}, false},
		"permitted": {func(s *site) { s.member("absent", 1).leave() }, true},
		"other denials": {func(s *site) {
			s.deny("absent", "t.other")
			s.member("absent", 1).leave()
		}, true},
		"denied": {func(s *site) {
			s.deny("absent", "t.secret")
			s.member("absent", 1).leave()
		}, false},
		"denied before it left": {func(s *site) {
			c := s.member("absent", 1)
			s.deny("absent", "t.secret")
			c.leave()
		}, false},
		"resumed by a denied user": {func(s *site) {
			s.member("absent", 1).leave()
			s.open(5, as("present", persistent("absent"))).leave()
		}, false},
	}, func(s *site, a absent) {
		s.deny("present", "t.secret")
		a.join(s)
		present := s.member("present", 1)
		s.publish(message("t/secret", "1", 1), message("t", "2", 1))
		elapse(5 * time.Second)
		present.receive("t=2 q1")
		s.equal("waits", s.count(messages) == 1, a.waits)
		if a.waits {
			attempts := s.stream(messages).Consumers()[0].State().Delivered.Consumer
			s.equal(fmt.Sprint(attempts, " attempts have growing pauses"), attempts > 10 && attempts < 20, true)
			c := s.open(5, as("absent", persistent("absent")))
			elapse(time.Second)
			c.receive("t/secret=1 q1")
		}
	})
}

func TestConnectedMemberIsJudgedByItsPermissionsEvenIfItsRecordIsOutdated(t *testing.T) {
	onSite(t, func(s *site) {
		publisher, c := s.visitor(), s.member("c", 1)
		s.refuseMessages(sessions)
		s.deny("c", "t.secret")
		publisher.publish(message("t/secret", "1", 1))
		elapse(time.Second)
		c.receive()
		s.equal("left", s.count(messages), 0)
	})
}

func TestInAClusterADeniedMessageIsOfferedTenTimesAndUpdatesTheRecordsOfTheMembers(t *testing.T) {
	onSite(t, func(s *site) {
		s.joinCluster()
		s.member("c", 1)
		s.deny("c", "t.secret")
		s.publish(message("t/secret", "1", 1))
		s.contains(s.last(sessions, "$MQTT.sess.share.>"), "t.secret")
		elapse(5 * time.Second)
		s.equal("attempts", s.stream(messages).Consumers()[0].State().Delivered.Consumer, 10)
		s.equal("left", s.count(messages), 0)
	})
}

func TestWaitingMessageGoesToAnotherMemberIfItsOwnLosesThePermission(t *testing.T) {
	onSite(t, func(s *site) {
		first := s.open(5, withWindow(1, as("first", persistent("first")))).subscribe(shared, 1)
		s.publish(message("t", "1", 1), message("t/secret", "2", 1))
		second := s.member("second", 1)
		s.deny("first", "t.secret")
		first.receive("t=1 q1")
		second.receive("t/secret=2 q1")
	})
}

func TestMessageThatTransformsWithholdFromOneMemberGoesToAnother(t *testing.T) {
	onSite(t, func(s *site) {
		s.install(transform.OnDeliver)
		a, b := s.member("a", 1), s.member("b", 2)
		s.publish(message("t", "not for a", 2), message("t", "not for a", 2), message("t", "drop", 1),
			message("t", "not for b", 2), message("t", "not for b", 2))
		a.receive("t=not for b q1", "t=not for b q1")
		b.receive("t=not for a q2", "t=not for a q2")
		s.equal("left", s.count(messages), 0)
	})
}

func TestWithheldMessageStaysWithinItsOwnSubscription(t *testing.T) {
	onSite(t, func(s *site) {
		s.install(transform.OnDeliver)
		a := s.member("a", 1).subscribe("$share/other/t", 1).subscribe("t", 1)
		b := s.member("b", 1)
		c := s.open(5, as("c", persistent("c"))).subscribe("$share/other/t", 1)
		s.publish(message("t", "not for a", 1), message("t", "not for a", 1))
		a.receive()
		b.receive("t=not for a q1", "t=not for a q1")
		c.receive("t=not for a q1", "t=not for a q1")
		s.equal("left", s.count(messages), 0)
	})
}

func TestMessageWhoseMemberLeavesDuringItsTransformGoesToAnotherOnce(t *testing.T) {
	inEachCase(t, map[string]func(*client){
		"vanishes":     (*client).vanish,
		"unsubscribes": func(c *client) { c.unsubscribe(shared) },
		"subscribes again": func(c *client) {
			c.unsubscribe(shared)
			c.subscribe(shared, 1)
		},
	}, func(s *site, leave func(*client)) {
		s.transformTimeout = time.Second
		s.install(transform.OnDeliver)
		s.member("a", 1).leave()
		s.publish(message("t", "slowly not for a", 1))
		a := s.open(5, as("a", persistent("a")))
		b := s.member("b", 1)
		leave(a)
		b.receive("t=slowly not for a q1")
		elapse(2 * slowAnswer)
		b.receive()
		s.equal("left", s.count(messages), 0)
	})
}

func TestClusterOffersItsSharedSubscriptionsToOtherDomains(t *testing.T) {
	inEachCase(t, map[string]bool{"alone": false, "cluster": true}, func(s *site, cluster bool) {
		if cluster {
			s.joinCluster()
		}
		offered := func() bool {
			elapse(0)
			return s.broker.Interested("A", "$MQTT.shared.t") && s.broker.Interested("A", "$MQTT.shared.t.x")
		}
		plain := s.member("plain", 0)
		s.equal("without a consumer", offered(), false)
		c := s.member("c", 1)
		s.equal("with a consumer", offered(), cluster)
		plain.leave()
		s.publish(message("t", "1", 1))
		s.equal("is assigned", strings.Contains(s.last(messages, ">"), "Nmqtt-Share"), cluster)
		c.receive("t=1 q1")
		c.leave()
		s.equal("without a member", offered(), false)
	})
}

func TestMemberThatLeavesReturnsItsMessagesInOrder(t *testing.T) {
	onSite(t, func(s *site) {
		s.joinCluster()
		first := s.member("first", 2)
		s.publish(append(series(6, 1), message("t", "stays", 2))...)
		second := s.member("second", 1)
		first.vanish()
		second.receive("t=1 q1", "t=2 q1", "t=3 q1", "t=4 q1", "t=5 q1", "t=6 q1")
		s.open(5, persistent("first")).receive("t=stays q2 dup")
	})
}

func TestSharedConsumersOfTwoDomainsMayUseTheSameSequence(t *testing.T) {
	onSite(t, func(s *site) {
		s.joinCluster()
		c := s.member("c", 2)
		s.publish(message("t", "own", 1))
		name := s.consumers(messages)[0]
		s.check(s.admin.Subscribe("A", "$JS.ACK."+messages+"."+name+".1.1.1.77.0", ""))
		s.check(s.admin.Send("A", []broker.Outgoing{{
			To: []byte("$MQTT.share." + strings.TrimPrefix(name, "$MQTT_share_")), Subject: []byte("$MQTT.msgs.t"),
			Reply: []byte("$JS.ACK." + messages + "." + name + ".1.1.1.77.0"), Body: []byte("of another domain"),
		}}))
		c.receive("t=own q1", "t=of another domain q1")
		s.equal("acknowledgements", s.responses.take(), "[+ACK]")
	})
}

func TestSharedFilterThatBeginsWithAWildcardGetsEachMessageAtOnce(t *testing.T) {
	onSite(t, func(s *site) {
		c := s.visitor().subscribe("$share/g/#", 1) // it also matches the subject on which its consumer delivers
		s.publish(series(20, 1)...)
		s.equal("messages", len(c.drain()), 20)
	})
}
