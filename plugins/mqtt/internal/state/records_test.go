package state_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// nats-server and earlier releases read these records, so they must not change.
func TestStoredMessagesKeepTheirFormats(t *testing.T) {
	onSite(t, func(s *site) {
		acks := regexp.MustCompile(`\$JS\.ACK\S+`)
		expectRecord := func(stream, subject, payload string, fields ...string) {
			s.t.Helper()
			s.equal(subject, acks.ReplaceAllString(s.last(stream, subject), "ACK"),
				"NATS/1.0\r\n"+strings.Join(fields, "\r\n")+"\r\n\r\n"+payload)
		}
		s.open(5, persistent("absent")).subscribe("t", 1).leave()
		reader, c := s.open(5, persistent("reader")).subscribe("t", 2), s.open(5, persistent("c"))
		m := retain(message("t", "1", 2))
		m.Dup = true
		m.Props = properties{MessageExpiry: new(uint32(9)), User: []mqtt.User{{Key: "colour", Value: "red"}}}
		expires, colour := fmt.Sprint("Nmqtt-Expires: ", time.Now().Unix()+9), "colour: red"
		c.send(m)
		expectRecord(held, "$MQTT.qos2.in.c.1", "1",
			"Nmqtt-Pub:2d", "Nmqtt-Subject:t", "Nmqtt-RSource:ann", expires, colour)

		c.send(ack(mqtt.PUBREL, 1))
		origin := "Nmqtt-Origin:" + state.Hash("c")
		receipt := "$MQTT.receipt." + state.Hash("$MQTT.sess.") + "." + state.Hash("A") + "." + state.Hash("c") + ".1.0"
		expectRecord(messages, "$MQTT.msgs.t", "1",
			"Nmqtt-Pub:25", "Nmqtt-Retain:1", expires, colour, "Nats-TTL:10s", origin, "Nats-Msg-Id:q2-1",
			"Nmqtt-Receipt:"+receipt)
		expectRecord(retained, "$MQTT.rmsgs.t", "1", "Nmqtt-RTopic:t", "Nmqtt-RFlags:5",
			"Nmqtt-ROrigin:"+state.Hash("first"), "Nmqtt-RSource:ann", expires, colour, "Nats-TTL:10s")

		outgoing := "$MQTT.out.pubrel." + state.Hash("reader")
		expectRecord(journal, outgoing, "1", "Nmqtt-Sent:1", "Nmqtt-Subject:t", "Nmqtt-Ack:ACK", "Nmqtt-RSource:ann",
			expires, colour, "Nmqtt-Origin: "+state.Hash("c"))
		reader.send(ack(mqtt.PUBREC, 1))
		expectRecord(journal, outgoing, "", "Nmqtt-PubRel:1")

		old := s.open(4, connect{ID: "a.b"})
		old.send(message("t", "2", 2))
		expectRecord(held, "$MQTT.qos2.in."+state.Hash("a.b")+".1", "2",
			"Nmqtt-Pub:24", "Nmqtt-Subject:t", "Nmqtt-RSource:ann")
		old.send(ack(mqtt.PUBREL, 1))
		expectRecord(messages, "$MQTT.msgs.t", "2", "Nmqtt-Pub:2", "Nats-Msg-Id:q2-2")
	})
}

func TestSessionRecordHasOnlyWhatItsStateNeeds(t *testing.T) {
	onSite(t, func(s *site) {
		expectRecord := func(members string) {
			s.t.Helper()
			_, record, _ := strings.Cut(s.last(sessions, recordSubject("c")), "\r\n\r\n")
			record = regexp.MustCompile(`"process":"\w+"`).ReplaceAllString(record, "P")
			record = regexp.MustCompile(`"open_will":\{"msgs".*"delay":\d+\}`).ReplaceAllString(record, "WILL")
			s.equal("record", record, `{"origin":"`+state.Hash("first")+`","id":"c"`+members+"}")
		}
		c := s.open(5, connect{ID: "c"})
		expectRecord(`,"clean":true,"owner":{P}`)
		c.leave()
		c = s.open(5, withWill(lasting("c", 60), 30))
		c.request(properties{}, filter{Topic: "t", NoLocal: true}, filter{Topic: "u", NoLocal: true})
		c.subscribe("t", 0).unsubscribe("u")
		expectRecord(`,"subs":{"t":0},"expiry":60,"owner":{P},WILL`)
		c.vanish()
		c = s.open(5, persistent("c"))
		expectRecord(`,"subs":{"t":0},"resumed":true,"owner":{P}`)
		c.leave()
		disconnected := time.Now().UTC().Format(time.RFC3339Nano)
		expectRecord(`,"subs":{"t":0},"resumed":true,"disc":"` + disconnected + `","none_held":true`)
	})
}
