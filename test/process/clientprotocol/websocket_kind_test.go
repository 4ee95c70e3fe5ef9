//go:build integration

package clientprotocol

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// typeAsUser is an auth driver that accepts every client, and names the user after the connection type.
type typeAsUser struct {
	auth.NoAccounts
	auth.NoTick
}

func (typeAsUser) Describe() auth.Description {
	return auth.Description{
		Name: "type", Summary: "accepts all", Reads: []auth.AttemptField{auth.ReadsUser}, Options: option.NewTable(),
	}
}

func (d typeAsUser) Open(context.Context, *option.Settings, host.Host) (auth.Authenticator, error) {
	return d, nil
}

func (typeAsUser) Authenticate(_ context.Context, a *auth.Attempt) (auth.Verdict, error) {
	id := &auth.Identity{User: "user " + string(a.Type), Key: string(a.Type), Account: "A"}
	if a.User == "sys" {
		id.Account = "SYS"
	}
	return auth.Verdict{Outcome: auth.Accept, Identity: id}, nil
}

func (typeAsUser) Close(context.Context) error { return nil }

func TestPluginsAndEventsSeeTheConnectionType(t *testing.T) {
	t.Parallel()
	config := mqttConfig + `auth: [{driver: type, accounts: [A, SYS]}], authorization { timeout: 30 }
		system_account: SYS, accounts { A { jetstream: enabled }, SYS {} }
		transforms: [
			{ name: out, driver: mapping, on: deliver, kinds: [WEBSOCKET], subjects: "to", emit: "to.ws",
			  config: { mappings: { to: "to.ws" } } }`
	for _, kind := range []string{"WEBSOCKET", "MQTT_WS"} {
		config += strings.ReplaceAll(`
			{ name: KIND, driver: mapping, on: publish, kinds: [KIND], subjects: "from", emit: "by.KIND",
			  config: { mappings: { from: "by.KIND" } } }`, "KIND", kind)
	}
	s := testcluster.Start(t, testcluster.Options{}).Reserve()
	s.Settings, s.Drivers = webSocketSettings(noTLS, config+"]"), new(testcluster.Drivers())
	s.Drivers.Auth = append(s.Drivers.Auth, typeAsUser{})
	s.Start()
	system := natsClient(t, s.URL(), nats.UserInfo("sys", ""))
	events := must(system.SubscribeSync("$SYS.ACCOUNT.A.CONNECT"))(t)
	equal(t, system.Flush(), nil)
	expectEvent := func(want string) {
		t.Helper()
		var event struct{ Client map[string]any }
		equal(t, json.Unmarshal(must(events.NextMsg(patience))(t).Data, &event), nil)
		equal(t, fmt.Sprint(event.Client["client_type"], ", ", event.Client["user"]), want)
	}
	tcp := natsClient(t, s.URL())
	expectEvent("nats, user STANDARD")
	browser := ready(t, s)
	expectEvent("websocket, user WEBSOCKET")
	device := openMQTT(t, s)
	device.send(mqttConnect("\x04", "u"))
	device.expect(accepted)
	expectEvent("mqtt, user MQTT_WS")

	all := must(tcp.SubscribeSync(">"))(t)
	expectSubject := func(want string) {
		t.Helper()
		m := must(all.NextMsg(patience))(t)
		for strings.HasPrefix(m.Subject, "$") {
			m = must(all.NextMsg(patience))(t)
		}
		equal(t, m.Subject, want)
	}
	equal(t, tcp.Publish("from", nil), nil)
	expectSubject("from")
	browser.send("SUB to 1\r\nPUB from 0\r\n\r\n")
	expectSubject("by.WEBSOCKET")
	device.send(packet(0x30, field("from")))
	expectSubject("by.MQTT_WS")
	equal(t, tcp.Publish("to", nil), nil)
	expectSubject("to")
	browser.expect("MSG to.ws 1 0\r\n\r\n")
}
