//go:build integration

package commands

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestPluginTestSaysWhatItHasWithheld(t *testing.T) {
	t.Parallel()
	const (
		prefixed = `"becomes": [{"subject": "ACME.a"}]`
		remedy   = `add it to "reads"`
		uncached = `remove "dependence"`
	)
	test := func(module, settings, members string) result {
		cases := file(t, "cases.json", `{"settings": `+settings+`, "cases": [{"name": "case", `+members+`}]}`)
		return run(t, "plugin", "test", "--run", "./^case", "--plugin", module, "--cases", cases)
	}
	transform := func(members string) result { return test(tenant, `{"tenant": "acme"}`, members) }

	transform(`"message": {"subject": "a", "payload": "p"}, "dropped": true`).
		expect(t, fails, "withheld from the plugin: payload (it reads only subject)", remedy, uncached)
	transform(`"account": "A", "connection": "MQTT", "subscriber": "u", "publisher": {}, "dropped": true,
		"message": {"subject": "a", "reply": "r", "header": "h", "payload": "p"}`).
		expect(t, fails, ": reply, header, payload, account, connection, subscriber, publisher (")
	cached := transform(`"account": "A", "message": {"subject": "a"}, `+prefixed).expect(t, succeeds, ": account (")
	if strings.Contains(cached.stderr, uncached) {
		t.Errorf("a cached result may depend on the account:\n%s", cached.stderr)
	}

	door := filepath.Join("..", "..", "compat", "corpus", "version1", "auth-c.wasm")
	test(door, `{"phrase": "open sesame"}`, `"outcome": "not mine", "attempt": {"token": "t", "nkey": "n",
		"signature": "s", "jwt": "j", "tls": {}, "remote": "127.0.0.1:1"}`).
		expect(t, succeeds, ": token, nkey, signature, jwt, tls, remote (it reads only user, password)", remedy)

	message := func(text, module string) result {
		return run(t, "plugin", "test", "--message", text, "--config", `{"tenant":"acme"}`, module)
	}
	message("a p", tenant).expect(t, succeeds, "withheld from the plugin: payload", remedy, uncached)

	script := file(t, "a.js", "export default () => {}")
	for name, r := range map[string]result{
		"a case with only a subject": transform(`"message": {"subject": "a"}, ` + prefixed),
		"a message without payload":  message("a", tenant),
		"a script":                   test(script, "{}", `"subscriber": "u", "message": {"subject": "a"}`),
	} {
		if strings.Contains(r.expect(t, succeeds).stderr, "withheld") {
			t.Errorf("%s: %s", name, r.stderr)
		}
	}
}

func TestReplaySaysWhatItHasWithheld(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: "jetstream { store_dir: state }"})
	js, err := natsgo.Connect(t, s.URL("")).JetStream(nats.MaxWait(server.Patience))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.AddStream(&nats.StreamConfig{Name: "a", Storage: nats.MemoryStorage}); err != nil {
		t.Fatal(err)
	}
	if _, err := js.Publish("a", []byte("p"), nats.MsgId("1")); err != nil {
		t.Fatal(err)
	}
	run(t, "plugin", "test", "--server", s.URL(""), "--replay", "a", "--config", `{"tenant":"acme"}`, tenant).
		expect(t, succeeds, "withheld from the plugin: header, payload (")
}
