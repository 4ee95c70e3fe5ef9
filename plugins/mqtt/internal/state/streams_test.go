package state_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/test/system/mqtt"
)

func (s *site) createStream(name, subject, options string) {
	s.t.Helper()
	s.call("STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q,"subjects":[%q]%s}`, name, subject, options))
}

func TestSettingsReachTheStreamsAndTheConsumers(t *testing.T) {
	onSite(t, func(s *site) {
		s.config.Replicas = func() int { return 3 }
		s.restart()
		s.dial(5, connect{ID: "c"}).expect("CONNACK 0x88", "closed")
		s.expectLog("replicas > 1 not supported")
		s.reload(state.Settings{
			StreamReplicas: 1, AckWait: time.Minute, MaxAckPending: 7, ConsumerMemoryStorage: true,
			ConsumerInactiveThreshold: time.Hour,
		})
		s.visitor().subscribe("t", 1)
		s.expectLog()
		s.contains(string(s.stream(messages).Consumers()[0].Config()),
			`"ack_wait":60000000000`, `"max_ack_pending":7`, `"mem_storage":true`, `"inactive_threshold":3600000000000`)
		s.settings.StreamReplicas = 3
		s.restart()
		s.publish()
		s.expectLog("replicas mismatch: current is 1 but configuration is 3")
	})
}

func TestStreamsAreCheckedOnceAndAgainWhenOneIsMissed(t *testing.T) {
	onSite(t, func(s *site) {
		var lookups atomic.Int64
		s.intercept(func(subject, _ string) string {
			if subject == "STREAM.INFO."+journal {
				lookups.Add(1)
			}
			return pass
		})
		first, second := s.dial(5, connect{ID: "a"}), s.dial(5, connect{ID: "b"})
		first.first(mqtt.CONNACK)
		second.first(mqtt.CONNACK)
		reader := s.visitor().subscribe("t", 1)
		first.publish(message("t", "1", 2))
		s.equal("lookups", lookups.Load(), 1)

		s.call("STREAM.DELETE."+sessions, "")
		s.call("STREAM.DELETE."+held, "")
		s.publish(message("t", "2", 2)) // it must not get the message ID of the first
		reader.receive("t=1 q1", "t=2 q1")
		s.equal("consumers of the retained messages", len(s.consumers(retained)), 1)
	})
}

func TestStreamThatAnotherServerHasJustCreatedIsUsed(t *testing.T) {
	onSite(t, func(s *site) {
		s.createStream(journal, "$MQTT.out.>", `,"description":"faster"`)
		var asked atomic.Bool
		s.intercept(func(subject, _ string) string {
			if subject == "STREAM.INFO."+journal && !asked.Swap(true) {
				return `{"error":{"code":404,"err_code":10059,"description":"stream not found"}}`
			}
			return pass
		})
		s.publish()
		s.equal("description", s.configOf(journal).Description, "faster")
	})
}

func TestFirstConnectWaitsUntilTheStreamsListen(t *testing.T) {
	onSite(t, func(s *site) {
		s.createStream(journal, "elsewhere", "")
		c := s.dial(5, connect{ID: "c"})
		elapse(time.Second)
		c.expect()
		s.update(journal, func(c *api.StreamConfig) { c.Subjects = []string{"$MQTT.out.>"} })
		elapse(50 * time.Millisecond)
		c.first(mqtt.CONNACK)
	})
}

// Whichever request of the upgrade fails, the next CONNECT completes it.
func TestStreamsOfOldVersionsAreUpgraded(t *testing.T) {
	onSite(t, func(s *site) {
		s.createStream(messages, "$MQTT.msgs.>", `,"retention":"interest","description":"kept"`)
		s.createStream(retained, "$MQTT.rmsgs", "")
		s.put("$MQTT.rmsgs", `{"subject":"t","msg":"MQ==","flags":1}`)
		s.put("$MQTT.rmsgs", `{"subject":"t","msg":"Mg==","flags":3}`)
		s.put("$MQTT.rmsgs", `{"subject":"*","msg":"Mw==","flags":1}`)
		for name, record := range map[string]string{"valid": `{"id":"c","subs":{"u":0}}`, "invalid": "{", "empty": ""} {
			s.createStream(sessions+"_"+name, "old."+name, "")
			if record != "" {
				s.put("old."+name, record)
			}
		}
		// Each attempt fails at the first request that has not failed before.
		failed := make(map[string]bool)
		for attempts := 0; ; attempts++ {
			var hasFailed atomic.Bool
			s.intercept(func(subject, body string) string {
				request := subject + body
				if strings.HasPrefix(subject, "CONSUMER.") || strings.Contains(request, "allow_msg_ttl\":true") ||
					failed[request] || hasFailed.Swap(true) {
					return pass
				}
				failed[request] = true
				return refusal
			})
			c := s.dial(5, connect{ID: "upgrader"})
			if got := describeAll(c.received.take()); got[0] == "CONNACK" {
				s.equal("some have failed", attempts > 15, true)
				break
			}
			s.repair()
		}
		s.repair()
		s.expectLog("Skipping invalid retained message", "Skipping session stream")
		s.expectRetained("t=2 q1 retain")
		s.equal("records", s.count(retained), 1)
		config := s.configOf(messages)
		s.equal("messages", []any{config.Description, config.AllowMsgTTL}, "[kept true]")
		s.equal("old streams", []bool{
			s.stream(sessions+"_valid") != nil, s.stream(sessions+"_empty") != nil,
			s.stream(sessions+"_invalid") != nil,
		}, "[false false true]")
		c := s.open(4, persistent("c"))
		s.publish(message("u", "1", 0))
		c.receive("u=1 q0")
	})
}

func TestMessagesThatExpireAreStoredEvenIfTheirStreamsTakeNoTTL(t *testing.T) {
	onSite(t, func(s *site) {
		s.createStream(messages, "$MQTT.msgs.>", `,"retention":"interest"`)
		s.createStream(retained, "$MQTT.rmsgs.>", `,"max_msgs_per_subject":1`)
		s.answer("STREAM.UPDATE", refusal)
		c := s.visitor().subscribe("t", 1)
		m := retain(message("t", "1", 1))
		m.Props.MessageExpiry = new(uint32(5))
		s.publish(m)
		c.receive("t=1 q1")
		s.expectRetained("t=1 q1 retain")
		elapse(6 * time.Second)
		s.expectRetained()
	})
}

func TestSessionStreamTakesTheRecordsOfEachDomainThatUsesIt(t *testing.T) {
	type domains struct {
		existing string // the subject of the stream, if there is one
		api, own string
		shares   bool
		storing  string // the domain that answers requests
		want     string
	}
	const plain = "$MQTT.sess.* $MQTT.sess.page.*.* $MQTT.sess.share.*.*"
	inEachCase(t, map[string]domains{
		"no domain":    {own: "", shares: true, want: "[$MQTT.sess.>]"},
		"own stream":   {own: "leaf", want: "[$MQTT.sess.leaf.>]"},
		"named domain": {api: proxyDomain, own: "leaf", shares: true, want: "[$MQTT.sess.leaf.>]"},
		"shared API":   {own: "leaf", shares: true, want: "[$MQTT.sess.leaf.> " + plain + "]"},
		"stored here":  {own: "leaf", shares: true, storing: "leaf", want: "[$MQTT.sess.leaf.> " + plain + "]"},
		"stored at a hub": {own: "leaf", shares: true, storing: "hub",
			want: "[$MQTT.sess.leaf.> " + plain + " $MQTT.sess.hub.>]"},
		"joins another":    {existing: "$MQTT.sess.hub.>", own: "leaf", want: "[$MQTT.sess.hub.> $MQTT.sess.leaf.>]"},
		"joins, no domain": {existing: "$MQTT.sess.hub.x.y.>", want: "[$MQTT.sess.hub.x.y.> " + plain + "]"},
		"is covered":       {existing: "$MQTT.sess.>", own: "leaf", want: "[$MQTT.sess.>]"},
	}, func(s *site, d domains) {
		s.domain = d.storing
		s.config.Domain = func(string) (string, string) { return d.api, d.own }
		s.config.SharesAPI = func(string) bool { return d.shares }
		s.crash()
		if d.existing != "" {
			s.createStream(sessions, d.existing, `,"max_msgs_per_subject":1`)
		}
		reader := s.visitor().subscribe("t", 1)
		s.equal("subjects", s.configOf(sessions).Subjects, d.want)
		isExtended := d.existing != "" && d.want != "["+d.existing+"]"
		s.equal("warns", len(s.log.take()) > 0, isExtended)
		s.publish(message("t", "1", 2))
		s.equal("the message ID names the domain",
			strings.Contains(s.last(messages, "$MQTT.msgs.t"), "q2-1-"+state.Hash("$MQTT.sess."+d.own+".")),
			d.own != "")
		reader.receive("t=1 q1")
	})
}

func TestAcknowledgementsOfAnotherDomainAreIgnored(t *testing.T) {
	inEachCase(t, map[string]string{"plain": "hub", "escaped": "a<b"}, func(s *site, domain string) {
		s.domain = domain
		s.crash()
		c := s.open(5, persistent("c")).subscribe("t", 1)
		foreign := `{"stream":"$MQTT_sess","domain":"other\u003c","seq":99}`
		s.put("$MQTT.JSA.other.SP."+state.Hash("c")+".1", foreign)
		s.put("$MQTT.JSA.other.SP."+state.Hash("c")+".1", `{"stream":"$MQTT_sess","seq":99}`)
		other := s.respond("$MQTT.msgs.t", foreign)
		defer other.Close()
		s.delayCommits("$MQTT.msgs.")
		c.send(message("t", "1", 1))
		c.expect()
		s.repair()
		c.receive("t=1 q1")
	})
}
