//go:build integration

package mqtt

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const closedAccounts = `
no_auth_user: a
accounts {
  A {
    jetstream: on, client_events: [%s], users: [{user: a, password: pw}]
    mappings { "mapped.*": "$CLIENT.{{wildcard(1)}}" }
    exports: [{service: "$CLIENT.service"}]
    imports: [{stream: {account: B, subject: "*.stream"}}]
  }
  B {
    users: [{user: b, password: pw}]
    exports: [{stream: "*.stream"}]
    imports: [{service: {account: A, subject: "$CLIENT.service"}, to: service}]
  }
}
transforms: [
  {name: renames, driver: rule, on: publish, subjects: renamed, emit: ">"
   config {rules: [{subject: '"$CLIENT.transform"'}]}}
  {name: publishes, script: %q, on: publish, subjects: published, grants {publish: ["$CLIENT.>"]}}
  {name: ingests, driver: rule, on: ingest, subjects: in.ingest, emit: ">"
   config {rules: [{subject: '"$CLIENT.ingest"'}]}}
]
`

// The twin without the option shows that each way works where the subjects are open.
func TestOnlyTheServerPublishesClientEvents(t *testing.T) {
	vnet.Test(t, testOnlyTheServerPublishesClientEvents)
}

func testOnlyTheServerPublishesClientEvents(t *testing.T) {
	httpAddr := freeport.Addr(t)
	script := filepath.Join(t.TempDir(), "publishes.js")
	must(t, os.WriteFile(script,
		[]byte(`export default (msg, ctx) => { ctx.publish("$CLIENT.publication", "x", {qos: 1}) }`), 0o600))
	hub := startHub(t, fmt.Sprintf("modules { httpapi { listen: %q } }\n"+closedAccounts, httpAddr, "", script))
	leaf := hub.addLeaf("LEAF", "a:pw@", "")
	a, b, onLeaf := hub.Connect(), hub.Connect(nats.UserInfo("b", "pw")), leaf.Connect()
	js, err := a.JetStream()
	must(t, err)
	for _, c := range []*nats.StreamConfig{
		{Name: "R", Subjects: []string{"r"}, RePublish: &nats.RePublish{Source: "r", Destination: "$CLIENT.republish"}},
		{Name: "PUSH", Subjects: []string{"push"}},
	} {
		_, err = js.AddStream(c)
		must(t, err)
	}
	request := func(m *nats.Msg) string {
		response, err := a.RequestMsg(m, testcluster.Patience)
		must(t, err)
		return string(response.Data)
	}
	request(&nats.Msg{Subject: "$JS.API.STREAM.CREATE.IN", Data: []byte(
		`{"name": "IN", "subjects": ["in.*", "$CLIENT.ingest", "$CLIENT.schedule"], "allow_msg_schedules": true}`)})
	live := subscribe(t, a, "$CLIENT.*")
	subscribe(t, a, "$CLIENT.consumer") // a wildcard does not start a consumer
	_, err = js.AddConsumer("PUSH", &nats.ConsumerConfig{Durable: "c", DeliverSubject: "$CLIENT.consumer"})
	must(t, err)
	device := hub.open(5)
	device.Subscribe("$CLIENT/copy", 1)

	// send tries each way with a payload. It returns the answers of the stream IN.
	send := func(text string) string {
		body := []byte(text)
		awaitInterest(t, hub.site, leaf)
		for _, name := range []string{"$CLIENT.client", "mapped.mapping", "renamed", "published", "r", "push"} {
			must(t, a.Publish(name, body))
		}
		must(t, a.PublishRequest("$JS.API.INFO", "$CLIENT.reply", nil))
		must(t, a.PublishMsg(&nats.Msg{Subject: "$MQTT.msgs.$CLIENT.copy", Header: nats.Header{"Nmqtt-Pub": {"1"}},
			Data: body}))
		must(t, b.Publish("$CLIENT.stream", body))
		must(t, b.Publish("service", body))
		must(t, b.Flush())
		must(t, onLeaf.Publish("$CLIENT.leaf", body))
		must(t, onLeaf.Flush())
		will := at(0, "$CLIENT/will", text)
		dying := Open(t, hub.addr, 5, Connect{Will: &will})
		dying.Publish(at(1, "$CLIENT/mqtt", text))
		dying.Conn.Close()
		response, err := vnet.HTTPClient().Post("http://"+httpAddr+"/v1/publish/$CLIENT.http", "text/plain",
			strings.NewReader(text))
		must(t, err)
		_, _ = io.Copy(io.Discard, response.Body)
		must(t, response.Body.Close())
		schedule := nats.Header{
			"Nats-Schedule": {"@at 2000-01-01T00:00:00Z"}, "Nats-Schedule-Target": {"$CLIENT.schedule"},
		}
		return request(&nats.Msg{Subject: "in.ingest", Data: body}) +
			request(&nats.Msg{Subject: "in.schedule", Header: schedule, Data: body})
	}

	if answers := send("open"); strings.Contains(answers, "error") {
		t.Fatalf("without the option: %s", answers)
	}
	missing := map[string]bool{"$CLIENT.publication": true, "push": true} // a delivery has its stored subject
	for way := range strings.FieldsSeq("client mapping transform republish reply stream service leaf will mqtt http") {
		missing["$CLIENT."+way] = true
	}
	for len(missing) > 0 {
		m, err := live.NextMsg(testcluster.Patience)
		if err != nil {
			t.Fatalf("without the option, nothing came on %v", missing)
		}
		delete(missing, m.Subject)
	}
	device.Acknowledge(device.Receive("$CLIENT/copy", "open"))

	hub.Settings.Config = strings.Replace(hub.Settings.Config, "client_events: []", "client_events: [unsubscribe]", 1)
	hub.Reload()
	if answers := send("closed"); strings.Count(answers, `"error"`) != 2 {
		t.Errorf("the stream has answered %s", answers)
	}
	hub.Log.Await(`takes no message on "$CLIENT.leaf" from a leaf`)
	hub.Log.Await(`"$CLIENT.republish" in account "A": with client_events, only the server`)
	hub.Log.Await(`"$CLIENT.consumer" in account "A": with client_events, only the server`)
	hub.Log.Await("Messages of transforms were not sent: the subject, or the one that it is mapped to, is reserved")
	equal(t, "closed connections", hub.Log.Count("Leafnode connection closed"), 0)
	device.Unsubscribe("$CLIENT/copy") // which fails if a message precedes its answer
	equal(t, "the next message", nextMessage(t, live).Subject, "$CLIENT.UNSUBSCRIBE")
}

func TestStreamRenamesNoMessageToAnEvent(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		config, _ := mqttConfig(t, "", "")
		s := testcluster.Start(t, testcluster.Options{}).
			Add(testcluster.Settings{Standalone: true, Config: config + "client_events: connect"})
		js, err := s.Connect().JetStream()
		must(t, err)
		withoutPrefix := nats.SubjectTransformConfig{Source: "in.>", Destination: ">"}
		toEvent := nats.SubjectTransformConfig{Source: ">", Destination: "$CLIENT.>"}
		for _, c := range []*nats.StreamConfig{
			{Name: "IN", Subjects: []string{"in.>"}, SubjectTransform: &withoutPrefix},
			{Name: "EVENTS", Subjects: []string{"$CLIENT.>"}, SubjectTransform: &toEvent},
			{Name: "ALL", Sources: []*nats.StreamSource{
				{Name: "EVENTS"}, {Name: "IN", SubjectTransforms: []nats.SubjectTransformConfig{toEvent}},
			}},
		} {
			_, err = js.AddStream(c)
			must(t, err)
		}
		if _, err = js.Publish("in.$CLIENT.CONNECT", nil); !strings.Contains(fmt.Sprint(err), "client_events") {
			t.Errorf("a subject transform has given a message the subject of events: %v", err)
		}
		_, err = js.Publish("in.DISCONNECT", nil)
		must(t, err)
		s.Log.Await("Copying is paused because the stream rejects a message")
		s.Connect()
		poll.Until(t, func() error { // real events may be renamed and copied
			_, err := js.GetLastMsg("ALL", "$CLIENT.$CLIENT.CONNECT")
			return err
		})
		if m, err := js.GetLastMsg("ALL", "$CLIENT.DISCONNECT"); err == nil {
			t.Errorf("a source has stored %+v", m)
		}
	})
}

func TestClientEventsCrossALeafNodeConnection(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		hub := startHub(t, "")
		leaf := hub.addLeaf("LEAF", "", "")
		leaf.Settings.Config += "\nclient_events: connect"
		leaf.Reload()
		all := subscribe(t, hub.Connect(), "*.CONNECT")
		awaitEvent := func(subject, clientID string) {
			awaitInterest(t, hub.site, leaf)
			openWhenReady(t, func() string { return leaf.addr }, 4, Connect{ID: clientID})
			for e := new(clientEvent); e.ClientID != clientID; {
				m := nextMessage(t, all)
				must(t, json.Unmarshal(m.Data, e))
				if e.ClientID == clientID {
					equal(t, "subject and server", []string{m.Subject, e.Server}, []string{subject, leaf.Name})
				}
			}
		}
		awaitEvent("$CLIENT.CONNECT", "first")
		hub.Settings.Config += "\nclient_events: connect\nmappings { \"$CLIENT.>\": \"clients.>\" }"
		hub.Reload()
		awaitEvent("clients.CONNECT", "second")
	})
}

// stalled is a transform that keeps its messages waiting until the channel is closed, and then adds a header.
type stalled chan struct{}

func (stalled) Describe() transform.Description {
	return transform.Description{
		Name: "stalled", Options: option.NewTable(), Dependence: transform.OnMessage,
		Hooks: transform.OnPublish | transform.OnDeliver, Reads: transform.Header, Writes: transform.Header,
		Capabilities: transform.Waits,
	}
}

func (d stalled) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return d, nil
}

func (d stalled) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	select {
	case <-d:
	case <-ctx.Done():
		return ctx.Err()
	}
	for range batch.Messages {
		answer.Alter(transform.Header, &transform.Message{Header: []byte("NATS/1.0\r\nSeen: yes\r\n\r\n")})
	}
	return nil
}

func (stalled) Close(context.Context) error { return nil }

func TestStalledTransformDelaysEventsButNoLogin(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const token = "s3cr3t-t0ken"
		config, addr := mqttConfig(t, "", "")
		resume := make(stalled)
		s := testcluster.Start(t, testcluster.Options{}).Reserve()
		s.Drivers = new(testcluster.Drivers())
		s.Drivers.Transform = append(s.Drivers.Transform, resume)
		s.Settings = testcluster.Settings{Standalone: true, Config: config + `
			client_events: [connect, disconnect], authorization { token: ` + token + ` }
			transforms: [{name: slow, driver: stalled, on: publish, subjects: "$CLIENT.>", timeout: 1m}]`}
		s.Start()
		events := subscribe(t, s.Connect(nats.Token(token)), "$CLIENT.>")
		login := Connect{ID: "device", User: token, Password: token}
		openWhenReady(t, func() string { return addr }, 5, login)
		Open(t, addr, 5, login)
		flapping := Dial(t, addr, 5)
		equal(t, "code of a second takeover", flapping.Connect(login).Code, 0x9F)
		s.Connect(nats.Token(token))
		close(resume)

		var got []string
		poll.Until(t, func() error {
			m := nextMessage(t, events)
			var e clientEvent
			must(t, json.Unmarshal(m.Data, &e))
			if strings.Contains(string(m.Data), token) || e.User != "" || m.Header.Get("Seen") != "yes" {
				t.Fatalf("got %s with %v", m.Data, m.Header)
			}
			got = append(got, fmt.Sprint(e.Type, " ", e.ClientID, " ", e.Replaced))
			if len(got) < 5 {
				return fmt.Errorf("got only %q", got)
			}
			return nil
		})
		equal(t, "events", got, []string{
			"connect  false", "connect device false", "disconnect device true", "connect device false", "connect  false",
		})
	})
}
