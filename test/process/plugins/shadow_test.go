//go:build integration

package plugins

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// deploy deploys a transform, once the cluster can take that.
func deploy(t *testing.T, s *server.Server, user string, args ...string) {
	t.Helper()
	until(t, func() (string, bool) { return as(t, s, user, "deploy", args...) })
}

// shadow runs "plugin deploy --shadow" while action is repeated. The threshold decides whether it deploys.
func shadow(t *testing.T, s *server.Server, user string, action func(), args ...string) (output string, ok bool) {
	t.Helper()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		args = pluginArguments(s, user, "deploy", append([]string{"--shadow", "500ms"}, args...))
		output, ok = command(t, s.Path(""), args...)
	}()
	for {
		select {
		case <-ended:
			return output, ok
		case <-time.After(10 * time.Millisecond):
			action()
		}
	}
}

func TestDeployedTransformsAreShadowedAndObserved(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	config := fmt.Sprintf(`jetstream { store_dir: js }
		deployments { accounts: [APP, OTHER] }
		transforms: [{ name: mask, wasm: %q, on: deliver, subjects: orders.masked, config: { members: [card] } }]`,
		absolute(t, redactModule))
	servers := startObserved(t, config, config, config)
	var clients []*nats.Conn
	var echoes []*nats.Subscription
	for _, s := range servers {
		nc := natsgo.Connect(t, s.URL("app:app"))
		clients = append(clients, nc)
		echoes = append(echoes, natsgo.Subscribe(t, nc, "stamped."+nc.ConnectedServerName()))
	}
	publish := func(subject string, payloads ...string) func() {
		return func() {
			for _, nc := range clients {
				for _, payload := range payloads {
					natsgo.Publish(t, nc, subject, payload)
				}
				natsgo.Flush(t, nc)
			}
		}
	}
	// On a busy machine a shadow run may see no message, and then deploys. So each is undone and repeated until it has
	// seen what the test needs.
	deploy(t, servers[0], "app", "--on", "publish", "--subjects", "orders.>", "--config", `{"members":["card"]}`,
		"redact", absolute(t, redactModule))

	t.Run("an upgrade is compared with the installed version on every server", func(t *testing.T) {
		traffic := publish("orders.new", `{"card":"4111"}`, `{"card":"4111","cvc":"123"}`)
		var output string
		until(t, func() (string, bool) {
			deploy(t, servers[0], "app", "--config", `{"members":["card"]}`, "redact")
			var ok bool
			output, ok = shadow(t, servers[1], "app", traffic, "--config", `{"members":["card","cvc"]}`, "redact")
			return output, ok && strings.Contains(output, "Example") && !strings.Contains(output, " 0 equal")
		})
		expectAll(t, output, `[1-9]\d* equal, [1-9]\d* different, 0 rejected, 0 failed`,
			`Cost per message: new \d.*, old \d`, "Deployed APP/redact",
			`in   orders.new \{"card":"4111","cvc":"123"\}\n  old .*"cvc":"123"\}\n  new .*"cvc":"[^1]`)
	})
	t.Run("a failure deploys nothing and does not touch traffic", func(t *testing.T) {
		stamp := []string{"--on", "publish", "--subjects", "stamped.*", "--config", `{"version":1}`,
			"stamp", absolute(t, stampModule)}
		var output string
		until(t, func() (string, bool) {
			as(t, servers[0], "admin", "remove", "stamp")
			var ok bool
			output, ok = shadow(t, servers[2], "admin", func() {
				for i, nc := range clients {
					natsgo.Publish(t, nc, echoes[i].Subject, "deadly")
					natsgo.Flush(t, nc)
				}
			}, stamp...)
			return output, !ok && strings.Contains(output, "Shadow run")
		})
		expectAll(t, output, `0 equal, 0 different, 0 rejected, [1-9]\d* failed`, `in the shadow run: .*trapped`)
		for i, nc := range clients {
			natsgo.Publish(t, nc, echoes[i].Subject, "last")
			for m := (&nats.Msg{}); string(m.Data) != "last"; {
				var err error
				if m, err = echoes[i].NextMsg(natsgo.Patience); err != nil || m.Header != nil {
					t.Fatalf("message %+v, error %v", m, err)
				}
			}
		}
		if output, _ := as(t, servers[0], "admin", "status"); strings.Contains(output, "stamp") {
			t.Errorf("status prints\n%s", output)
		}
	})
	t.Run("a tenant sees its own transforms only", func(t *testing.T) {
		deploy(t, servers[0], "admin", "--on", "publish", "--subjects", "idle", "veto", absolute(t, vetoModule))
		output, _ := as(t, servers[0], "app", "status")
		for _, name := range []string{"n1", "n2", "n3"} {
			expectAll(t, output, `transform/APP/redact .* deployed:v\d+ +`+name+` .* `+digestOf(t, redactModule)[7:19])
		}
		if strings.Contains(output, "mask") || strings.Contains(output, "veto") || strings.Contains(output, "warning") {
			t.Errorf("status prints\n%s", output)
		}
		output, _ = as(t, servers[1], "app", "logs", "redact")
		expectAll(t, output, "n1 INFO", "n3 INFO")
		for _, verb := range []string{"status", "logs", "tap"} {
			for _, args := range [][]string{
				{"mask"}, {"veto"}, {"redact"}, {"APP/redact"}, {"transform/APP/redact"}, {"--owner", "APP", "redact"},
			} {
				if output, ok := as(t, servers[0], "other", verb, args...); ok {
					t.Errorf("%s %v prints\n%s", verb, args, output)
				}
			}
		}
	})
	t.Run("samples keep hidden what permissions and the operator hide", func(t *testing.T) {
		hidden := func() {
			publish("orders.secret", `{"card":"4111"}`)()
			publish("orders.masked", `{"card":"4111"}`)()
		}
		clerk := background(t, servers[0], "clerk", "tap", "--rate", "100", "redact")
		operator := background(t, servers[0], "admin", "tap", "--rate", "100", "APP/redact")
		operator.await(t, `(?s)orders.secret.*orders.masked`, hidden)
		clerk.await(t, "withheld", hidden)
		clerk.await(t, "orders.new", func() {
			hidden()
			publish("orders.new", "{}")()
		})
		var output string
		until(t, func() (string, bool) {
			deploy(t, servers[0], "app", "--config", `{"members":["card"]}`, "redact")
			output, _ = shadow(t, servers[0], "clerk", hidden, "--config", `{"members":["id"]}`, "redact")
			return output, strings.Contains(output, "Withheld")
		})
		if seen := output + clerk.text(); strings.Contains(seen, "4111") {
			t.Errorf("the clerk sees\n%s", seen)
		}
	})
	t.Run("a transform for consumers is tapped and shadowed", func(t *testing.T) {
		settings := []string{"--config", `{"members":["card"]}`, "view"}
		deploy(t, servers[0], "app", slices.Concat([]string{"--on", "consumer", "--subjects", "stored"}, settings,
			[]string{absolute(t, redactModule)})...)
		js, _ := clients[0].JetStream(nats.MaxWait(natsgo.Patience))
		until(t, func() (string, bool) {
			_, err := js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"stored"}})
			if err == nil {
				_, err = js.AddConsumer("S", &nats.ConsumerConfig{
					Durable: "C", DeliverSubject: "viewed", Metadata: map[string]string{"trellis.transform": "view"},
				})
			}
			return fmt.Sprint(err), err == nil
		})
		natsgo.Subscribe(t, clients[0], "viewed")
		traffic := publish("stored", `{"card":"4111"}`)
		background(t, servers[0], "app", "tap", "view").await(t, "on consumer in account APP: replaced", traffic)
		until(t, func() (string, bool) {
			deploy(t, servers[0], "app", settings...)
			output, _ := shadow(t, servers[0], "app", traffic, "--config", `{"members":["id"]}`, "view")
			return output, strings.Contains(output, "Example, different, on consumer")
		})
	})
	t.Run("status names a server that is down", func(t *testing.T) {
		servers[2].Kill()
		until(t, func() (string, bool) {
			output, ok := as(t, servers[0], "admin", "status")
			return output, ok && strings.Contains(output, "warning: server n3: offline")
		})
	})
}
