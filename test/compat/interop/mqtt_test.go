//go:build integration

package interop

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// An mqttBroker is a server with an MQTT listener, and a NATS connection to it.
type mqttBroker struct {
	port string
	nats *nats.Conn
}

func startMQTT(t *testing.T) mqttBroker {
	t.Helper()
	addr := freeport.Addr(t)
	s := server.Start(t, server.Options{Config: fmt.Sprintf(`
		jetstream { store_dir: data }
		mqtt { listen: %q, ack_wait: 1h }
		authorization { users: [{ user: u, password: p, permissions: { subscribe: { deny: test.nosubscribe } } }] }
		no_auth_user: u`, addr)})
	_, port, _ := net.SplitHostPort(addr)
	return mqttBroker{port, natsgo.Connect(t, s.URL(""))}
}

// requireTools skips the test unless other programs may run and the named ones are installed.
func requireTools(t *testing.T, tools ...string) {
	t.Helper()
	if os.Getenv(enable) == "" {
		t.Skipf("set %s=1 to run it", enable)
	}
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("NOT TESTED: %s is missing", tool)
		}
	}
}

// boundedCommand returns a command that is killed after runTime, or when the test ends.
func boundedCommand(t *testing.T, program string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), runTime)
	t.Cleanup(cancel)
	return exec.CommandContext(ctx, program, args...)
}

func TestPaho(t *testing.T) {
	requireTools(t, "python3")
	python := clients[slices.IndexFunc(clients, func(c client) bool { return c.folder == "python" })]
	interpreter := python.path(python.command[0])
	if exec.Command(interpreter, "-c", "import paho.mqtt").Run() != nil {
		for _, command := range python.prepare {
			python.run(t, command)
		}
	}
	common := []string{"qos", "retained", "will", "session", "redelivery", "unsubscribe", "denied"}
	for level, steps := range map[string][]string{
		"4": common,
		"5": slices.Concat(common, []string{"shared", "user_properties", "subscription_options", "request"}),
	} {
		t.Run("protocol level "+level, func(t *testing.T) {
			t.Parallel()
			b := startMQTT(t)
			_, err := b.nats.Subscribe("service.upper", func(m *nats.Msg) {
				_ = m.RespondMsg(&nats.Msg{ // the client reports a missing response
					Data:   fmt.Appendf(bytes.ToUpper(m.Data), " %s", m.Header.Get("Unit")),
					Header: nats.Header{"Served-By": {"nats"}},
				})
			})
			if err != nil {
				t.Fatal(err)
			}
			natsgo.Flush(t, b.nats)
			cmd := boundedCommand(t, interpreter, append([]string{"python/mqtt.py", level}, steps...)...)
			cmd.Env = append(os.Environ(), "MQTT_PORT="+b.port)
			out, err := cmd.CombinedOutput()
			if want := "ok " + strings.Join(steps, "\nok ") + "\n"; err != nil || string(out) != want {
				t.Errorf("error %v, want the steps %q; output:\n%s", err, steps, out)
			}
		})
	}
}
