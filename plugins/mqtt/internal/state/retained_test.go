package state_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// expectRetained checks what a new subscriber to all topics gets.
func (n *node) expectRetained(want ...string) {
	n.site.t.Helper()
	c := n.visitor().subscribe("#", 2)
	c.receive(want...)
	c.leave()
}

func TestRetainedMessagesComeOldestFirstAndBetweenEarlierAndLaterOnes(t *testing.T) {
	onSite(t, func(s *site) {
		s.publish(retain(message("r/b", "1", 1)), retain(message("r/a", "2", 1)), retain(message("r/c", "3", 1)))
		c := s.open(5, withWindow(1, connect{ID: "c"})).subscribe("t", 1)
		s.publish(message("t", "sent", 1), message("t", "earlier", 1))
		sent := c.expect("t=sent q1")[0]
		s.delayCommits("$MQTT.sess.")
		c.send(packet{Type: mqtt.SUBSCRIBE, ID: 1, Filters: []filter{{Topic: "r/+", QoS: 1}}})
		s.put("$MQTT.msgs.t", "later")
		s.repair()
		c.Send(ack(mqtt.PUBACK, sent.ID))
		c.receive("t=earlier q1", "r/b=1 q1 retain", "r/a=2 q1 retain", "r/c=3 q1 retain", "t=later q1")
	})
}

func TestSubscriptionWaitsForARetainedMessageThatIsBeingStored(t *testing.T) {
	onSite(t, func(s *site) {
		publisher, c := s.visitor(), s.visitor()
		s.delayCommits("$MQTT.rmsgs.")
		publisher.send(retain(message("t", "1", 0)))
		c.send(packet{Type: mqtt.SUBSCRIBE, ID: 1, Filters: []filter{{Topic: "t"}}})
		elapse(time.Second)
		s.repair()
		c.expect("SUBACK", "t=1 q0 retain")
	})
}

func TestRecordThatClearsARetainedMessageIsDeletedByItsServerAfterAMinute(t *testing.T) {
	onSite(t, func(s *site) {
		s.publish(retain(message("t", "1", 0)), retain(message("t", "", 0)))
		s.put("$MQTT.rmsgs.u", "", "Nmqtt-RFlags:-1", "Nmqtt-ROrigin:other")
		s.expectRetained()
		elapse(59 * time.Second)
		s.contains(s.last(retained, "$MQTT.rmsgs.t"), "Nmqtt-RFlags:-1", "Nmqtt-RTopic:t", "Nmqtt-RSource:ann")
		elapse(2 * time.Second)
		s.equal("records", state.CountRetained(func(stream string, _ ...string) map[string]uint64 {
			return map[string]uint64{"A": uint64(s.count(stream))}
		})["A"], 1)
	})
}

func TestIndexNoticesWhatHasHappenedToItsStream(t *testing.T) {
	type event struct {
		cause    func(*site)
		restarts bool // the index is read again
		want     []string
	}
	both := []string{"t=1 q0 retain", "u=2 q0 retain"}
	deliver := func(s *site, consumerSeq int) {
		var info api.ConsumerInfo
		response := s.put("$JS.API.CONSUMER.INFO."+retained+"."+s.consumers(retained)[0], "")
		s.check(json.Unmarshal([]byte(response), &info))
		reply := fmt.Sprintf("$JS.ACK.%s.%s.1.9.%d.0.0", retained, info.Name, consumerSeq)
		s.check(s.admin.Publish("A", info.Config.DeliverSubject, reply, nil, nil))
	}
	inEachCase(t, map[string]event{
		"nothing": {func(*site) { elapse(10 * time.Second) }, false, both},
		"deletion": {func(s *site) {
			s.call("STREAM.MSG.DELETE."+retained, `{"seq":1}`)
			elapse(4 * time.Second)
			s.expectRetained(both...)
			elapse(time.Second)
		}, true, both[1:]},
		"expiry":        {func(*site) { elapse(25 * time.Second) }, false, both[:1]},
		"lost consumer": {func(s *site) { s.deleteConsumers(retained) }, true, both},
		"lost delivery": {func(s *site) { deliver(s, 4) }, true, both},
	}, func(s *site, e event) {
		expiring := retain(message("u", "2", 0))
		expiring.Props.MessageExpiry = new(uint32(20))
		s.publish(retain(message("t", "1", 0)), expiring)
		before := s.consumers(retained)
		e.cause(s)
		s.expectRetained(e.want...)
		after := s.consumers(retained)
		s.equal("restarts", []any{len(after), after[0] != before[0]}, []any{1, e.restarts})
		s.expectNothingLeft()
	})
}

func TestIndexThatFallsBehindForASecondIsReadAgain(t *testing.T) {
	onSite(t, func(s *site) {
		s.publish(retain(message("t", "1", 0)))
		stalled := s.consumers(retained)[0]
		info := s.put("$JS.API.CONSUMER.INFO."+retained+"."+stalled, "")
		created := regexp.MustCompile(`"created":"[^"]+"`).FindString(info)
		s.answer("CONSUMER.INFO."+retained+"."+stalled, `{"name":"x","config":{},"num_pending":5,`+created+`}`)
		c := s.visitor()
		c.send(packet{Type: mqtt.SUBSCRIBE, ID: 1, Filters: []filter{{Topic: "t"}}})
		elapse(900 * time.Millisecond)
		c.expect()
		elapse(300 * time.Millisecond)
		c.expect("SUBACK", "t=1 q0 retain")
	})
}

func TestPayloadsBeyondTheCacheAreLoadedForEachSubscription(t *testing.T) {
	onSite(t, func(s *site) {
		contract.Of(s.broker).Budgets().Server().SetLimit(32 << 20) // of which the cache gets 1 MiB
		large := strings.Repeat("x", 400<<10)
		for _, topic := range []string{"a", "a", "b", "c", "d"} {
			s.publish(retain(message(topic, topic+large, 0)))
		}
		s.call("STREAM.PURGE."+retained, `{"keep":1}`)
		var got []string
		for _, p := range s.visitor().subscribe("#", 0).drain() {
			got = append(got, p.Payload[:1])
		}
		s.equal("the cached and the stored ones", got, "[a b d]")
	})
}

func TestRepeatedFiltersDoNotMultiplyALargeBacklog(t *testing.T) {
	testsize.ExtendedOnly(t)
	onSite(t, func(s *site) {
		s.publish(retain(message("t", strings.Repeat("x", 3<<20), 2)))
		s.restart() // the index then reads more than flow control allows at once
		c := s.open(5, withWindow(1, connect{ID: "c"}))
		same, other := filter{Topic: "t", QoS: 1}, filter{Topic: "+", QoS: 1}
		c.request(properties{}, same, same, same, same, other)
		first := c.received.take()
		c.request(properties{}, other, other, other, filter{Topic: "t", QoS: 2})
		c.received.add(first[0])
		var levels []byte
		for _, p := range c.drain() {
			levels = append(levels, p.QoS)
		}
		s.equal("QoS of the copies", levels, "[1 1 1 1 2]")
	})
}

func TestRetainedRecordsOfOtherWriters(t *testing.T) {
	onSite(t, func(s *site) {
		s.publish(retain(message("invalid", "old", 0)))
		s.put("$MQTT.rmsgs.a", "1", "Nmqtt-RFlags:3")
		s.put("$MQTT.rmsgs.b", `{"msg":"`+base64.StdEncoding.EncodeToString([]byte("2"))+`","flags":5}`)
		s.put("$MQTT.rmsgs.cleared", `{"flags":1}`)
		s.put("$MQTT.rmsgs.marked", "x", "Nmqtt-RFlags:-1")
		s.put("$MQTT.rmsgs.$hidden", "x", "Nmqtt-RFlags:1")
		for _, flags := range []string{"7", "x", "11", ""} {
			s.put("$MQTT.rmsgs.invalid", "x", "Nmqtt-RFlags:"+flags)
			s.expectLog("Skipping invalid retained message")
		}
		s.expectRetained("a=1 q1 retain", "b=2 q2 retain")
		s.reload(state.Settings{RejectQoS2: true})
		s.expectRetained("a=1 q1 retain")
		s.deny("ann", "a")
		s.expectRetained()
	})
}

func TestResumedSessionGetsTheCurrentRetainedMessagesThatItHadNotAcknowledged(t *testing.T) {
	onSite(t, func(s *site) {
		s.publish(retain(message("a", "done", 1)), retain(message("b", "old", 1)), retain(message("c", "cleared", 1)),
			retain(message("d", "unsent", 2)), retain(message("e", "QoS 0 later", 1)))
		c := s.open(5, withWindow(2, persistent("c"))).subscribe("+", 2)
		c.send(ack(mqtt.PUBACK, 1))
		c.vanish()
		s.put("$MQTT.rmsgs.b", "new", "Nmqtt-RFlags:3")
		s.publish(retain(message("c", "", 0)), retain(message("e", "0", 0)))
		s.equal("identifier", s.open(5, persistent("c")).receive("b=new q1 dup retain", "d=unsent q2 retain")[0].ID, 2)
	})
}

func TestRetainedMessagesPassDeliverTransforms(t *testing.T) {
	onSite(t, func(s *site) {
		s.install(transform.OnDeliver)
		s.publish(retain(message("t", "split", 1)))
		s.expectRetained("t=first q1 retain", "t=second q1 retain")
		s.publish(retain(message("t", "drop", 1)), retain(message("u", "1", 0)))
		s.expectRetained("u=1 q0 retain")
	})
}

func TestPruningClearsWhatThisServerHasStoredForAUserWhoMayNoLongerPublishIt(t *testing.T) {
	onSite(t, func(s *site) {
		other := s.joinCluster()
		s.publish(retain(message("pruned", "1", 0)), retain(message("allowed", "2", 0)))
		other.publish(retain(message("elsewhere", "3", 0)))
		s.put("$MQTT.rmsgs.anonymous", "4", "Nmqtt-RFlags:1", "Nmqtt-ROrigin:"+state.Hash("first"))
		allowed := func(account, user, subject string) bool { return account+user+subject == "Aannallowed" }
		s.manager.PruneRetained(allowed)
		other.expectRetained("allowed=2 q0 retain", "elsewhere=3 q0 retain", "anonymous=4 q0 retain")
		s.expectLog()
	})
}

func TestIndexAnswersOnlyTheFlowControlOfItsConsumer(t *testing.T) {
	onSite(t, func(s *site) {
		s.publish()
		var stored struct{ Config api.ConsumerConfig }
		s.check(json.Unmarshal(s.stream(retained).Consumers()[0].Config(), &stored))
		for reply, answers := range map[string]int{"$JS.FC.x": 2, "chosen.by.a.client": 0} {
			s.check(s.admin.Subscribe("A", reply, ""))
			stalled := "NATS/1.0 100 Idle Heartbeat\r\nNats-Consumer-Stalled: " + reply + "\r\n\r\n"
			s.check(s.admin.Publish("A", stored.Config.DeliverSubject, reply, nil, nil))
			s.check(s.admin.Publish("A", stored.Config.DeliverSubject, "", []byte(stalled), nil))
			s.equal("answers on "+reply, len(s.responses.take()), answers)
		}
	})
}

func TestFailureToPruneIsLogged(t *testing.T) {
	onSite(t, func(s *site) {
		s.publish(retain(message("t", "1", 0)))
		nobody := func(_, _, _ string) bool { return false }
		s.refuseMessages(retained)
		s.manager.PruneRetained(nobody)
		s.expectLog("Unable to clear the retained message")
		s.answer("CONSUMER.", refusal)
		s.manager.PruneRetained(nobody)
		s.expectLog("Unable to check the retained messages")
	})
}
