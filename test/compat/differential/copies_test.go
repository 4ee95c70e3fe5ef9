package differential

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// A direct get names the stream that has answered it.
func TestMirrorSharesTheDirectGetsOfAnOriginOnItsServer(t *testing.T) {
	t.Parallel()
	r := newRun(t, "OPEN")
	r.create(object{"name": "A", "subjects": []string{"a.*"}, "allow_direct": true})
	r.change("OPEN", publishing("a.1", "value"))
	r.create(object{"name": "M", "mirror": object{"name": "A"}, "mirror_direct": true})
	for _, get := range []request{
		api("direct get", "DIRECT.GET.A", object{"seq": 1}), api("direct get", "DIRECT.GET.A.a.1", nil),
	} {
		for _, stream := range []string{"M", "A"} {
			r.await(stream+" answers", get, func(response any) bool {
				return field(response, "headers", "Nats-Stream") == stream
			})
		}
	}
}

// Removals do not reach a source. It gets the empty record that clears the message, like any other.
func TestSourceOfRetainedMQTTMessagesGetsTheClearingRecord(t *testing.T) {
	t.Parallel()
	const settings = config + `mqtt { listen: "127.0.0.1:-1", no_auth_user: OPEN }`
	r := runOn(t, server.Start(t, server.Options{Config: settings}), "OPEN")
	device := mqtt.Open(t, mqtt.Addr(r.targets[0].server), 4, mqtt.Connect{})
	r.send("OPEN", api("stream create", "STREAM.CREATE.D", object{
		"name": "D", "sources": []object{{"name": "$MQTT_rmsgs"}}, "max_msgs_per_subject": 1,
	}))
	get := api("message get", "STREAM.MSG.GET.D", object{"next_by_subj": "$MQTT.rmsgs.r"})
	for i, payload := range []string{"retained", ""} {
		device.Publish(mqtt.Packet{Topic: "r", Payload: payload, QoS: 1, Retain: true})
		r.await(fmt.Sprintf("%q is the only record", payload), get, func(response any) bool {
			m := field(response, "body", "message")
			return number(m, "seq") == uint64(i+1) && (field(m, "data") == missing) == (payload == "")
		})
	}
}

// The account imports the API and the deliveries, but not the subjects on which flow control is answered.
func TestCopyReportsThatItsFlowControlResponsesAreLost(t *testing.T) {
	t.Parallel()
	const settings = `jetstream { store_dir: data }
accounts {
  A {
    jetstream: enabled, users: [{user: A, password: secret}]
    exports: [{service: "$JS.API.>", response_type: stream}, {stream: "to.b"}]
  }
  B {
    jetstream: enabled, users: [{user: B, password: secret}]
    imports: [{service: {account: A, subject: "$JS.API.>"}, to: "A.API.>"}, {stream: {account: A, subject: "to.b"}}]
  }
}`
	runs := both(startBoth(t, settings), func(s *server.Server) *run {
		r := runOn(t, s, "B")
		r.send("A", api("stream create", "STREAM.CREATE.S", object{"name": "S"}), publishing("S", "message"),
			api("consumer create", "CONSUMER.CREATE.S.c", object{
				"stream_name": "S",
				"config":      object{"durable_name": "c", "deliver_subject": "to.b", "ack_policy": "flow_control"},
			}))
		r.send("B", api("stream create", "STREAM.CREATE.M", object{"name": "M", "mirror": object{
			"name": "S", "external": object{"api": "A.API"}, "consumer": object{"name": "c", "deliver_subject": "to.b"},
		}}))
		return r
	})
	requireSame(t, "stalled mirror", both(runs, func(r *run) any {
		info := r.await("the mirror has an error", api("stream info", "STREAM.INFO.M", nil), func(response any) bool {
			return field(linkInfo(response), "error") != missing
		})
		return field(linkInfo(info[0]), "error")
	}))
}

// runOn returns a run that has one server, and so compares nothing.
func runOn(t *testing.T, s *server.Server, account string) *run {
	r := &run{t: t, account: account, targets: []*target{{name: "server", server: s}}}
	t.Cleanup(r.disconnect)
	r.connectTo(r.targets[0])
	return r
}
