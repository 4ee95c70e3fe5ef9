package paths

import (
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/testrun"
)

func TestMain(m *testing.M) { os.Exit(testrun.Main(m)) }

// path is a row of the table: a way into a server and a way out of it, of which one is under test.
type path struct {
	send    sender
	receive receiver
	// out is set if the way out is under test. The permissions of the receiver then count, not those of the sender.
	out bool
	// stream, if set, replaces a receiver that stores nothing in the check of ingest.
	stream receiver
	// entry is the sender's server, if the receiver is on another.
	entry place
	// exempt has the rules that do not apply, with the reasons. All others are checked.
	exempt exemptions
}

type exemptions map[rule]string

func all(parts ...exemptions) exemptions {
	merged := make(exemptions)
	for _, part := range parts {
		maps.Copy(merged, part)
	}
	return merged
}

// crossing exempts from both hooks between accounts.
func crossing(reason string) exemptions { return exemptions{onExport: reason, onImport: reason} }

var (
	outbound   = exemptions{size: "the limit applies where a message enters"}
	noStream   = exemptions{onIngest: "no stream of the user is on this path"}
	notStored  = all(outbound, noStream)
	mqttCopy   = all(noStream, crossing("an imported message reaches MQTT with QoS 0, and is not stored"))
	mqttStored = all(outbound, mqttCopy)
	fromAPI    = all(outbound, exemptions{permission: "as in nats-server, the subjects of the JetStream API decide"})
	toLeaf     = all(notStored, exemptions{onDeliver: "it runs on the subscriber's server, which is the leaf node"})
	noLists    = exemptions{permission: "gateways have no permissions"}
	channel    = crossing("a channel is not a subject, and cannot be imported")
	anyChannel = exemptions{permission: "one subject subscribes to all channels, so it is allowed or denied as a whole"}
)

// bridgedRows are the paths whose channels are bridged to streams.
var bridgedRows = []string{"Streaming bridge in", "Streaming bridge to NATS", "Streaming bridge out"}

func (n *network) paths() map[string]path {
	publish, subscribe := natsPublisher(n.home.dial), natsSubscriber(n.home.url)
	stream := fromStream(n.home, pull)
	in := func(send sender) path { return path{send: send, receive: subscribe, stream: stream} }
	out := func(send sender, receive receiver, exempt exemptions) path {
		return path{send: send, receive: receive, out: true, exempt: exempt}
	}
	// inFrom and outTo lead from one server to another.
	inFrom := func(from, to place, exempt exemptions) path {
		return path{
			send: natsPublisher(from.dial), receive: natsSubscriber(to.url), stream: fromStream(to, pull), entry: from,
			exempt: exempt,
		}
	}
	outTo := func(from, to place, exempt exemptions) path {
		return path{
			send: natsPublisher(from.dial), receive: natsSubscriber(to.url), out: true, entry: from, exempt: exempt,
		}
	}

	webSocket := "ws://" + n.webSocketAddr
	v3 := func(qos byte) device { return device{dial: overTCP(n.mqttAddr), level: 4, qos: qos} }
	v5 := func(qos byte) device { return device{dial: overTCP(n.mqttAddr), level: 5, qos: qos} }
	browser := device{dial: overWebSocket(webSocket + "/mqtt"), level: 5, qos: 1}
	retaining, node := v5(1), v5(1)
	retaining.retain, node.sparkplug = true, true

	// mqttIn and mqttOut lead between MQTT clients of home and of leaf nodes.
	on := func(p place, qos byte) device { return device{dial: p.dialMQTT, level: 5, qos: qos} }
	mqttIn := func(leafs place, qos byte) path {
		return path{send: on(leafs, qos).publish, receive: v5(qos).subscribe, stream: stream, entry: leafs}
	}
	mqttOut := func(leafs place, qos byte) path {
		return path{send: v5(qos).publish, receive: on(leafs, qos).subscribe, out: true, entry: n.home, exempt: toLeaf}
	}
	onLeaf := on(n.leafs, 1)
	onLeaf.retain = true

	stanPublish, stanSubscribe := streamingPublisher(n.home), streamingSubscriber(n.home)
	bridgePublish := func(c cell, user, name, payload string) {
		if user == limited { // the streaming user is the limited one here
			user = owner
		}
		stanPublish(c, user, name, payload)
	}

	return map[string]path{
		"NATS in":                  in(publish),
		"WebSocket in":             in(natsPublisher(overWebSocket(webSocket))),
		"MQTT 3 QoS 0 in":          in(v3(0).publish),
		"MQTT 3 QoS 1 in":          in(v3(1).publish),
		"MQTT 3 QoS 2 in":          in(v3(2).publish),
		"MQTT 5 QoS 0 in":          in(v5(0).publish),
		"MQTT 5 QoS 1 in":          in(v5(1).publish),
		"MQTT 5 QoS 2 in":          in(v5(2).publish),
		"MQTT over WebSocket in":   in(browser.publish),
		"MQTT 3 will in":           in(v3(0).leaveWill),
		"MQTT 5 will in":           in(v5(1).leaveWill),
		"MQTT stored in":           {send: v5(1).publish, receive: v3(1).resume, exempt: mqttCopy},
		"MQTT retained in":         {send: retaining.publish, receive: v5(1).subscribeLater, exempt: mqttCopy},
		"Sparkplug copy in":        {send: node.publish, receive: node.subscribeLater, exempt: mqttCopy},
		"Streaming channel in":     {send: stanPublish, receive: stanSubscribe, exempt: channel},
		"Streaming bridge in":      {send: bridgePublish, receive: stanSubscribe, exempt: channel},
		"Streaming bridge to NATS": {send: bridgePublish, receive: subscribe, stream: stanSubscribe},
		"leaf node in":             inFrom(n.leafs, n.home, nil),
		"leaf deny list in":        inFrom(n.denyingLeafs, n.home, nil),
		"MQTT leaf QoS 0 in":       mqttIn(n.leafs, 0),
		"MQTT leaf QoS 1 in":       mqttIn(n.leafs, 1),
		"MQTT leaf QoS 2 in":       mqttIn(n.leafs, 2),
		"MQTT leaf retained in":    {send: onLeaf.publish, receive: v5(1).subscribeLater, exempt: mqttCopy},
		"MQTT domain QoS 1 in":     mqttIn(n.domainLeafs, 1),
		"MQTT domain QoS 2 in":     mqttIn(n.domainLeafs, 2),
		"route in":                 inFrom(n.neighbour, n.member, nil),
		"gateway in":               inFrom(n.abroad, n.member, noLists),

		"NATS out":                out(publish, subscribe, notStored),
		"WebSocket out":           out(publish, natsSubscriber(func(string) string { return webSocket }), notStored),
		"MQTT 3 QoS 0 out":        out(publish, v3(0).subscribe, notStored),
		"MQTT 3 QoS 1 out":        out(v3(1).publish, v3(1).subscribe, notStored),
		"MQTT 3 QoS 2 out":        out(v3(2).publish, v3(2).subscribe, notStored),
		"MQTT 5 QoS 0 out":        out(publish, v5(0).subscribe, notStored),
		"MQTT 5 QoS 1 out":        out(v5(1).publish, v5(1).subscribe, notStored),
		"MQTT 5 QoS 2 out":        out(v5(2).publish, v5(2).subscribe, notStored),
		"MQTT over WebSocket out": out(browser.publish, browser.subscribe, notStored),
		"MQTT shared QoS 0 out":   out(publish, v5(0).share, notStored),
		"MQTT shared QoS 1 out":   out(v5(1).publish, v5(1).share, notStored),
		"MQTT resumed QoS 1 out":  out(v3(1).publish, v3(1).resume, mqttStored),
		"MQTT resumed QoS 2 out":  out(v3(2).publish, v3(2).resume, mqttStored),
		"MQTT retained out":       out(retaining.publish, v5(1).subscribeLater, mqttStored),
		"Sparkplug copy out":      out(node.publish, node.subscribeLater, mqttStored),
		"Streaming channel out":   out(stanPublish, stanSubscribe, all(outbound, channel, anyChannel)),
		"Streaming bridge out":    out(publish, stanSubscribe, all(outbound, channel, anyChannel)),
		"direct get out":          out(publish, fromStream(n.home, get(true)), fromAPI),
		"message get out":         out(publish, fromStream(n.home, get(false)), fromAPI),
		"pull consumer out":       out(publish, stream, fromAPI),
		"push consumer out":       out(publish, fromStream(n.home, push), fromAPI),
		"leaf node out":           outTo(n.home, n.leafs, toLeaf),
		"leaf deny list out":      outTo(n.home, n.denyingLeafs, toLeaf),
		"MQTT leaf QoS 0 out":     mqttOut(n.leafs, 0),
		"MQTT leaf QoS 1 out":     mqttOut(n.leafs, 1),
		"MQTT leaf QoS 2 out":     mqttOut(n.leafs, 2),
		"MQTT leaf retained out":  out(retaining.publish, onLeaf.subscribeLater, all(toLeaf, mqttStored)),
		"MQTT domain QoS 1 out":   mqttOut(n.domainLeafs, 1),
		"MQTT domain QoS 2 out":   mqttOut(n.domainLeafs, 2),
		"route out":               outTo(n.member, n.neighbour, notStored),
		"gateway out":             outTo(n.member, n.abroad, all(notStored, noLists)),
	}
}

func cellID(row string, r rule) string { return strings.ReplaceAll(row, " ", "_") + "-" + string(r) }

// bridges returns a bridge for each channel of the bridged rows.
func bridges() string {
	var entries []string
	for _, row := range bridgedRows {
		for _, r := range rules {
			for _, name := range r.names() {
				c := cell{id: cellID(row, r)}
				entries = append(entries, fmt.Sprintf("%q: %q", c.subject(name), c.id+"-"+name))
			}
		}
	}
	return strings.Join(entries, "\n")
}

func TestEveryRuleHoldsOnEveryPath(t *testing.T) {
	t.Parallel()
	for row, p := range startNetwork(t, bridges()).paths() {
		for _, r := range rules {
			if reason := p.exempt[r]; reason != "" {
				t.Logf("%s: %s does not apply: %s", row, r, reason)
				continue
			}
			t.Run(row+"/"+string(r), func(t *testing.T) {
				t.Parallel()
				cell{t, cellID(row, r)}.check(p, r)
			})
		}
	}
}
