package differential

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/system/mqtt"
)

const (
	withMQTT  = "server_name: one\n" + mqttForShop
	inHub     = "jetstream { store_dir: store, domain: hub }\n"
	sharesAPI = "default_js_domain { SHOP: \"\" }\n"

	namedConsumer = `"consumer":{"name":"link","deliver_subject":"linked"}`
	namedSource   = `"sources":[{"name":"UP",` + namedConsumer + `}]`
	flowControl   = `,"deliver_subject":"linked","ack_policy":"flow_control"`
)

// backCases has the cases of TestBackNamesOrSurvivesEachDifference, by the names that backRows uses.
var backCases = map[string]backCase{
	"MQTT in the same domain": {common: withMQTT + inHub, keep: leaveDevice, works: resumeDevice},
	"MQTT in a domain that nats-server lacks": {
		common: withMQTT, trellis: inHub, keep: leaveDevice,
		named:  []string{`"$MQTT_sess"`, `Set domain: "hub"`},
		remedy: func(j *wayBack) { j.startReference(withMQTT + inHub) },
		works:  resumeDevice,
	},
	"MQTT without the domain of nats-server": {
		common: withMQTT, reference: inHub, keep: leaveDevice,
		named:  []string{`"$MQTT_sess"`, "Remove domain"},
		remedy: func(j *wayBack) { j.startReference(withMQTT) },
		works:  resumeDevice,
	},
	"MQTT sessions that stay in their domain": {
		common: withMQTT, trellis: inHub, keep: leaveDevice,
		named: []string{"--exclude '$MQTT_sess' --exclude '$MQTT_msgs' --exclude '$MQTT_out'"},
		remedy: func(j *wayBack) {
			j.flags = strings.Fields("--exclude $MQTT_sess --exclude $MQTT_msgs --exclude $MQTT_out")
		},
		works: func(j *wayBack) { mqtt.Open(j.T, mqtt.Addr(j.new), 4, movedSession).Subscribe("plant/a", 1) },
	},
	"MQTT with an empty default_js_domain": {
		common: withMQTT + inHub + sharesAPI, keep: leaveDevice,
		named: []string{"default_js_domain", "--ignore '$MQTT_sess'"},
		remedy: func(j *wayBack) {
			j.startReference(withMQTT + inHub)
			j.ignore("$MQTT_sess")
		},
		works: resumeDevice,
	},
	"MQTT client IDs": {
		common: withMQTT,
		keep: func(j *wayBack) {
			for _, id := range []string{"lamp.kitchen", "Kitchen Lamp", "a*", "b>"} {
				j.subscribeDevice(id, "other")
			}
			leaveDevice(j)
		},
		named:  []string{`"lamp.kitchen"`, `"Kitchen Lamp"`, `"a*"`, `"b>"`, "--ignore '$MQTT_sess'"},
		remedy: func(j *wayBack) { j.ignore("$MQTT_sess") },
		works:  resumeDevice,
	},
	"MQTT topics with a space": {
		common: withMQTT,
		keep: func(j *wayBack) {
			j.subscribeDevice("lamp", "Hall way/+")
			j.subscribeDevice("panel", "+/x")
			sensor := mqtt.Open(j.T, mqtt.Addr(j.old), 4, mqtt.Connect{ID: "sensor", Resume: true})
			sensor.Publish(mqtt.Packet{Topic: "Living room/x", Payload: "queued", QoS: 1})
			sensor.Publish(mqtt.Packet{Topic: "Bed room/y", Payload: "retained", QoS: 1, Retain: true})
			sensor.Send(mqtt.Packet{Topic: "Back yard/z", Payload: "held", QoS: 2, ID: 7})
			sensor.Expect(mqtt.PUBREC)
			sensor.Disconnect()
			leaveDevice(j)
		},
		named:  []string{`"Hall way/+"`, `"Living room/x"`, `"Bed room/y"`, `"Back yard/z"`},
		remedy: func(j *wayBack) { j.ignore("$MQTT_sess", "$MQTT_msgs", "$MQTT_rmsgs", "$MQTT_qos2in") },
		works:  resumeDevice,
	},
	"MQTT names that only look unusual": {
		common: withMQTT,
		keep: func(j *wayBack) {
			j.subscribeDevice(`a/b\c:ü`, "v1.%20/+")
			leaveDevice(j)
		},
		works: func(j *wayBack) {
			device := j.resume(`a/b\c:ü`)
			mqtt.Open(j.T, mqtt.Addr(j.new), 4, mqtt.Connect{}).Publish(mqtt.Packet{Topic: "v1.%20/a", QoS: 1})
			device.Receive("v1.%20/a", "")
		},
	},
	"MQTT shared subscription": {
		common: withMQTT,
		keep: func(j *wayBack) {
			j.subscribeDevice("worker", "$share/g/jobs")
			leaveDevice(j)
		},
		named:  []string{"shared subscriptions", "--ignore '$MQTT_sess'"},
		remedy: func(j *wayBack) { j.ignore("$MQTT_sess") },
		works:  resumeDevice,
	},
	"MQTT retained message that was cleared": {
		common: withMQTT,
		keep: func(j *wayBack) {
			sensor := mqtt.Open(j.T, mqtt.Addr(j.old), 4, mqtt.Connect{})
			for _, p := range [][2]string{{"a", "old"}, {"a", ""}, {"b", "kept"}} {
				sensor.Publish(mqtt.Packet{Topic: p[0], Payload: p[1], QoS: 1, Retain: true})
			}
			sensor.Disconnect()
			j.awaitNoDevices()
		},
		works: func(j *wayBack) {
			newcomer := mqtt.Open(j.T, mqtt.Addr(j.new), 4, mqtt.Connect{})
			newcomer.Subscribe("a", 0)
			newcomer.Subscribe("b", 0)
			newcomer.Receive("b", "kept")
		},
	},

	"1,001 consumers": {
		keep: func(j *wayBack) { j.addConsumers(1001) }, named: []string{"1001 consumers", "default_max_consumers"},
		remedy: func(j *wayBack) {
			j.startReference(defaultMaxConsumers(-1))
			j.ignore("default_max_consumers")
		},
		works: addOneConsumer,
	},
	"1,000 consumers in a cluster": {
		toCluster: true, keep: func(j *wayBack) { j.addConsumers(1000) }, named: []string{"default_max_consumers"},
	},
	"consumers above the limit that the system account reports": {
		reference: defaultMaxConsumers(2),
		keep: func(j *wayBack) {
			j.addConsumers(3)
			j.users = []string{"sys", "shop"}
		},
		named:  []string{"3 consumers", "default_max_consumers"},
		remedy: func(j *wayBack) { j.startReference(defaultMaxConsumers(4)) },
		works:  addOneConsumer,
	},
	"consumers within the stream's own limit": {
		reference: defaultMaxConsumers(2),
		keep: func(j *wayBack) {
			j.addConsumers(3)
			j.update("A", "max_consumers", 4)
			j.users = []string{"sys", "shop"}
		},
		works: addOneConsumer,
	},
	"consumers above a lowered max_consumers": {
		keep: func(j *wayBack) {
			j.addConsumers(3)
			j.update("A", "max_consumers", 1)
		},
		works: func(j *wayBack) { j.returned.requireNext("A", "c2", 1) },
	},
	"limits of the account": {
		reference: shopLimits("max_consumers: 2, max_ack_pending: 10, max_bytes_required: true"),
		keep:      func(j *wayBack) { j.addConsumers(3) },
		named:     []string{"max_consumers", "max_ack_pending", "max_bytes"},
		remedy:    func(j *wayBack) { j.startReference(shopLimits("max_consumers: 4, max_ack_pending: 1000")) },
		works:     addOneConsumer,
	},
	"limits of the server": {
		reference: `jetstream { store_dir: store
			limits { max_ack_pending: 10, max_request_batch: 5, duplicate_window: "1s" } }`,
		keep: func(j *wayBack) {
			j.addConsumers(1)
			j.shop.consumer("A", "greedy", `,"max_batch":6`)
			j.users = []string{"sys", "shop"}
		},
		named:  []string{"max_ack_pending", "max_request_batch", "duplicate_window"},
		remedy: func(j *wayBack) { j.startReference("") },
		works:  addOneConsumer,
	},
	"consumer without acknowledgements under consumer_limits": {
		keep: func(j *wayBack) {
			j.addConsumers(1)
			j.shop.consumer("A", "pushed", `,"ack_policy":"none","deliver_subject":"pushed"`)
			j.update("A", "consumer_limits", object{"max_ack_pending": 1000})
		},
		named:  []string{`consumer "pushed"`, "consumer_limits"},
		remedy: func(j *wayBack) { j.update("A", "consumer_limits", object{}) },
		works:  addOneConsumer,
	},
	"consumer that is older than consumer_limits": {
		keep: func(j *wayBack) {
			j.addConsumers(1)
			j.update("A", "consumer_limits", object{"inactive_threshold": time.Hour})
		},
		named:  []string{`consumer "c0" has no inactive_threshold`},
		remedy: func(j *wayBack) { j.update("A", "consumer_limits", object{}) },
		works:  addOneConsumer,
	},
	"upstream with consumer_limits": {
		keep: func(j *wayBack) {
			j.shop.stream("UP", `,"consumer_limits":{"max_ack_pending":10}`)
			j.follow(`"sources":[{"name":"UP"}]`)
		},
		named:  []string{`"UP"`, "consumer_limits"},
		remedy: func(j *wayBack) { j.update("UP", "consumer_limits", object{}) },
		works:  followOn,
	},
	"consumer that delivers into its own stream": {
		keep: func(j *wayBack) {
			j.addConsumers(1)
			j.shop.consumer("A", "pushed", `,"deliver_subject":"pushed","filter_subject":"a.none"`)
			j.update("A", "subjects", []string{"a.>", "pushed"})
		},
		works: addOneConsumer,
	},

	"source with a named consumer":                 namedLink(namedSource, "", false),
	"mirror with a named consumer":                 namedLink(`"mirror":{"name":"UP",`+namedConsumer+`}`, "", false),
	"source with a named consumer in a cluster":    namedLink(namedSource, "", true),
	"source with a named consumer of a work queue": namedLink(namedSource, queue, true),
	"source with a named consumer that has a filter": {
		keep: func(j *wayBack) {
			j.shop.stream("UP", "")
			j.shop.consumer("UP", "link", flowControl+`,"filter_subject":"up.a"`)
			j.shop.stream("COPY", ","+namedSource)
			j.shop.publish("up", 6)
			j.shop.awaitLast("COPY", 2)
			j.awaitLinkAcks()
		},
		works: func(j *wayBack) { j.requireCopied(3) },
	},
	"source of a recreated upstream": {
		keep: func(j *wayBack) {
			j.shop.stream("UP", "")
			j.follow(`"sources":[{"name":"UP"}]`)
			j.recreateUpstream()
			j.shop.awaitLast("COPY", 4)
		},
		works: func(j *wayBack) { j.requireCopied(5) },
	},
	"source whose filter was widened": {
		keep: func(j *wayBack) {
			j.shop.stream("UP", "")
			j.shop.stream("COPY", `,"sources":[{"name":"UP","filter_subject":"up.a"}]`)
			j.shop.publish("up", 4) // the last one is on up.a, and so is copied ahead of two earlier ones
			j.shop.awaitLast("COPY", 2)
			j.update("COPY", "sources", []object{{"name": "UP", "filter_subject": "up.*"}})
			j.shop.awaitLast("COPY", 4)
		},
		named: []string{`"UP"`, "publish one more message"},
		remedy: func(j *wayBack) {
			j.shop.send("up.a", "more")
			j.shop.awaitLast("COPY", 5)
		},
		works: func(j *wayBack) { j.requireCopied(6) },
	},
	"mirror of a recreated upstream": {
		keep: func(j *wayBack) {
			j.shop.stream("UP", "")
			j.follow(`"mirror":{"name":"UP"}`)
			j.recreateUpstream()
			j.shop.await("STREAM.INFO.COPY", "", func(info any) bool {
				return strings.Contains(encode(field(info, "mirror", "error")), "opt_start_seq")
			})
		},
		named: []string{`"COPY": it has stopped`, "opt_start_seq 1"},
	},
	"named consumer without acknowledgements": {
		keep: func(j *wayBack) {
			j.shop.stream("UP", "")
			j.shop.consumer("UP", "link", `,"deliver_subject":"linked","ack_policy":"none"`)
			j.follow(namedSource)
		},
		named: []string{`consumer "link"`, "flow_control"},
		remedy: func(j *wayBack) {
			j.shop.api("CONSUMER.DELETE.UP.link", "")
			j.shop.consumer("UP", "link", flowControl+`,"deliver_policy":"by_start_sequence","opt_start_seq":4`)
		},
		works: followOn,
	},
	"source that was added later": {
		keep: func(j *wayBack) {
			j.shop.stream("UP", "")
			j.shop.publish("up", 3)
			j.shop.stream("COPY", "")
			j.shop.publish("copy", 2)
			j.shop.api("STREAM.PURGE.COPY", "")
			j.update("COPY", "sources", []object{{"name": "UP"}})
			j.shop.awaitLast("COPY", 5)
		},
		works: func(j *wayBack) { j.requireCopied(6) },
	},
	"source that starts in the year 9999": {
		keep: func(j *wayBack) {
			j.shop.stream("UP", "")
			j.shop.publish("up", 3)
			j.shop.stream("COPY", `,"sources":[{"name":"UP","opt_start_time":"9999-01-01T00:00:00Z"}]`)
		},
		named: []string{"opt_start_time", "2262"},
	},
	"schedule in the year 9999": {
		keep: func(j *wayBack) {
			j.shop.stream("A", `,"allow_msg_schedules":true`)
			j.shop.send("a.plan", "", "Nats-Schedule", "@at 9999-01-01T00:00:00Z", "Nats-Schedule-Target", "a.due")
		},
		named:  []string{"message 1", "2262"},
		remedy: func(j *wayBack) { j.shop.api("STREAM.MSG.DELETE.A", `{"seq":1}`) },
		works:  func(j *wayBack) { j.returned.requireState("A", 0, 1) },
	},
	"consumers with extreme times": {
		keep: func(j *wayBack) {
			j.addConsumers(0)
			j.shop.consumer("A", "early", `,"deliver_policy":"by_start_time","opt_start_time":"0001-01-01T00:00:00Z"`)
			j.shop.consumer("A", "paused", `,"pause_until":"9999-01-01T00:00:00Z"`)
		},
		works: func(j *wayBack) {
			j.returned.requireNext("A", "early", 1)
			j.returned.await("CONSUMER.INFO.A.paused", "", func(info any) bool { return field(info, "paused") == true })
		},
	},
	"start beyond the end":              startBeyondTheEnd(false),
	"start beyond the end in a cluster": startBeyondTheEnd(true),
	"consumer with one replica in memory": {
		toCluster: true,
		keep: func(j *wayBack) {
			j.addConsumers(0)
			j.shop.consumer("A", "light", `,"num_replicas":1,"mem_storage":true`)
			j.shop.fetch("A", "light", ack)
		},
		works: func(j *wayBack) {
			j.returned.awaitInterest("a.a", apiPrefix+"CONSUMER.MSG.NEXT.A.light")
			j.returned.send("a.a", "")
			j.returned.requireNext("A", "light", 2)
		},
	},
	"consumer with more replicas than its stream": {
		fromCluster: true,
		keep:        func(j *wayBack) { j.scale("", 3, 1) }, works: addOneConsumer,
	},
	"consumer with fewer replicas than its interest stream": {
		fromCluster: true, toCluster: true,
		keep: func(j *wayBack) { j.scale(`,"retention":"interest"`, 1, 3) },
		works: func(j *wayBack) {
			j.returned.awaitInterest(apiPrefix + "CONSUMER.MSG.NEXT.A.c0")
			j.returned.requireNext("A", "c0", 1)
		},
	},
	"removed messages below pending ones": {
		keep: func(j *wayBack) {
			j.shop.stream("A", "")
			j.shop.publish("a", 5)
			j.shop.consumer("A", "all", fmt.Sprintf(`,"ack_policy":"all","ack_wait":%d`, decades))
			j.shop.consumer("A", "each", "")
			j.shop.fetch("A", "all", leave, leave, leave)
			j.shop.fetch("A", "each", leave, ack, leave)
			j.shop.api("STREAM.MSG.DELETE.A", `{"seq":3}`)
		},
		works: func(j *wayBack) {
			for name, pending := range map[string]uint64{"all": 2, "each": 1} {
				j.returned.await("CONSUMER.INFO.A."+name, "", func(info any) bool {
					return number(info, "num_ack_pending") == pending
				})
				j.returned.requireNext("A", name, 4)
			}
		},
	},
	"unfinished selection of last messages": {
		keep: func(j *wayBack) {
			j.shop.stream("A", "")
			j.shop.publish("a", 3)
			j.shop.send("a.b", "")
			j.shop.consumer("A", "latest", `,"deliver_policy":"last_per_subject","filter_subject":"a.>"`)
		},
		named:  []string{`consumer "latest" has not finished`},
		remedy: func(j *wayBack) { j.shop.fetch("A", "latest", ack, ack) },
		works:  func(j *wayBack) { j.returned.requireNext("A", "latest", 4) },
	},
	"consumer with a filter expression": {
		keep: func(j *wayBack) {
			j.addConsumers(0)
			j.shop.consumer("A", "picky", `,"metadata":{"trellis.filter":"subject == \"a.b\""}`)
		},
		named:  []string{"trellis.filter"},
		remedy: func(j *wayBack) { j.ignore("picky") },
		works:  func(j *wayBack) { j.returned.requireNext("A", "picky", 1) },
	},
	"stream that never had a message": {
		keep: func(j *wayBack) {
			j.shop.stream("A", "")
			j.shop.api("STREAM.PURGE.A", "")
		},
		works: func(j *wayBack) {
			j.returned.send("a.a", "")
			j.returned.api("STREAM.MSG.GET.A", `{"last_by_subj":"a.a"}`)
		},
	},
	"IDs in the duplicate window": {
		keep: func(j *wayBack) {
			j.shop.stream("A", fmt.Sprintf(`,"duplicate_window":%d`, decades))
			j.shop.send("a.a", "", "Nats-Msg-Id", "removed")
			j.shop.send("a.a", "", "Nats-Msg-Id", "kept")
			j.shop.api("STREAM.MSG.DELETE.A", `{"seq":1}`)
		},
		works: func(j *wayBack) {
			j.returned.send("a.a", "", "Nats-Msg-Id", "kept")
			j.returned.requireState("A", 1, 2)
		},
	},
	"republished messages": {
		keep: func(j *wayBack) {
			j.shop.stream("COPY", "")
			j.shop.stream("UP", `,"allow_msg_ttl":true,"republish":{"src":"up.>","dest":"copy.>"}`)
			j.shop.send("up.a", "", "Nats-TTL", decades.String(), "Nats-Expected-Stream", "UP")
			j.shop.awaitLast("COPY", 1)
		},
		works: func(j *wayBack) { j.requireCopied(2) },
	},
	"schedule that a plain message has ended": {
		keep: func(j *wayBack) {
			j.shop.stream("A", `,"allow_msg_schedules":true`)
			j.shop.send("a.plan", "", "Nats-Schedule", "@at 2080-01-01T00:00:00Z", "Nats-Schedule-Target", "a.due")
			j.shop.send("a.plan", "")
			j.shop.await("STREAM.INFO.A", "", func(info any) bool { return number(info, "state", "messages") == 1 })
		},
		works: func(j *wayBack) { j.returned.requireState("A", 1, 2) },
	},
	"rollup at a limit": {
		keep: func(j *wayBack) {
			j.shop.stream("A", `,"max_msgs":3,"allow_rollup_hdrs":true`)
			j.shop.publish("a", 3)
			j.shop.send("a.c", "", "Nats-Rollup", "sub")
		},
		works: func(j *wayBack) { j.returned.requireState("A", 3, 4) },
	},

	"sealed counters": sealed(`,"allow_msg_counter":true`, []string{"Nats-Incr", "+1"}, "allow_msg_counter"),
	"sealed schedules": sealed(`,"allow_msg_schedules":true`,
		[]string{"Nats-Schedule", "@at 2080-01-01T00:00:00Z", "Nats-Schedule-Target", "a.due"}, "allow_msg_schedules"),
	"sealed message with a TTL": sealed(`,"allow_msg_ttl":true`, []string{"Nats-TTL", "1h"}, "Nats-TTL", "--ignore A"),
	"sealed stream above its limits": {
		keep: func(j *wayBack) {
			for _, name := range []string{"max_msgs", "max_bytes", "max_msgs_per_subject"} {
				j.shop.stream(name, "")
				j.shop.publish(name, 4)
				j.update(name, "sealed", true)
				j.update(name, name, 1)
			}
		},
		named: []string{"raise its max_msgs\n", "raise its max_bytes", "raise its max_msgs_per_subject"},
		remedy: func(j *wayBack) {
			j.update("max_msgs", "max_msgs", 4)
			j.update("max_bytes", "max_bytes", -1)
			j.update("max_msgs_per_subject", "max_msgs_per_subject", 2)
		},
		works: func(j *wayBack) { j.returned.requireState("max_msgs", 4, 4) },
	},
	"sealed interest stream with acknowledged messages": sealedAndAcknowledged(`,"retention":"interest"`),
	"sealed work queue with acknowledged messages":      sealedAndAcknowledged(queue),
}

const queue = `,"retention":"workqueue"`

func defaultMaxConsumers(n int) string {
	return fmt.Sprintf("jetstream { store_dir: store, limits { default_max_consumers: %d } }\n", n)
}

func shopLimits(limits string) string {
	return strings.Replace(backAccounts, "SHOP { jetstream: enabled", "SHOP { jetstream { "+limits+" }", 1)
}

func (j *wayBack) ignore(names ...string) {
	for _, name := range names {
		j.flags = append(j.flags, "--ignore", name)
	}
}

// update changes one setting of a stream on Trellis.
func (j *wayBack) update(stream, setting string, value any) {
	j.Helper()
	config := convert[object](field(j.shop.api("STREAM.INFO."+stream, ""), "config"))
	config[setting] = value
	j.shop.api("STREAM.UPDATE."+stream, "%s", encode(config))
}

// addConsumers makes the stream A with one message, and the consumers c0, c1 and so on.
func (j *wayBack) addConsumers(n int) {
	j.shop.stream("A", "")
	j.shop.publish("a", 1)
	for i := range n {
		j.shop.consumer("A", fmt.Sprint("c", i), "")
	}
}

// scale makes the stream A with one message and the consumer c0, and then changes the replicas of only the stream.
func (j *wayBack) scale(settings string, from, to int) {
	config := `{"name":"A","subjects":["a.>"],"num_replicas":%d` + settings + `}`
	j.shop.await("STREAM.CREATE.A", fmt.Sprintf(config, from), func(any) bool { return true })
	j.shop.awaitInterest("a.a")
	j.shop.consumer("A", "c0", fmt.Sprintf(`,"num_replicas":%d`, from))
	j.shop.publish("a", 1)
	j.shop.api("STREAM.UPDATE.A", config, to)
	j.shop.await("STREAM.INFO.A", "", func(info any) bool {
		return len(list(info, "cluster", "replicas")) == to-1 && hasCurrent(to-1)(info)
	})
}

func addOneConsumer(j *wayBack) {
	j.returned.consumer("A", "further", "")
	j.returned.requireNext("A", "further", 1)
	j.returned.requireNext("A", "c0", 1)
}

// follow makes the stream COPY, and lets it copy three messages of UP.
func (j *wayBack) follow(link string) {
	j.shop.stream("COPY", ","+link)
	j.shop.publish("up", 3)
	j.shop.awaitLast("COPY", 3)
}

func followOn(j *wayBack) { j.requireCopied(4) }

// requireCopied publishes into UP on nats-server. That message must get a sequence in COPY.
func (j *wayBack) requireCopied(seq int) {
	j.returned.awaitInterest("up.a")
	j.returned.send("up.a", "once")
	j.returned.await("STREAM.MSG.GET.COPY", fmt.Sprintf(`{"seq":%d}`, seq), func(response any) bool {
		return field(response, "message", "data") == "b25jZQ=="
	})
}

func namedLink(link, upstream string, toCluster bool) backCase {
	return backCase{
		toCluster: toCluster,
		keep: func(j *wayBack) {
			j.shop.stream("UP", upstream)
			j.shop.consumer("UP", "link", flowControl)
			j.follow(link)
			if !toCluster { // in a cluster, the acknowledgements arrive during the run
				j.awaitLinkAcks()
			}
		},
		works: followOn,
	}
}

func (j *wayBack) awaitLinkAcks() {
	j.shop.await("CONSUMER.INFO.UP.link", "", func(info any) bool { return number(info, "num_ack_pending") == 0 })
}

// recreateUpstream replaces UP with a stream that has one message.
func (j *wayBack) recreateUpstream() {
	j.shop.api("STREAM.DELETE.UP", "")
	j.shop.stream("UP", "")
	j.shop.send("up.a", "anew")
}

func startBeyondTheEnd(toCluster bool) backCase {
	const start = `,"deliver_policy":"by_start_sequence","opt_start_seq":`
	return backCase{
		toCluster: toCluster,
		keep: func(j *wayBack) {
			j.addConsumers(0)
			j.shop.consumer("A", "later", start+"4")
			j.shop.stream("EMPTY", "")
			j.shop.consumer("EMPTY", "later", start+"4")
			for _, name := range []string{"A", "EMPTY"} {
				j.shop.consumer(name, "never", start+"9223372036854775808")
			}
		},
		works: func(j *wayBack) {
			for _, name := range []string{"A", "EMPTY"} {
				j.returned.awaitInterest(strings.ToLower(name)+".a", apiPrefix+"CONSUMER.MSG.NEXT."+name+".later")
				for range 4 {
					j.returned.send(strings.ToLower(name)+".a", "")
				}
				j.returned.requireNext(name, "later", 4)
			}
		},
	}
}

// sealed returns a case in which a sealed stream has one message with some header fields.
func sealed(settings string, header []string, named ...string) backCase {
	return backCase{
		keep: func(j *wayBack) {
			j.shop.stream("A", settings)
			j.shop.send("a.a", "", header...)
			j.update("A", "sealed", true)
		},
		named: append(named, "sealed"),
	}
}

func sealedAndAcknowledged(settings string) backCase {
	return backCase{
		keep: func(j *wayBack) {
			j.shop.stream("A", settings)
			j.shop.consumer("A", "reader", "")
			j.shop.publish("a", 3)
			j.update("A", "sealed", true)
			j.shop.fetch("A", "reader", leave, ack)
		},
		named: []string{"sealed", "1 messages that no consumer needs"},
	}
}

// subscribeDevice leaves a persistent session on Trellis.
func (j *wayBack) subscribeDevice(id, filter string) {
	device := mqtt.Open(j.T, mqtt.Addr(j.old), 4, mqtt.Connect{ID: id, Resume: true})
	device.Subscribe(filter, 1)
	device.Disconnect()
	j.awaitNoDevices()
}

// awaitNoDevices waits until Trellis has stored the end of each MQTT session.
func (m move) awaitNoDevices() {
	system, shop := tenantOf(m.T, m.old, "sys"), tenantOf(m.T, m.old, "shop")
	eventually(m.T, func() error {
		connections := encode(system.try("$SYS.REQ.SERVER.PING.CONNZ", ""))
		if strings.Contains(connections, `"mqtt"`) {
			return fmt.Errorf("an MQTT client is connected: %s", connections)
		}
		return checkNoOpenSession(shop)
	})
}

// checkNoOpenSession fails while a record belongs to a connection.
func checkNoOpenSession(a tenant) error {
	for seq := uint64(1); ; seq++ {
		response := a.try(apiPrefix+"STREAM.MSG.GET.$MQTT_sess", fmt.Sprintf(`{"seq":%d,"next_by_subj":">"}`, seq))
		if field(response, "message") == missing {
			return nil
		}
		encoded, _ := field(response, "message").(object)["data"].(string) // a record may be empty
		record := string(convert[[]byte](encoded))
		if strings.Contains(record, `"release":`) || strings.Contains(record, `"clean":true`) {
			return fmt.Errorf("a session has not ended: %s", record)
		}
		seq = number(response, "message", "seq")
	}
}

// leaveDevice leaves a session for which a message waits.
func leaveDevice(j *wayBack) {
	j.subscribeDevice("device", "plant/#")
	j.shop.send("$MQTT.msgs.plant.a", "queued", "Nmqtt-Pub", "1")
}

func resumeDevice(j *wayBack) { j.resume("device").Receive("plant/a", "queued") }

func (j *wayBack) resume(id string) *mqtt.Client {
	j.Helper()
	device := mqtt.Dial(j.T, mqtt.Addr(j.new), 4)
	if ack := device.Connect(mqtt.Connect{ID: id, Resume: true}); ack.Code != 0 || !ack.Present {
		j.Fatalf("the session is not resumed: %v", ack)
	}
	return device
}

func TestBackNamesTheRemedyForALimitOfConsumersThatItCouldNotSee(t *testing.T) {
	t.Parallel()
	j := backCase{reference: defaultMaxConsumers(2)}.start(t)
	j.addConsumers(3)
	j.migrate("back", 1, "raise default_max_consumers")
}
