//go:build integration

package auth

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

const urlSecret = "hunter2"

func expectNoSecret(t *testing.T, where, text string) {
	t.Helper()
	for line := range strings.Lines(text) {
		if strings.Contains(line, urlSecret) {
			t.Errorf("%s shows a secret: %.400s", where, line)
		}
	}
}

// withSecretURLs returns a configuration with secrets in all URLs. They lead to a closed port.
func withSecretURLs(address, gateway, more string) string {
	return strings.NewReplacer("SECRET", urlSecret, "ADDRESS", address, "GATEWAY", gateway, "MORE", more).Replace(`
		debug: true, trace: true, trace_verbose: true, http: "127.0.0.1:-1"
		accounts { SYS { users: [{user: sys, password: p}] } }, system_account: SYS
		cluster { name: A, listen: "127.0.0.1:-1", routes: ["nats://SECRET-MORE@ADDRESS", "nats://u:SECRET@ADDRESS"] }
		gateway { name: A, listen: "127.0.0.1:-1", gateways: [{name: B, url: "nats://SECRET-GATEWAY@ADDRESS"}] }
		leafnodes { remotes: [
			{url: "nats://SECRET-MORE@ADDRESS"}, {url: "nats://SECRET:@ADDRESS"}, {url: "ws://ADDRESS/?key=SECRET-MORE"}
			{url: "ws://u:SECRET@ADDRESS", proxy { url: "http://SECRET-MORE@ADDRESS" }}
		] }`)
}

func TestSecretsInURLsAreNeverShown(t *testing.T) {
	t.Parallel()
	address := freeport.Addr(t)
	s := start(t, withSecretURLs(address, "1", "1"))
	system := natsgo.Connect(t, s.URL("sys:p"))
	s.WaitFor("Error trying to connect as leafnode")
	site := web.Of(s, t)
	for name := range strings.FieldsSeq("varz connz routez gatewayz leafz subsz accountz healthz pluginz metrics") {
		expectNoSecret(t, "/"+name, site.Get("/"+name).Body)
	}
	if body := site.Get("/leafz").Body; !strings.Contains(body, "nats://xxxxx@"+address) {
		t.Errorf("the remote is missing: %s", body)
	}
	for name := range strings.FieldsSeq("VARZ ROUTEZ GATEWAYZ LEAFZ STATSZ HEALTHZ") {
		response, err := system.Request("$SYS.REQ.SERVER.PING."+name, nil, server.Patience)
		if err != nil {
			t.Fatal(name, err)
		}
		expectNoSecret(t, name, string(response.Data))
	}
	s.Reload(withSecretURLs(address, "2", "1"))
	if line := s.Reload(withSecretURLs(address, "1", "2")); !strings.HasPrefix(line.Text, "Reloaded") {
		t.Error(line.Text)
	}
	shown, err := exec.Command(server.Binary(t), "config", "show", "-c", s.Path("server.conf")).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, shown)
	}
	expectNoSecret(t, "config show", string(shown))
	s.Stop()
	expectNoSecret(t, "the log", s.Stderr())
}

func TestErrorsAboutURLsShowNoSecret(t *testing.T) {
	t.Parallel()
	const cluster, gateway = `cluster { listen: "127.0.0.1:-1", routes: [%s] }`, `gateway { name: A, port: -1, %s }`
	invalid, withoutScheme := `"nats://u:`+urlSecret+`/@hub"`, `"u:`+urlSecret+`@hub:1"`
	token := `"nats://` + urlSecret + `@127.0.0.1:1"`
	for _, o := range []server.Options{
		{Config: fmt.Sprintf(cluster, invalid)},
		{Config: fmt.Sprintf(cluster, withoutScheme)},
		{Config: fmt.Sprintf(cluster, token+","+token) + "\nunknown: 1"},
		{Config: fmt.Sprintf(gateway, "gateways: [{name: B, url: "+withoutScheme+"}]")},
		{Config: "leafnodes { remotes: [{url: " + invalid + "}] }"},
		{Config: "leafnodes { remotes: [{url: " + token + "}, {url: " + token + "}] }"},
		{Config: `leafnodes { remotes: [{urls: ["ws://` + urlSecret + `@127.0.0.1:1", ` + token + "]}] }"},
		{Config: `leafnodes { remotes: [{url: "ws://127.0.0.1:1", proxy { url: ` + invalid + " }}] }"},
		{Config: "streaming { nats_server_url: " + invalid + " }"},
		{Args: []string{"--cluster", strings.Trim(invalid, `"`)}},
		{Args: []string{"--cluster", "nats://127.0.0.1:-1", "--routes", strings.Trim(invalid, `"`)}},
	} {
		s := server.Launch(t, o)
		if s.Wait() == 0 {
			t.Errorf("%+v is accepted", o)
		}
		expectNoSecret(t, fmt.Sprint(o.Config, o.Args), s.Stderr())
	}
}
