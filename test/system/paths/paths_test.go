//go:build integration

package paths

import (
	"maps"
	"os"
	"testing"

	"github.com/trellismq/trellis/test/kit/testrun"
)

func TestMain(m *testing.M) { os.Exit(testrun.Main(m)) }

var (
	noStream   = exemptions{onIngest: "no stream of the user is on this path"}
	notStored  = all(outbound, noStream)
	mqttCopy   = all(noStream, crossing("an imported message reaches MQTT with QoS 0, and is not stored"))
	mqttStored = all(outbound, mqttCopy)
	noLists    = exemptions{permission: "gateways have no permissions"}
)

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
		return path{
			send: v5(qos).publish, receive: on(leafs, qos).subscribe, out: true, entry: n.home, exempt: notStored,
		}
	}
	onLeaf := on(n.leafs, 1)
	onLeaf.retain = true

	return map[string]path{
		"NATS in":                in(publish),
		"WebSocket in":           in(natsPublisher(overWebSocket(webSocket))),
		"MQTT 3 QoS 0 in":        in(v3(0).publish),
		"MQTT 3 QoS 1 in":        in(v3(1).publish),
		"MQTT 3 QoS 2 in":        in(v3(2).publish),
		"MQTT 5 QoS 0 in":        in(v5(0).publish),
		"MQTT 5 QoS 1 in":        in(v5(1).publish),
		"MQTT 5 QoS 2 in":        in(v5(2).publish),
		"MQTT over WebSocket in": in(browser.publish),
		"MQTT 3 will in":         in(v3(0).leaveWill),
		"MQTT 5 will in":         in(v5(1).leaveWill),
		"MQTT stored in":         {send: v5(1).publish, receive: v3(1).resume, exempt: mqttCopy},
		"MQTT retained in":       {send: retaining.publish, receive: v5(1).subscribeLater, exempt: mqttCopy},
		"Sparkplug copy in":      {send: node.publish, receive: node.subscribeLater, exempt: mqttCopy},
		"leaf node in":           inFrom(n.leafs, n.home, nil),
		"leaf deny list in":      inFrom(n.denyingLeafs, n.home, nil),
		"MQTT leaf QoS 0 in":     mqttIn(n.leafs, 0),
		"MQTT leaf QoS 1 in":     mqttIn(n.leafs, 1),
		"MQTT leaf QoS 2 in":     mqttIn(n.leafs, 2),
		"MQTT leaf retained in":  {send: onLeaf.publish, receive: v5(1).subscribeLater, exempt: mqttCopy},
		"MQTT domain QoS 1 in":   mqttIn(n.domainLeafs, 1),
		"MQTT domain QoS 2 in":   mqttIn(n.domainLeafs, 2),
		"route in":               inFrom(n.neighbour, n.member, nil),
		"gateway in":             inFrom(n.abroad, n.member, noLists),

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
		"direct get out":          out(publish, fromStream(n.home, get(true)), outbound),
		"message get out":         out(publish, fromStream(n.home, get(false)), outbound),
		"pull consumer out":       out(publish, stream, outbound),
		"push consumer out":       out(publish, fromStream(n.home, push), outbound),
		"leaf node out":           outTo(n.home, n.leafs, notStored),
		"leaf deny list out":      outTo(n.home, n.denyingLeafs, notStored),
		"MQTT leaf QoS 0 out":     mqttOut(n.leafs, 0),
		"MQTT leaf QoS 1 out":     mqttOut(n.leafs, 1),
		"MQTT leaf QoS 2 out":     mqttOut(n.leafs, 2),
		"MQTT leaf retained out":  out(retaining.publish, onLeaf.subscribeLater, mqttStored),
		"MQTT domain QoS 1 out":   mqttOut(n.domainLeafs, 1),
		"MQTT domain QoS 2 out":   mqttOut(n.domainLeafs, 2),
		"route out":               outTo(n.member, n.neighbour, notStored),
		"gateway out":             outTo(n.member, n.abroad, all(notStored, noLists)),
	}
}

func TestEveryRuleHoldsOnEveryPath(t *testing.T) {
	t.Parallel()
	n := startNetwork(t)
	rows := n.paths()
	maps.Copy(rows, n.servicePaths())
	maps.Copy(rows, storePaths(n.home))
	checkTable(t, rows)
}
