package state_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/test/system/mqtt"
)

func recordSubject(id string) string { return "$MQTT.sess." + state.Hash(id) }

// busy returns a client whose session has something in each stream. It is a member of a shared subscription, too.
func (n *node) busy(request connect) *client {
	c := n.open(5, request).subscribe("t/#", 2).subscribe("$share/g/s", 1)
	n.publish(message("t", "1", 2), message("t/x", "2", 1))
	c.expect("t=1 q2", "t/x=2 q1")
	c.send(message("u", "held", 2))
	c.expect("PUBREC 1")
	return c
}

func TestSessionEndsAtItsExpiryAndLeavesNothing(t *testing.T) {
	type ending struct {
		request connect
		end     func(*site, *client)
		after   time.Duration
	}
	vanish := func(_ *site, c *client) { c.vanish() }
	leaveFor := func(seconds uint32) func(*site, *client) {
		return func(_ *site, c *client) {
			c.send(packet{Type: mqtt.DISCONNECT, Props: properties{SessionExpiryInterval: &seconds}})
		}
	}
	crash := func(s *site, _ *client) {
		s.crash()
		s.publish() // the server looks at an account when a client connects
		elapse(time.Millisecond)
	}
	inEachCase(t, map[string]ending{
		"with its connection": {connect{ID: "c"}, vanish, 0},
		"later":               {lasting("c", 10), vanish, 10 * time.Second},
		"shortened":           {persistent("c"), leaveFor(0), 0},
		"extended":            {lasting("c", 10), leaveFor(70), 70 * time.Second},
		"at a crash":          {connect{ID: "c"}, crash, 0},
		"after a crash":       {lasting("c", 10), crash, 10 * time.Second},
		"after a restart": {lasting("c", 10), func(s *site, c *client) {
			s.restart()
			elapse(5 * time.Second)
			s.publish()
		}, 5 * time.Second},
		"resumed in between": {lasting("c", 10), func(s *site, c *client) {
			c.vanish()
			elapse(9 * time.Second)
			c = s.open(5, lasting("c", 40))
			elapse(2 * sweep)
			c.vanish()
		}, 40 * time.Second},
		"clock set forward": {lasting("c", 40), func(s *site, c *client) {
			c.vanish()
			s.clock.Set(time.Hour)
		}, 40 * time.Second},
		"clock set back": {lasting("c", 40), func(s *site, c *client) {
			s.clock.Set(time.Hour)
			c.vanish()
			s.clock.Set(0)
		}, 40 * time.Second},
		"deletion fails at first": {lasting("c", 10), func(s *site, c *client) {
			c.vanish()
			s.answer("STREAM.MSG.GET", refusal)
			elapse(10 * time.Second)
			s.expectLog("Unable to expire", "refused by the test (10051)")
			s.repair()
		}, 20 * time.Second},
	}, func(s *site, c ending) {
		s.reload(state.Settings{MaxAckPending: 20_000}) // the third filter is in a page
		c.end(s, s.busy(c.request).subscribe("paged", 1))
		if c.after > 0 {
			elapse(c.after - 10*time.Millisecond)
			s.contains(s.last(sessions, recordSubject("c")), `"id":"c"`)
			elapse(20 * time.Millisecond)
		}
		s.expectNothingLeft()
	})
}

func TestRestartedServerEndsEachStoredSessionOnTime(t *testing.T) {
	onSite(t, func(s *site) {
		s.publish()
		s.put(recordSubject("damaged"), "not a record")
		ids := []string{"a", "b", "c"}
		for i, id := range ids {
			s.open(5, lasting(id, uint32(2*i+2))).leave()
		}
		s.restart()
		s.publish() // the server looks at an account when a client connects
		for _, id := range ids {
			elapse(time.Second)
			s.contains(s.last(sessions, recordSubject(id)), `"id":"`+id+`"`)
			elapse(time.Second + 10*time.Millisecond)
			s.equal("record of "+id, s.last(sessions, recordSubject(id)), "")
		}
	})
}

func TestSessionWithoutAnExpiryOutlastsCrashes(t *testing.T) {
	atEachLevel(t, func(s *site, level byte) {
		s.open(level, persistent("c")).subscribe("t", 1).subscribe("u", 0)
		s.crash()
		s.publish(message("t", "1", 1))
		elapse(3 * sweep)
		s.deleteConsumers(retained)
		c := s.open(level, persistent("c"))
		s.publish(message("u", "2", 0))
		c.receive("t=1 q1", "u=2 q0")
	})
}

func TestSessionThatHasEndedIsNotResumedEvenIfItsRecordIsLeft(t *testing.T) {
	inEachCase(t, map[string]connect{"expired": lasting("c", 1), "clean": {ID: "c"}}, func(s *site, request connect) {
		c := s.busy(request)
		s.answer("", refusal)
		c.vanish()
		elapse(time.Second + time.Millisecond)
		s.expectLog("Unable to")
		s.answer("CONSUMER.DELETE", refusal)
		s.dial(5, lasting("c", 0)).expect("CONNACK 0x88", "closed")
		s.repair()
		c = s.open(5, lasting("c", 0))
		s.equal("present", c.present, false)
		c.leave()
		s.expectNothingLeft()
	})
}

func TestEachServerEndsTheSessionsOfOneThatHasLeft(t *testing.T) {
	onSite(t, func(s *site) {
		other := s.joinCluster()
		s.publish()
		other.busy(lasting("c", 40))
		connected := s.open(5, lasting("here", 0))
		elapse(3 * sweep)
		s.contains(s.last(sessions, recordSubject("c")), `"id":"c"`)
		other.stop()
		elapse(41 * time.Second)
		connected.expect()
		connected.leave()
		s.deleteConsumers(retained)
		s.equal("sessions", s.count(sessions), 0)
	})
}

func TestSecondConnectionTakesTheSessionOver(t *testing.T) {
	type takeover struct {
		level  byte
		remote bool
		delay  uint32
		resume bool
		will   bool // is published
	}
	inEachCase(t, map[string]takeover{
		"level 4":              {4, false, 0, true, false},
		"level 5":              {5, false, 0, true, true},
		"delay":                {5, false, 10, true, false},
		"delay, clean":         {5, false, 10, false, true},
		"remote, level 4":      {4, true, 0, true, false},
		"remote, level 5":      {5, true, 0, true, true},
		"remote, delay":        {5, true, 10, true, false},
		"remote, delay, clean": {5, true, 10, false, true},
	}, func(s *site, c takeover) {
		at := s.node
		if c.remote {
			at = s.joinCluster()
		}
		watcher := s.visitor().subscribe("will", 0)
		old := s.open(c.level, withWill(persistent("c"), c.delay)).subscribe("t", 1)
		request := persistent("c")
		request.Resume = c.resume
		next := at.open(c.level, request)
		s.equal("present", next.present, c.resume)
		old.expectEnd(0x8e)
		s.expectLog("the same client ID")
		elapse(sweep + time.Second)
		s.equal("wills", len(watcher.drain()) == 1, c.will)
		s.publish(message("t", "1", 1))
		s.equal("messages", len(next.drain()) == 1, c.resume)
		s.expectLog()
	})
}

func TestClientsThatTakeASessionFromEachOtherAreSlowedDown(t *testing.T) {
	inEachCase(t, map[string]bool{"local": false, "remote": true}, func(s *site, remote bool) {
		at := s.node
		if remote {
			at = s.joinCluster()
		}
		s.open(5, persistent("c"))
		second := at.open(5, persistent("c"))
		elapse(999 * time.Millisecond)
		third := s.dial(5, persistent("c"))
		elapse(999 * time.Millisecond)
		third.expect()
		elapse(time.Millisecond)
		third.expect("CONNACK 0x9f", "closed")
		second.expect()

		s.open(5, persistent("c")).leave() // so nobody is fighting for the session
		s.open(5, persistent("c"))
	})
}

func TestConnectionLearnsOfATakeoverWhoseAnnouncementWasLost(t *testing.T) {
	inEachCase(t, map[string]func(*site, *client){
		"at the next sweep": func(s *site, c *client) { elapse(sweep) },
		"at a subscription": func(s *site, c *client) {
			c.send(packet{Type: mqtt.SUBSCRIBE, ID: 1, Filters: []filter{{Topic: "t", QoS: 1}}})
		},
		"at its end": func(s *site, c *client) { c.vanish() },
	}, func(s *site, notice func(*site, *client)) {
		s.joinCluster()
		watcher := s.visitor().subscribe("will", 0)
		c := s.open(5, withWill(persistent("c"), 60))
		s.put(recordSubject("c"), `{"origin":"other","id":"c"}`)
		notice(s, c)
		s.contains(describeAll(c.received.take()), "closed")
		watcher.receive("will=gone q0")
		s.equal("record", s.last(sessions, recordSubject("c")), `{"origin":"other","id":"c"}`)
		s.equal("consumers", s.consumers(messages), "[]")
	})
}

func TestConnectReadsTheRecordAgainIfAnotherServerWasFaster(t *testing.T) {
	inEachCase(t, map[string]int{"three times": 3, "each time": 4}, func(s *site, conflicts int) {
		s.publish()
		s.put(recordSubject("c"), `{"id":"c"}`)
		var lookups atomic.Int64
		s.intercept(func(_, body string) string {
			if strings.Contains(body, recordSubject("c")) && lookups.Add(1) <= int64(conflicts) {
				return `{"error":{"code":404,"err_code":10037,"description":"no message found"}}`
			}
			return pass
		})
		c := s.dial(5, persistent("c"))
		if conflicts == 4 {
			c.expect("CONNACK 0x88", "closed")
		} else {
			s.equal("present", c.first(mqtt.CONNACK).Present, true)
		}
	})
}

func TestConnectsOfOneClientTakeTurns(t *testing.T) {
	onSite(t, func(s *site) {
		s.publish()
		s.delayCommits("$MQTT.sess.")
		first := s.dial(5, persistent("c"))
		first.expect()
		second := s.dial(5, persistent("c"))
		elapse(time.Second)
		s.repair()
		elapse(10 * time.Millisecond) // the second may poll for the end of the first one's input
		first.expect("CONNACK", "DISCONNECT 0x8e", "closed")
		s.equal("present", second.first(mqtt.CONNACK).Present, true)

		s.delayCommits("$MQTT.sess.")
		second.leave()
		third := s.dial(5, persistent("c"))
		elapse(time.Second)
		third.expect()
		s.repair()
		third.first(mqtt.CONNACK)
	})
}

func TestClientThatLeavesDuringItsConnectLeavesNoSession(t *testing.T) {
	onSite(t, func(s *site) {
		s.publish()
		s.delayCommits("$MQTT.sess.")
		s.dial(5, connect{ID: "c"})
		elapse(time.Second)
		for _, id := range s.conns.take() {
			if c, open := s.broker.Client(id); open {
				c.Close("Kicked")
			}
		}
		s.repair()
		s.expectNothingLeft()
	})
}

func TestRecordThatCannotBeTrustedRefusesTheConnection(t *testing.T) {
	type stored struct{ record, connack, log string }
	const invalid = "CONNACK 0x88"
	withConsumer := func(name string) string {
		return `{"id":"c","cons":{"t":{"durable_name":"` + name + `","deliver_subject":"d"}}}`
	}
	inEachCase(t, map[string]stored{
		"other client":    {`{"id":"other"}`, "CONNACK 0x85", "does not match client ID"},
		"no JSON":         {`{`, invalid, "invalid session record"},
		"no ID":           {`{}`, invalid, "no client ID"},
		"QoS":             {`{"id":"c","subs":{"t":3}}`, invalid, "invalid subscription"},
		"filter":          {`{"id":"c","subs":{"a..b":1}}`, invalid, "invalid subscription"},
		"blank in filter": {`{"id":"c","subs":{"a\nb":1}}`, invalid, "invalid subscription"},
		"shared QoS":      {`{"id":"c","shares":{"g/t":{"qos":3}}}`, invalid, "invalid shared"},
		"no share name":   {`{"id":"c","shares":{"/t":{}}}`, invalid, "invalid shared"},
		"share name":      {`{"id":"c","shares":{"a b/t":{}}}`, invalid, "invalid shared"},
		"shared filter":   {`{"id":"c","shares":{"g/":{}}}`, invalid, "invalid shared"},
		"consumer name":   {withConsumer("a.b"), invalid, "invalid consumer"},
		"wildcard name":   {withConsumer("*"), invalid, "invalid consumer"},
		"deliver subject": {`{"id":"c","pubrel":{"durable_name":"a"}}`, invalid, "invalid consumer"},
	}, func(s *site, c stored) {
		s.publish()
		s.put(recordSubject("c"), c.record)
		s.dial(5, persistent("c")).expect(c.connack, "closed")
		s.expectLog(c.log)
		s.equal("record", s.last(sessions, recordSubject("c")), c.record)
	})
}

func TestRecordOfNATSServerIsResumedAndItsMissingConsumersAreCreated(t *testing.T) {
	onSite(t, func(s *site) {
		s.publish()
		s.put(recordSubject("c"), `{"origin":"other","id":"c","subs":{"t":1},"cons":{"gone":null,`+
			`"t":{"durable_name":"old","deliver_subject":"$MQTT.sub.old",`+
			`"filter_subject":"$MQTT.msgs.t","ack_policy":"explicit"}}}`)
		c := s.open(4, persistent("c"))
		s.publish(message("t", "1", 1))
		c.receive("t=1 q1")
	})
}

func TestConnectWaitsForJetStreamUntilItsTimeout(t *testing.T) {
	type outage struct {
		begin, end func(*site)
		waits      bool // for the end of the outage
	}
	noLeader := `{"error":{"code":503,"err_code":10008,"description":"JetStream system temporarily unavailable"}}`
	inEachCase(t, map[string]outage{
		"stopped":   {(*site).stopJetStream, (*site).startJetStream, true},
		"no leader": {func(s *site) { s.answer("", noLeader) }, (*site).repair, true},
		"silent":    {func(s *site) { s.answer("", ignore) }, (*site).repair, false},
	}, func(s *site, o outage) {
		s.publish()
		o.begin(s)
		early := s.dial(5, connect{ID: "early"})
		elapse(apiTimeout - 100*time.Millisecond)
		early.expect()
		elapse(time.Second)
		early.expect("CONNACK 0x88", "closed")
		late := s.dial(5, connect{ID: "late"})
		elapse(time.Second)
		o.end(s)
		elapse(100 * time.Millisecond)
		if o.waits {
			late.first(mqtt.CONNACK)
		}
		elapse(apiTimeout)
		s.publish()
	})
}

// Whichever request of a resumption fails, the client is refused, and finds its whole session at the next attempt.
func TestFailedResumptionLosesNothing(t *testing.T) {
	onSite(t, func(s *site) {
		s.reload(state.Settings{MaxAckPending: 20_000})
		s.publish(retain(message("paged", "kept", 1)))
		c := s.busy(persistent("c")).subscribe("paged", 1)
		c.vanish()
		failures := 0
		for ; ; failures++ {
			var requests atomic.Int64
			s.intercept(func(subject, _ string) string {
				if !strings.Contains(subject, retained) && requests.Add(1) == int64(failures)+1 {
					return refusal
				}
				return pass
			})
			c = s.dial(5, persistent("c"))
			if elapse(0); requests.Load() <= int64(failures) {
				break
			}
			s.equal(fmt.Sprint("with failure ", failures), describeAll(c.received.take()), "[CONNACK 0x88 closed]")
		}
		s.repair()
		s.equal("some have failed", failures > 10, true)
		c.first(mqtt.CONNACK)
		s.contains(describeAll(c.drain()), "t=1 q2", "t/x=2 q1")
		watcher := s.visitor().subscribe("u", 0)
		s.publish(message("paged", "3", 1), message("s", "4", 1))
		c.Send(ack(mqtt.PUBREL, 1))
		c.receive("paged=3 q1", "s=4 q1")
		watcher.receive("u=held q0")
	})
}

func TestResumedFiltersAreAuthorizedBeforeTheirMessagesAreJudged(t *testing.T) {
	onSite(t, func(s *site) {
		s.permit("ann", auth.Permissions{Subscribe: auth.Subjects{Authorize: []string{">"}}})
		s.open(5, persistent("c")).subscribe("t/#", 1).leave()
		s.publish(message("t", "1", 1), message("t/x", "2", 1))
		c := s.open(5, persistent("c"))
		s.equal("messages", len(c.drain()), 2)
		c.leave()

		s.publish(message("t", "3", 1))
		s.users.unreachable.Store(true)
		c = s.dial(5, persistent("c"))
		elapse(time.Minute)
		s.contains(describeAll(c.received.take()), "closed")
		s.users.unreachable.Store(false)
		s.open(5, persistent("c")).receive("t=3 q1")
	})
}

func TestResumedSessionLosesNoMessageToASlowAuthorizer(t *testing.T) {
	onSite(t, func(s *site) {
		s.permit("ann", auth.Permissions{Subscribe: auth.Subjects{Authorize: []string{">"}}})
		s.open(5, persistent("c")).subscribe("t/#", 1).leave()
		s.publish(message("t", "1", 1), message("t/x", "2", 1))
		s.users.slow.Store(true)
		c := s.dial(5, persistent("c"))
		elapse(time.Second)
		c.first(mqtt.CONNACK)
		s.equal("messages", slices.Sorted(slices.Values(describeAll(c.drain()))), "[t/x=2 q1 t=1 q1]")
	})
}

func TestResumedSessionLosesOnlyTheFilterThatGetsANo(t *testing.T) {
	inEachCase(t, map[string]string{"filter": "t.>", "its parent": "t"}, func(s *site, refused string) {
		s.permit("ann", auth.Permissions{Subscribe: auth.Subjects{Authorize: []string{">"}}})
		s.open(5, persistent("c")).subscribe("t/#", 1).subscribe("u", 1).leave()
		s.publish(message("t", "1", 1), message("t/x", "2", 1), message("u", "3", 1))
		s.users.refused.Store(refused, true)
		c := s.open(5, persistent("c"))
		c.receive("u=3 q1")
		c.leave()

		s.users.refused.Clear()
		c = s.open(5, persistent("c"))
		s.publish(message("t", "4", 1), message("t/x", "5", 1), message("u", "6", 1))
		c.receive("u=6 q1")
	})
}

func TestRecheckThatFailsDuringAResumptionLosesNoMessage(t *testing.T) {
	onSite(t, func(s *site) {
		s.permit("ann", auth.Permissions{Subscribe: auth.Subjects{Authorize: []string{">"}}})
		s.open(5, persistent("c")).subscribe("t", 1).leave()
		s.publish(message("t", "1", 1))
		s.intercept(func(subject, _ string) string {
			if strings.HasPrefix(subject, "CONSUMER.INFO."+messages) { // the filter has a yes, and no subscription yet
				s.failRecheck()
				time.Sleep(time.Millisecond)
				s.users.slow.Store(true) // the consumer delivers before a new question fails
			}
			return pass
		})
		c := s.dial(5, persistent("c"))
		elapse(time.Second)
		c.expect("CONNACK 0x88", "closed")
		s.repair()
		s.users.unreachable.Store(false)
		s.users.slow.Store(false)
		s.equal("messages", len(s.open(5, persistent("c")).drain()), 1)
	})
}

func TestShutdownWaitsBrieflyForSessionsToBeStored(t *testing.T) {
	onSite(t, func(s *site) {
		s.open(5, persistent("a"))
		s.open(5, persistent("b"))
		s.delayCommits("$MQTT.sess.")
		began := time.Now()
		s.manager.Close()
		s.equal("time", time.Since(began), 2*time.Second)
		s.dial(5, persistent("c")).expect("CONNACK 0x88", "closed")
		s.expectLog("shutting down")
		s.dial(5, connect{ID: "c", User: "b/ea"}).expect("CONNACK 0x88", "closed")
		s.equal("serves a new account", s.broker.Interested("B", "$MQTT.share.changed"), false)
		s.repair()
		s.contains(s.last(sessions, recordSubject("a")), `"disc"`)
		s.equal("serves the account", s.servesAccount(), false)
	})
}

func (s *site) servesAccount() bool {
	elapse(0)
	return s.broker.Interested("A", "$MQTT.share.changed")
}

func TestAccountWithoutStreamsIsReleasedWhenItHasNoClients(t *testing.T) {
	inEachCase(t, map[string]func(*site){
		"deleted": func(s *site) {
			c := s.visitor()
			s.call("STREAM.DELETE."+sessions, "")
			elapse(2 * sweep)
			s.equal("serves the client's account", s.servesAccount(), true)
			c.leave()
		},
		"never created": func(s *site) {
			s.answer("STREAM.CREATE", refusal)
			s.dial(5, connect{ID: "c"}).expect("CONNACK 0x88", "closed")
			s.expectLog("create sessions stream")
			s.clients[0].vanish()
			s.repair()
		},
	}, func(s *site, loseStreams func(*site)) {
		loseStreams(s)
		elapse(sweep + time.Second)
		s.equal("serves the account", s.servesAccount(), false)
		s.publish()
		elapse(2 * sweep)
		s.equal("serves it again", s.servesAccount(), true)
	})
}

func TestAccountThatIsDefinedAgainGetsANewState(t *testing.T) {
	onSite(t, func(s *site) {
		s.publish()
		removed, _ := s.accounts.Lookup("A")
		s.jetStream.Disable("A")
		must(s.accounts.Prepare(account.Definitions{})).Commit()
		s.broker.Retire([]*account.Account{removed})
		s.defineAccounts()
		s.stopJetStream()
		s.startJetStream()
		c := s.visitor().subscribe("t", 1)
		s.publish(message("t", "1", 1))
		c.receive("t=1 q1")
	})
}

func TestConnectIsRefusedWhileAnEarlierOneOfItsClientTakesTooLong(t *testing.T) {
	onSite(t, func(s *site) {
		s.publish()
		s.reload(state.Settings{APITimeout: time.Minute})
		s.delayCommits("$MQTT.sess.")
		first := s.dial(5, persistent("c"))
		first.expect()
		s.reload(state.Settings{})
		second := s.dial(5, persistent("c"))
		elapse(apiTimeout)
		second.expect("CONNACK 0x89", "closed")
		s.repair()
		first.first(mqtt.CONNACK)

		s.reload(state.Settings{APITimeout: time.Minute})
		s.delayCommits("$MQTT.sess.")
		first.leave()
		s.reload(state.Settings{})
		third := s.dial(5, persistent("c"))
		elapse(2 * apiTimeout)
		third.expect("CONNACK 0x89", "closed")
	})
}
