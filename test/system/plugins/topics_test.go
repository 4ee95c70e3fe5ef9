//go:build integration

package plugins

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/system/mqtt"
)

const mqttListener = "mqtt { listen: \"127.0.0.1:-1\" }\n"

// scriptPlace saves a script, and returns its place.
func scriptPlace(t *testing.T, source string) string {
	file := filepath.Join(t.TempDir(), "policy.js")
	must(t, os.WriteFile(file, []byte(source), 0o600))
	return placeOf(t, "script", file)
}

// emptyDatabase returns the path of a SQLite file without tables.
func emptyDatabase(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "app.db")
	must(t, os.WriteFile(file, nil, 0o600))
	return file
}

func TestDevicesGetTheirOwnTopicsFromEverySourceOfPermissions(t *testing.T) {
	t.Parallel()
	const (
		user  = "AA:BB.CC"
		lists = `{"allow_topics": ["home/{{user()}}/#", "{{client_id()}}/+"], "deny_topics": "home/+/secret/#"}`
		both  = `{"publish": ` + lists + `, "subscribe": ` + lists + `}`
	)
	for name, source := range map[string]func(*testing.T) string{
		"user": func(*testing.T) string {
			return fmt.Sprintf(`authorization { users: [{user: %q, password: pw, permissions: %s}] }`, user, both)
		},
		"defaults, cached": func(*testing.T) string {
			return fmt.Sprintf(`authorization { users: [{user: %q, password: pw}], default_permissions: %s }
				auth: [{driver: userpass, cache: "1h"}]`, user, both)
		},
		"process": func(t *testing.T) string {
			return fmt.Sprintf(`authorization { users: [{user: %q, password: pw, permissions: %s}] }
				auth: [{process: %q, args: [plugin, serve, "auth/userpass"], serves: userpass, cache: "1h"}]`,
				user, both, server.Binary(t))
		},
		"http": func(t *testing.T) string {
			service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				_, _ = io.WriteString(w, `{"result": "allow", `+both[1:])
			}))
			t.Cleanup(service.Close)
			return fmt.Sprintf(`auth: [{driver: http, config {url: %q}}]`, service.URL)
		},
		"sql": func(t *testing.T) string {
			query := fmt.Sprintf(`SELECT :user AS user, '%s' AS publish, '%[1]s' AS subscribe WHERE :password = 'pw'`,
				lists)
			return fmt.Sprintf(`auth: [{driver: sql, config {database: sqlite, dsn: %q, query: %q}}]`,
				emptyDatabase(t), query)
		},
		"script": func(t *testing.T) string {
			return "auth: [{" + scriptPlace(t, "export default (a) => ({user: a.user, ..."+both+"})") + "}]"
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addr := mqtt.Addr(server.Start(t, server.Options{Config: jetStream(t) + mqttListener + source(t)}))
			ids := []string{"plain", "a:b", "a.b", "a b", "é", "{{user()}}"}
			for _, id := range ids {
				c := mqtt.Open(t, addr, 5, mqtt.Connect{ID: id, User: user, Password: "pw"})
				topics := map[string]bool{
					"home/" + user: true, "home/" + user + "/t": true, "home/" + user + "/secret": false,
					"home/other/t": false, id: false,
				}
				for _, other := range ids {
					topics[other+"/t"] = other == id
				}
				for topic, want := range topics {
					published := c.Publish(mqtt.Packet{Topic: topic, QoS: 1}) < 0x80
					subscribed := c.SubscribeAll(mqtt.Filter{Topic: topic})[0] < 0x80
					if published != want || subscribed != want {
						t.Errorf("client %q on %q: publish %v, subscribe %v", id, topic, published, subscribed)
					}
				}
				c.Disconnect()
			}
			for _, id := range []string{"+", "#", "*", ">", "a/b", "$JS", "_INBOX", "a\u00a0b"} {
				ack := mqtt.Dial(t, addr, 5).Connect(mqtt.Connect{ID: id, User: user, Password: "pw"})
				if ack.Code == 0 {
					t.Errorf("the client ID %q is accepted", id)
				}
			}
		})
	}
}

func TestReloadKeepsRetainedMessagesOnADevicesOwnTopics(t *testing.T) {
	t.Parallel()
	config := jetStream(t) + mqttListener + `authorization { users: [
		{user: ann, password: pw, permissions {publish {allow_topics: ["d/{{client_id()}}", "%s/{{user()}}"]}}}] }`
	s := server.Start(t, server.Options{Config: fmt.Sprintf(config, "old")})
	c := mqtt.Open(t, mqtt.Addr(s), 5, mqtt.Connect{ID: "7", User: "ann", Password: "pw"})
	c.Publish(mqtt.Packet{Topic: "d/7", Payload: "kept", QoS: 1, Retain: true})
	s.Reload(fmt.Sprintf(config, "new"))
	c.Subscribe("d/+", 0)
	c.Receive("d/7", "kept")
}

func TestFiltersInPlaceOfSubjectsGetAWarningWithTheRightForm(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: `
		transforms: [{name: who, driver: identity, on: publish, subjects: "cars/7/trip", except: "cars/+/trip"}]
		mappings { "old.+": "new" }
		authorization { users: [{user: ann, password: pw, permissions {
			publish {allow: ["admin/#", "own/{{user()}}/#"], allow_topics: ["a.b", "a/%u"]}}}] }`})
	s.WaitFor("is read as a subject. Move it to allow_topics or deny_topics")
	s.WaitFor("looks like a subject")
	s.WaitFor("placeholder of Mosquitto")
	for _, meant := range []string{`"cars.*.trip"`, `"cars.7.trip"`, `"old.*"`, `"admin.>" and "admin"`} {
		s.WaitFor("is read as a subject. Write " + meant)
	}
}

func TestTransformsGetThePublishersClientID(t *testing.T) {
	t.Parallel()
	script := scriptPlace(t, `export default (msg, ctx) => ({json: [ctx.publisher.client_id]})`)
	s := server.Start(t, server.Options{Config: jetStream(t) + mqttListener + `transforms: [
		{name: who, driver: identity, on: publish, subjects: t, config {value: client_id}}
		{name: body, on: publish, subjects: t, ` + script + `}]`})
	nc := connect(t, s.URL(""), "")
	sub, err := nc.SubscribeSync("t")
	must(t, err)
	must(t, nc.Flush())
	mqtt.Open(t, mqtt.Addr(s), 4, mqtt.Connect{ID: "car-7"}).Publish(mqtt.Packet{Topic: "t", Payload: "x"})
	if m := next(t, sub); m.Header.Get("Publisher") != "car-7" || string(m.Data) != `["car-7"]` {
		t.Errorf("got %v %s", m.Header, m.Data)
	}
}
