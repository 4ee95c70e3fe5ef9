//go:build integration

package plugins

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// prefixAll moves every message below "all.", which makes the JetStream API unreachable unless it is excepted.
func prefixAll(except string) string {
	return `jetstream { store_dir: data }
transforms: [ { name: all, driver: mapping, on: publish, subjects: ">", config: { mappings: { ">": "all.>" } }
  ` + except + ` } ]`
}

const protocolWarning = `transform "all" covers protocol subjects`

func TestExceptKeepsATransformFromTheJetStreamAPI(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: prefixAll(`except: ["$JS.>", "$SYS.>", "_INBOX.>"]`)})
	js, err := natsgo.Connect(t, s.URL("")).JetStream(nats.MaxWait(server.Patience))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"all.>"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := js.Publish("orders", nil); err != nil {
		t.Fatal(err)
	}
	if m, err := js.GetMsg("S", 1); err != nil || m.Subject != "all.orders" {
		t.Errorf("stored %v, %v", m, err)
	}
	for _, line := range s.Log() {
		if strings.Contains(line.Text, protocolWarning) {
			t.Errorf("needless warning: %s", line.Text)
		}
	}
	s.Reload(prefixAll(""))
	s.WaitForAt("WRN", protocolWarning)
}

func TestCoveringProtocolSubjectsWarnsAtTheStartAndInTheSyntaxCheck(t *testing.T) {
	t.Parallel()
	server.Start(t, server.Options{Config: prefixAll("")}).WaitForAt("WRN", protocolWarning)
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "server.conf"), []byte(prefixAll("")), 0o600); err != nil {
		t.Fatal(err)
	}
	check := exec.Command(server.Binary(t), "-t", "-c", "server.conf")
	check.Dir = dir
	out, err := check.CombinedOutput()
	if err != nil || !strings.Contains(string(out), protocolWarning) || !strings.Contains(string(out), "is valid") {
		t.Errorf("-t: %v\n%s", err, out)
	}
}
