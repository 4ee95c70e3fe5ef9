//go:build integration

package commands

import (
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

const auditScript = `export default (msg, ctx) => { ctx.publish("audit", msg.subject, { qos: 1 }) }`

func TestPluginTestChecksPublications(t *testing.T) {
	t.Parallel()
	script := file(t, "audit.js", auditScript)
	test := func(payload string) result {
		cases := file(t, "cases.json", `{"services": {"publish": ["audit"]}, "cases": [{"name": "case",
			"message": {"subject": "a"}, "published": [{"subject": "audit", "qos": 1, "payload": "`+payload+`"}]}]}`)
		return run(t, "plugin", "test", "--run", "./^case", "--plugin", script, "--cases", cases)
	}
	test("a").expect(t, succeeds)
	test("b").expect(t, fails, "it publishes")
	run(t, "plugin", "test", "--message", "a", script).expect(t, fails, "not in grants.publish")
}

func TestReplayShowsPublicationsAndSendsNone(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: "jetstream { store_dir: state }"})
	js, err := natsgo.Connect(t, s.URL("")).JetStream(nats.MaxWait(server.Patience))
	if err != nil {
		t.Fatal(err)
	}
	_, err = js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"a", "audit"}, Storage: nats.MemoryStorage})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.Publish("a", nil); err != nil {
		t.Fatal(err)
	}
	run(t, "plugin", "test", "--server", s.URL(""), "--replay", "S", "--grants", "publish=audit",
		file(t, "audit.js", auditScript)).expect(t, succeeds, "publishes audit a (QoS 1)", "about 1 of them")
	if ack, err := js.Publish("a", nil); err != nil || ack.Sequence != 2 {
		t.Errorf("the next message gets %+v, %v", ack, err)
	}
}
