//go:build integration

package guests

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/gotool"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/server"
)

const patience = 15 * time.Second

func TestMain(m *testing.M) { os.Exit(server.MainOfShortRuns(m)) }

// start runs the broker as the configurations tell: in the top folder of the repository.
func start(t *testing.T, configuration string) *server.Server {
	t.Helper()
	return server.Start(t, server.Options{Dir: "../..", Args: []string{"-c", "examples/guests/" + configuration, "-sd", t.TempDir()}})
}

func connect(t *testing.T, s *server.Server, options ...nats.Option) *nats.Conn {
	t.Helper()
	return natsgo.Connect(t, s.URL(""), append(options, nats.Timeout(patience))...)
}

// expect subscribes to everything and returns what waits for the next message.
func expect(t *testing.T, nc *nats.Conn) func(subject, payload string) {
	t.Helper()
	all, err := nc.SubscribeSync(">")
	if err != nil {
		t.Fatal(err)
	}
	return func(subject, payload string) {
		t.Helper()
		if m, err := all.NextMsg(patience); err != nil || m.Subject != subject || string(m.Data) != payload {
			t.Errorf("got %+v, %v, want %s on %s", m, err, payload, subject)
		}
	}
}

func publish(t *testing.T, nc *nats.Conn, subject, payload string) {
	t.Helper()
	if err := nc.Publish(subject, []byte(payload)); err != nil {
		t.Fatal(err)
	}
}

func TestRedact(t *testing.T) {
	nc := connect(t, start(t, "redact/redact.conf"))
	next := expect(t, nc)
	publish(t, nc, "orders.new", `{"item": "tea", "pay": [{"card" : "4111 \"1\"", "cvc":123, "n": 1}], "note": "card: 1"}`)
	publish(t, nc, "orders.new", `{"item": "tea"}`)
	publish(t, nc, "orders.new", `{"c\u0061rd": {"n": [1, "}"]}, "x": 1}`)
	publish(t, nc, "orders.new", `"card": `)
	next("orders.new", `{"item": "tea", "pay": [{"card" : "redacted", "cvc":"redacted", "n": 1}], "note": "card: 1"}`)
	next("orders.new", `{"item": "tea"}`)
	next("orders.new", `{"c\u0061rd": "redacted", "x": 1}`)
	next("orders.new", `"card": "redacted"`)
}

func TestRoute(t *testing.T) {
	nc := connect(t, start(t, "route/route.conf"))
	next := expect(t, nc)
	publish(t, nc, "orders.new", `{"country": "CH"}`)
	publish(t, nc, "orders.new", `{"country": "CH", "priority": "high"}`)
	publish(t, nc, "orders.new", `{"country": "FR"}`)
	publish(t, nc, "orders.new", `no JSON`)
	next("orders.abroad", `{"country": "CH"}`)
	next("orders.urgent", `{"country": "CH", "priority": "high"}`)
	next("orders.new", `{"country": "FR"}`)
	next("orders.new", `no JSON`)
}

func TestSchema(t *testing.T) {
	told := make(chan error, 10)
	nc := connect(t, start(t, "schema/schema.conf"), nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { told <- err }))
	next := expect(t, nc)
	for payload, reason := range map[string]string{
		`{"item": "tea"}`:                            "price is missing",
		`{"item": 1, "price": 2}`:                    "item is no string",
		`{"item": "a", "item": "b"}`:                 "price is missing",
		`{"item": "a", "price": 1, "price": "free"}`: "price is no number",
		`tea`: "no JSON object",
		``:    "no JSON object",
	} {
		publish(t, nc, "orders.new", payload)
		select {
		case err := <-told:
			if !strings.Contains(err.Error(), reason) {
				t.Errorf("%s: told %v, want %q in it", payload, err, reason)
			}
		case <-time.After(patience):
			t.Fatalf("%s: the publisher is told nothing", payload)
		}
	}
	publish(t, nc, "orders.new", `{"price": 2.5, "item": "tea", "more": []}`)
	next("orders.new", `{"price": 2.5, "item": "tea", "more": []}`)
}

// The module for tokens is built here: in Go it is too large to be part of the repository. Compiling it can take
// longer than the usual limit on a start.
func TestToken(t *testing.T) {
	runtimes.LargeGuest(t)
	dir := t.TempDir()
	module, configuration := filepath.Join(dir, "token.wasm"), filepath.Join(dir, "token.conf")
	token := gotool.Program{Package: "./examples/guests/token"}
	if err := token.Guest().Build(module); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile("token/token.conf")
	if err != nil {
		t.Fatal(err)
	}
	text = bytes.Replace(text, []byte("examples/guests/token/token.wasm"), []byte(module), 1)
	if err := os.WriteFile(configuration, text, 0o600); err != nil {
		t.Fatal(err)
	}
	url := server.Start(t, server.Options{Args: []string{"-c", configuration}, Timeout: 10 * time.Minute}).URL("")
	nc, err := nats.Connect(url, nats.Token(signed(`{"sub": "alice"}`)), nats.Timeout(patience))
	if err != nil {
		t.Fatal(err)
	}
	nc.Close()
	for name, token := range map[string]string{"changed": signed(`{"sub": "alice"}`) + "A", "of another kind": "s3cret", "empty": ""} {
		if nc, err := nats.Connect(url, nats.Token(token), nats.Timeout(patience)); !errors.Is(err, nats.ErrAuthorization) {
			t.Errorf("%s: %v, %v", name, nc, err)
		}
	}
}

// signed is a token for the key in token.conf, which belongs to a seed of zeros.
func signed(claims string) string {
	text := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"EdDSA"}`)) + "." + base64.RawURLEncoding.EncodeToString([]byte(claims))
	return text + "." + base64.RawURLEncoding.EncodeToString(ed25519.Sign(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), []byte(text)))
}

func TestTenant(t *testing.T) {
	nc := connect(t, start(t, "tenant/tenant.conf"))
	next := expect(t, nc)
	publish(t, nc, "orders.new", "1")
	publish(t, nc, "others", "2")
	next("ACME.orders.new", "1")
	next("others", "2")
}

func TestShelf(t *testing.T) {
	nc := connect(t, start(t, "shelf/shelf.conf"))
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, MaxMsgs: 10})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 25 {
		if _, err := js.Publish(t.Context(), "orders.new", []byte(strconv.Itoa(i))); err != nil {
			t.Fatal(err)
		}
	}
	if info, err := stream.Info(t.Context()); err != nil || info.State.Msgs != 10 || info.State.LastSeq != 25 {
		t.Errorf("%+v, %v", info, err)
	}
	if m, err := stream.GetMsg(t.Context(), 20); err != nil || string(m.Data) != "19" {
		t.Errorf("%+v, %v", m, err)
	}
}

func TestRedactLeavesOtherMembersAlone(t *testing.T) {
	t.Parallel()
	nc := connect(t, start(t, "redact/redact.conf"))
	next := expect(t, nc)
	const rest = `{"id":1790000000123456789,"n":1e400,"stra\u00dfe":"a\/b","\ud83d\ude00":1,"t":"` + "\xb0C" + `",`
	publish(t, nc, "orders.new", rest+`"card":1}`)
	next("orders.new", rest+`"card":"redacted"}`)
}

func TestSettingsReachEveryKitUnchanged(t *testing.T) {
	t.Parallel()
	for _, kit := range []string{"c", "rust", "assemblyscript"} {
		module, err := filepath.Abs(filepath.Join("tenant", kit, "tenant.wasm"))
		if err != nil {
			t.Fatal(err)
		}
		configure := func(settings string) string {
			const format = `transforms: [{ name: t, wasm: %q, on: publish, subjects: a, emit: "*.a", config { %s } }]`
			return fmt.Sprintf(format, module, settings)
		}
		s := server.Start(t, server.Options{Config: configure("tenant: x")})
		nc := connect(t, s)
		next := expect(t, nc)
		for settings, want := range map[string]string{
			`tenant: "at&t<€"`: "AT&T<€.a", `tenant: 'a"b\u0041'`: `A"B\U0041.a`, `Tenant: upper`: "UPPER.a",
		} {
			s.Reload(configure(settings))
			publish(t, nc, "a", kit)
			next(want, kit)
		}
		if line := s.Reload(configure(`tenant: "\xb0"`)); !strings.Contains(line.Raw, "not valid UTF-8") {
			t.Errorf("%s: %s", kit, line.Raw)
		}
	}
}
