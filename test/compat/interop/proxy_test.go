//go:build integration

package interop

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

// nginxConfig leaves the handling of failed upstreams at nginx's defaults.
const nginxConfig = `
	daemon off; master_process off; pid nginx.pid;
	events {}
	http {
		access_log off;
		client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
		%s
	}`

// eventsProxy serves an empty page, and the API of two servers.
const eventsProxy = `
	upstream api { server %s; server %s; }
	server {
		listen %s;
		location / { default_type text/html; return 200 "<!doctype html>"; }
		location /v1/ { proxy_pass http://api; }
	}`

// startNginx starts nginx with blocks that listen on an address, and returns the path of its error log.
func startNginx(t *testing.T, address, blocks string) string {
	program, err := exec.LookPath("nginx")
	if err != nil {
		program, err = exec.LookPath("/usr/sbin/nginx")
	}
	if err != nil {
		t.Skip("NOT TESTED: nginx is missing")
	}
	dir := t.TempDir()
	config, log := filepath.Join(dir, "nginx.conf"), filepath.Join(dir, "error.log")
	text := fmt.Appendf(nil, nginxConfig, blocks)
	if err := os.WriteFile(config, text, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), program, "-p", dir, "-c", config, "-e", log)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has killed it
	poll.Until(t, func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return log
}

// node/proxy.mjs has the checks. nginx is in front of n0 and n1, and the stream's only replica is on n2.
func TestEventSourceOutlastsOutagesBehindNginx(t *testing.T) {
	chromium := installPlaywright(t)
	proxy := freeport.Addr(t)
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	apis := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	log := startNginx(t, proxy, fmt.Sprintf(eventsProxy, apis[0], apis[1], proxy))
	options, servers := make(map[string]server.Options), make(map[string]*server.Server)
	for i, route := range routes {
		name := fmt.Sprint("n", i)
		options[name] = server.Options{Dir: t.TempDir(), Config: fmt.Sprintf(`
			server_name: %s, server_tags: [%[1]s], jetstream { store_dir: store }
			cluster { name: C, listen: %q, routes: ["nats://%s"] }
			modules { httpapi { listen: %q, allowed_origins: ["http://%s"] } }`,
			name, route, strings.Join(routes, `", "nats://`), apis[i], proxy)}
		servers[name] = server.Start(t, options[name])
	}
	stream := &nats.StreamConfig{
		Name: "ORDERS", Subjects: []string{"orders"}, Placement: &nats.Placement{Tags: []string{"n2"}},
	}
	js := jetStreamOf(t, servers["n2"])
	poll.Until(t, func() error {
		_, err := js.AddStream(stream)
		return err
	})
	urls := map[string]string{"page": "http://" + proxy, "direct": "http://" + apis[0]}
	runConsoleScript(t, "proxy.mjs", chromium, urls, func(command, argument string) {
		switch command {
		case "store":
			js := jetStreamOf(t, servers["n2"])
			poll.Until(t, func() error {
				_, err := js.Publish("orders", []byte(argument), nats.MsgId(argument))
				return err
			})
		case "stop":
			servers[argument].Stop()
		case "start":
			servers[argument] = server.Start(t, options[argument])
		case "check":
			if text, err := os.ReadFile(log); err != nil || strings.Contains(string(text), "upstream") {
				t.Errorf("nginx has logged %s, %v", text, err)
			}
		}
	})
}
