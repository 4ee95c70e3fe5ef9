package delivery_test

import (
	"testing"

	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/sdk/transform"
)

func TestRulesOfASubjectApplyToItsMQTTCopies(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s")
		s.setStages(stageOn(transform.OnPublish, "A", "in", byBody), stageOn(transform.OnDeliver, "A", "out", byBody))
		named, wildcard := s.connect("A").subscribe("$MQTT.msgs.> 1"), s.connect("A").subscribe("> 1")
		publisher := s.connect("A").restrict(denying("secret"))
		publisher.send("$MQTT.msgs.secret x", "$MQTT.msgs.in x", "$MQTT.msgs.in reject", "$MQTT.msgs.in split",
			"$MQTT.msgs.out x", "$MQTT.msgs.other x")
		publisher.expectOutcomes("denied $MQTT.msgs.secret", "rejected $MQTT.msgs.in: no")
		named.expect("1 $MQTT.msgs.in masked", "1 $MQTT.msgs.in first", "1 $MQTT.msgs.in second",
			"1 $MQTT.msgs.out masked", "1 $MQTT.msgs.other x")
		wildcard.expect()
	})
}

func TestCopyOfADeniedMessageCrossesNoLeafNodeConnection(t *testing.T) {
	inEachCase(t, map[string]bool{"down": true, "up": false}, func(t *testing.T, n *network, down bool) {
		to, from := n.server("hub"), n.server("spoke")
		leafNode(from, to, new(denying("secret")))
		if down {
			from, to = to, from
		}
		receiver := to.addService("A").subscribe("inbox 1").subscribe(mqttcopy.Held + "> 2")
		n.settle()
		for _, original := range []string{"secret", "open"} {
			from.addService("A").publish(
				message{subject: "inbox", stored: mqttcopy.Messages + original, reply: ack(1, 0), body: "x"},
				message{subject: mqttcopy.Held + "c", header: headerBlock(mqttcopy.SubjectField + ": " + original),
					body: "y"})
		}
		n.settle()
		receiver.expect("1 "+mqttcopy.Messages+mqttcopy.Withheld+" "+ack(1, 0),
			"1 $MQTT.msgs.open "+ack(1, 0)+" x", "2 $MQTT.qos2.in.c y")
	})
}

func TestOneDomainServesEachSharedSubscription(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		const consumer = mqttcopy.ShareConsumer + "g"
		hub, spoke := n.server("hub"), n.server("spoke")
		gate := &leafNode(spoke, hub, nil).gate
		gate.localDomain = "hub"
		gate.remoteDomain = "spoke"
		for _, domain := range []string{"east", "west"} {
			hub.addService("A").subscribe(mqttcopy.Shares + "a " + mqttcopy.Offer(consumer, domain) + " 1")
		}
		for own, want := range map[string]string{"west": "west", "other": "east"} {
			m := message{header: string(hub.AssignShares("A", []byte("a"), nil, own))}
			expectEqual(t, "share", m.field(mqttcopy.ShareField)+" "+m.field(mqttcopy.DomainField),
				consumer+"."+want+" "+own)
		}
		stream := hub.addStream("A", "$MQTT.msgs.>")
		n.settle()
		spoke.addService("A").publish(message{subject: "$MQTT.msgs.a", header: headerBlock("Nats-Msg-Id: q2-1")})
		n.settle()
		m := stream.only()
		expectEqual(t, "share", m.field(mqttcopy.ShareField)+" "+m.field(mqttcopy.DomainField), consumer+".east hub")
		expectText(t, m.field("Nats-Msg-Id"), "q2-1-")
	})
}
