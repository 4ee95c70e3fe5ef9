//go:build unix

package dependencies

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/installed"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// httpProxy is a program with the settings of the guide. edits are pairs of an old and a new text in those.
type httpProxy struct {
	program string
	edits   []string
}

const nginxFrame = `daemon off; master_process off; pid nginx.pid; error_log stderr; events {}
http {
	access_log off; client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
	%s
}`

// start returns the proxy's address.
func (p httpProxy) start(t *testing.T, files *credentials, plugin string) string {
	guide, err := os.ReadFile("../../../docs/guides/daemon/dependencies.md")
	must(t, err)
	_, text, _ := strings.Cut(string(guide), "```"+p.program+"\n")
	text, _, _ = strings.Cut(text, "```")
	address := freeport.Addr(t)
	places := []string{
		"10.0.0.1:4280", address, "10.0.0.2:4280", plugin, "/etc/plugin", files.dir, "plugin.example.com", "localhost",
	}
	for edit := range slices.Chunk(append(places, p.edits...), 2) {
		if !strings.Contains(text, edit[0]) {
			t.Fatalf("the guide's settings for %s lack %q", p.program, edit[0])
		}
		text = strings.ReplaceAll(text, edit[0], edit[1])
	}
	args := []string{"-db", "-n", "200", "-f", files.path("proxy.conf")}
	if p.program == "nginx" {
		text = fmt.Sprintf(nginxFrame, text)
		args = []string{"-p", files.dir, "-c", "proxy.conf"}
	}
	files.write("proxy.conf", []byte(text))
	proxy := installed.Command(t, p.program, args...)
	proxy.Stderr = t.Output()
	must(t, proxy.Start())
	t.Cleanup(func() {
		_ = proxy.Process.Kill()
		_ = proxy.Wait() // reports the signal
	})
	poll.Until(t, func() error {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		return err
	})
	return address
}

// behind starts a server that reaches the plugin through a proxy.
func (c contract) behind(t *testing.T, p httpProxy) *broker {
	files := newCredentials(t)
	files.addTLS(func(_ *certstest.Authority, pair *certstest.Pair) {
		files.copy("own.pem", pair.CertFile)
		files.copy("own-key.pem", pair.KeyFile)
		files.write("proxy.pem", slices.Concat(files.files["own.pem"], files.files["own-key.pem"]))
	})
	plugin := listen(t, c.commandIn(t, t.TempDir()), freeport.Addr(t),
		"-ca", files.path("ca.pem"), "-cert", files.path("own.pem"), "-key", files.path("own-key.pem"))
	place := fmt.Sprintf("address: %q, tls { %s }", p.start(t, files, plugin.address), files.tlsOptions())
	d := c.use(func(*broker) string { return place })
	if c.name == "auth" {
		d.finding = "auth:127.0.0" // an authenticator is named after its address
	}
	return startCluster(t, d, 1).brokers[0]
}

// stampPlugin is a transform that every release can serve.
var stampPlugin = contract{name: "transform", use: func(place func(*broker) string) *dependency {
	return &dependency{
		finding: "transform:stamp",
		config: func(b *broker) string {
			const entry = `transforms: [{ name: stamp, on: publish, subjects: in, timeout: "30s", %s
				config { rules: [{ payload: 'json.with({"seen": true})' }] } }]`
			return fmt.Sprintf(entry, place(b))
		},
		work: func(b *broker) error { return b.passes(1, 10) },
	}
}}

// passes publishes messages one by one, and waits for each at a subscriber.
func (b *broker) passes(count, size int) error {
	return b.with(func(nc *nats.Conn) error {
		sub, err := nc.SubscribeSync("in")
		for i := 0; i < count && err == nil; i++ {
			_ = nc.Publish("in", fmt.Appendf(nil, `{"text": "%*s"}`, size, "")) // then nothing arrives
			_, err = sub.NextMsg(attempt)
		}
		return err
	})
}

// stores publishes messages one by one, and checks that the stream has each of them once.
func (b *broker) stores(count, size int) error {
	return b.withJetStream(func(js nats.JetStreamContext) error {
		before, err := js.StreamInfo("ORDERS")
		for i := 1; i <= count && err == nil; i++ {
			_, err = js.Publish("ORDERS", make([]byte, size), nats.ExpectLastSequence(before.State.LastSeq+uint64(i)-1))
		}
		return err
	})
}

// storesBurst publishes messages without waiting, and then waits for their acknowledgements.
func (b *broker) storesBurst(count, size int) error {
	return b.withJetStream(func(js nats.JetStreamContext) error {
		var futures []nats.PubAckFuture
		for range count {
			future, err := js.PublishAsync("ORDERS", make([]byte, size))
			if err != nil {
				return err
			}
			futures = append(futures, future)
		}
		for i, future := range futures {
			select {
			case <-future.Ok():
			case err := <-future.Err():
				return fmt.Errorf("message %d: %w", i, err)
			case <-time.After(recoveryLimit):
				return fmt.Errorf("message %d has no answer", i)
			}
		}
		return nil
	})
}

// pluginsOf returns the three contracts as a release serves them. An empty variable stands for this build.
func pluginsOf(t *testing.T, variable string) (logins, stamps, store contract) {
	program := server.Binary(t)
	if variable != "" {
		program = os.Getenv(variable)
	}
	if program == "" {
		t.Skipf("NOT TESTED: %s does not name the program of a release", variable)
	}
	served := func(c contract, driver string) contract {
		c.command = []string{program, "plugin", "serve", driver}
		return c
	}
	return served(authPlugin, "auth/userpass"), served(stampPlugin, "transform/rule"),
		served(storePlugin, "storage/file")
}

var pluginReleases = map[string]string{"this build": "", "last release": "TRELLIS_TEST_RELEASED"}

var interruption = regexp.MustCompile(`(?mi)^.*(plugin is down|proxy has ended|reopen).*$`)

func TestProxiesWithIdleLimitsOf30SecondsEndNoStream(t *testing.T) {
	t.Parallel()
	testsize.ExtendedOnly(t)
	for release, variable := range pluginReleases {
		nginx := []string{
			"location /", "client_body_timeout 30s; grpc_send_timeout 30s; send_timeout 30s; location /", "24d", "30s",
		}
		for _, p := range []httpProxy{{"haproxy", []string{"50s", "30s"}}, {"nginx", nginx}} {
			t.Run(p.program+"/"+release, func(t *testing.T) {
				t.Parallel()
				logins, stamps, store := pluginsOf(t, variable)
				all := []*broker{logins.behind(t, p), stamps.behind(t, p), store.behind(t, p)}
				must(t, all[1].passes(60, 100<<10))
				must(t, all[2].stores(30, 100<<10))
				must(t, all[2].storesBurst(500, 20<<10))
				time.Sleep(65 * time.Second) // the proxy's own clock must pass its limit, also after a first keepalive
				for _, b := range all {
					b.cluster.recovers()
					if line := interruption.FindString(b.Stderr()); line != "" {
						t.Errorf("%s: %s", b.cluster.dependency.finding, line)
					}
				}
			})
		}
	}
}

func TestWorkGoesOnAndDoctorFailsWhenNginxLimitsTheSizeOfStreams(t *testing.T) {
	t.Parallel()
	testsize.ExtendedOnly(t)
	for release, variable := range pluginReleases {
		for name, setting := range map[string]string{"one connection": "", "after GOAWAY": "keepalive_requests 40;"} {
			t.Run(name+"/"+release, func(t *testing.T) {
				t.Parallel()
				p := httpProxy{"nginx", []string{"client_max_body_size 0;", setting}}
				_, stamps, store := pluginsOf(t, variable)
				stamping := stamps.behind(t, p)
				must(t, stamping.passes(500, 20<<10))
				stamping.blamesProxy("proxy:transform/stamp")

				storing := store.behind(t, p)
				for range 12 { // each read is a request
					must(t, storing.cluster.dependency.work(storing))
				}
				must(t, storing.stores(250, 20<<10))
				storing.cluster.recovers()
				storing.blamesProxy("proxy:storage/main")
			})
		}
	}
}

func TestDoctorFailsWhenABatchIsLargerThanNginxAllows(t *testing.T) {
	t.Parallel()
	testsize.ExtendedOnly(t)
	b := storePlugin.behind(t, httpProxy{"nginx", []string{"client_max_body_size 0;", ""}})
	if b.stores(1, 1<<20-60) == nil {
		t.Fatal("a message that cannot reach the store is acknowledged")
	}
	b.blamesProxy("proxy:storage/main")
}

func TestDoctorFailsWhenAProxyEndsTheSessionAgainAndAgain(t *testing.T) {
	t.Parallel()
	testsize.ExtendedOnly(t)
	b := transformPlugin.behind(t, httpProxy{"haproxy", []string{"50s", "4s"}})
	b.blamesProxy("proxy:transform/tag")
}

func (b *broker) blamesProxy(finding string) {
	b.WaitFor("client_max_body_size 0")
	b.cluster.dependency.finding = finding
	b.cluster.eventually(func() error { return b.doctorNames("a proxy keeps ending") })
}
