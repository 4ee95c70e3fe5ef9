//go:build integration

package plugins

import (
	"crypto/sha256"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/system/plugins/kitcheck"
)

// placeOf returns the place of a script or a module.
func placeOf(t *testing.T, runtime, file string) string {
	if runtime == "script" {
		runtimes.LargeGuest(t)
	}
	path, err := filepath.Abs(file)
	must(t, err)
	return fmt.Sprintf("%s: %q", runtime, path) + wasmLimits
}

func TestAuthenticatorsOfEveryRuntimeHaveAllServices(t *testing.T) {
	t.Parallel()
	for name, place := range map[string]func(*testing.T) string{
		"compiled in": func(*testing.T) string { return "driver: probe" },
		"process":     goProcess,
		"script":      func(t *testing.T) string { return placeOf(t, "script", "testdata/auth_probe.js") },
		"C":           func(t *testing.T) string { return placeOf(t, "wasm", "../../../wasm/testdata/login.wasm") },
		"Go in WASM": func(t *testing.T) string {
			testsize.FullOnly(t)
			guest := runtimes.Guest{
				Package: "github.com/trellismq/trellis/test/system/plugins/probe", Contract: "Auth",
				Driver: "driver.AuthDriver{}",
			}
			return placeOf(t, "wasm", guest.Build(t, t.TempDir()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := startSingle(t, kitcheck.AuthConfig(t, place(t))).URL()
			kitcheck.RunAuth(t, url)
			if isGo := name != "script" && name != "C"; isGo {
				kitcheck.RunAuthCounters(t, url)
			}
		})
	}
}

// doorScript is the place of the script that new projects begin with.
func doorScript(t *testing.T) string {
	return placeOf(t, "script", "../../../sdk/guest/typescript/door.ts")
}

// doorConfig has an entry that reads the bucket AUTH/keys, and after it the bucket's administrator.
func doorConfig(t *testing.T, entry string) string {
	return jetStream(t) + fmt.Sprintf(`
		accounts { AUTH { jetstream: enabled, users: [{user: admin, password: pw}] }, APP { jetstream: enabled } }
		auth: [{ %s, grants: { kv: ["AUTH/keys"] } }, { driver: userpass }]
		`, entry)
}

// keys is the bucket AUTH/keys, as its administrator has it.
type keys struct {
	nats.KeyValue
	t     *testing.T
	admin *nats.Conn
	js    nats.JetStreamContext
}

func createKeys(t *testing.T, s *testcluster.Server, config nats.KeyValueConfig) *keys {
	t.Helper()
	k := &keys{t: t, admin: s.Connect(nats.UserInfo("admin", "pw"))}
	var err error
	k.js, err = k.admin.JetStream()
	must(t, err)
	config.Bucket = "keys"
	poll.Until(t, func() error {
		k.KeyValue, err = k.js.CreateKeyValue(&config)
		return err
	})
	return k
}

func keyOf(token string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(token))) }

func (k *keys) set(token, value string) {
	k.t.Helper()
	poll.Until(k.t, func() error {
		_, err := k.PutString(keyOf(token), value)
		return err
	})
}

// add gives each user the token that is its name, and waits until the servers know them.
func (k *keys) add(users ...string) {
	k.t.Helper()
	for _, user := range users {
		k.set(user, fmt.Sprintf(`{"user": %q}`, user))
	}
	time.Sleep(2 * time.Second)
}

func tryToken(s *testcluster.Server, url, token string) (*nats.Conn, error) {
	quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	return vnet.Connect(url, s.Dialer(), nats.Token(token), nats.NoReconnect(), nats.IgnoreDiscoveredServers(), quiet)
}

func login(t *testing.T, s *testcluster.Server, token string) *nats.Conn {
	t.Helper()
	nc, err := tryToken(s, s.URL(), token)
	must(t, err)
	t.Cleanup(nc.Close)
	return nc
}

func expectRefusal(t *testing.T, s *testcluster.Server, token, want string) {
	t.Helper()
	nc, err := tryToken(s, s.URL(), token)
	if err == nil {
		nc.Close()
	}
	if err == nil || !strings.Contains(strings.ToLower(err.Error()), want) {
		t.Errorf("the login with %s: got %v, want %q", token, err, want)
	}
}

func expectConnected(t *testing.T, want bool, conns ...*nats.Conn) {
	t.Helper()
	for _, nc := range conns {
		if nc.IsConnected() != want {
			t.Errorf("%s%s at %s is %v", nc.Opts.User, nc.Opts.Token, nc.Opts.Servers, nc.Status())
		}
	}
}

func TestScriptLogsInOverEveryProtocolUntilTheKeyIsDeleted(t *testing.T) {
	script := doorScript(t)
	vnet.Test(t, func(t *testing.T) {
		const mqttAddr, wsAddr = "127.0.0.1:1883", "127.0.0.1:8080"
		c := testcluster.Start(t, testcluster.Options{})
		s := c.Reserve()
		s.Settings.Standalone = true
		leafAddr := s.ReserveLeafAddr()
		launch(t, s, doorConfig(t, script)+fmt.Sprintf(
			"mqtt { listen: %q }\nwebsocket { listen: %q, no_tls: true }\nleafnodes { listen: %q }",
			mqttAddr, wsAddr, leafAddr))
		expectRefusal(t, s, "ann", "authentication unavailable")
		k := createKeys(t, s, nats.KeyValueConfig{})
		k.add("ann", "bob")
		expectRefusal(t, s, "eve", "authorization violation")

		ann, bob := login(t, s, "ann"), login(t, s, "bob")
		web, err := tryToken(s, "ws://"+wsAddr, "ann")
		must(t, err)
		defer web.Close()
		mqtt, err := vnet.Local().DialContext(t.Context(), "tcp", mqttAddr)
		must(t, err)
		defer mqtt.Close()
		_, err = io.WriteString(mqtt, "\x10\x15\x00\x04MQTT\x04\xc2\x00\x00\x00\x01c\x00\x01u\x00\x03ann")
		must(t, err)
		connack := make([]byte, 4)
		_, err = io.ReadFull(mqtt, connack)
		if err != nil || connack[3] != 0 {
			t.Fatalf("the CONNACK is % x: %v", connack, err)
		}
		c.Add(testcluster.Settings{
			Standalone: true, Config: fmt.Sprintf(`leafnodes { remotes: [{url: "nats://ann@%s"}] }`, leafAddr),
		})
		s.AwaitLeafs(1)
		must(t, ann.Publish("users.bob.inbox", nil))
		must(t, ann.Flush())
		if err := ann.LastError(); err == nil || !strings.Contains(err.Error(), "users.bob.inbox") {
			t.Errorf("a publish on another user's subject: %v", err)
		}

		must(t, k.Delete(keyOf("ann")))
		time.Sleep(time.Second)
		expectConnected(t, false, ann, web)
		expectConnected(t, true, bob, k.admin)
		if n := s.Node().Broker().Sessions().LeafCount("APP"); n != 0 {
			t.Errorf("%d leaf nodes are still connected", n)
		}
		must(t, mqtt.SetReadDeadline(time.Now().Add(time.Second)))
		_, err = io.ReadAll(mqtt)
		must(t, err)
	})
}

// startDoors starts three servers with the script and a cache, and a replicated bucket.
func startDoors(t *testing.T, script string) (*testcluster.Cluster, *keys) {
	c := testcluster.Start(t, testcluster.Options{})
	servers := []*testcluster.Server{c.Reserve(), c.Reserve(), c.Reserve()}
	for _, s := range servers {
		for _, other := range servers {
			s.Settings.Routes = append(s.Settings.Routes, other.RouteURL())
		}
		launch(t, s, doorConfig(t, script+`, cache: "1h"`))
	}
	c.AwaitMesh()
	return c, createKeys(t, servers[0], nats.KeyValueConfig{Replicas: 3})
}

func TestDeletingAKeyClosesItsConnectionsOnEveryServer(t *testing.T) {
	script := doorScript(t)
	vnet.Test(t, func(t *testing.T) {
		c, k := startDoors(t, script)
		k.add("ann", "bob")
		var anns, bobs []*nats.Conn
		for _, s := range c.Servers {
			anns = append(anns, login(t, s, "ann"), login(t, s, "ann")) // the second from the cache
			bobs = append(bobs, login(t, s, "bob"))
		}
		var created atomic.Int64
		_, err := k.admin.Subscribe("$JS.EVENT.ADVISORY.CONSUMER.CREATED.>", func(*nats.Msg) { created.Add(1) })
		must(t, err)
		must(t, k.Delete(keyOf("ann")))
		time.Sleep(200 * time.Millisecond)
		expectConnected(t, false, anns...)
		for _, s := range c.Servers {
			expectRefusal(t, s, "ann", "authorization violation")
		}
		time.Sleep(30 * time.Second)
		expectConnected(t, true, bobs...)
		if n := created.Load(); n != 0 {
			t.Errorf("the copies have been loaded again %d times", n)
		}
	})
}

func TestAServerCutOffFromItsClusterAdmitsNoUserOfTheBucket(t *testing.T) {
	testsize.ExtendedOnly(t)
	script := doorScript(t)
	vnet.Test(t, func(t *testing.T) {
		c, k := startDoors(t, script)
		for i, isolated := range c.Servers { // one of them leads the stream
			other := c.Servers[(i+1)%3]
			links := []*vnet.Link{c.Link(isolated, other), c.Link(isolated, c.Servers[(i+2)%3])}
			k = createKeys(t, other, nats.KeyValueConfig{Replicas: 3})
			k.add("ann", "bob")
			ann, bob := login(t, isolated, "ann"), login(t, isolated, "bob")
			for _, link := range links {
				link.Stall()
			}
			time.Sleep(5500 * time.Millisecond)
			expectRefusal(t, isolated, "ann", "authentication unavailable")
			poll.Until(t, func() error { return k.Delete(keyOf("ann")) })
			expectConnected(t, true, bob, isolated.Connect(nats.UserInfo("admin", "pw")))

			for _, link := range links {
				link.Heal()
			}
			time.Sleep(15 * time.Second)
			expectConnected(t, false, ann)
			expectConnected(t, true, bob, login(t, isolated, "bob"))
		}
	})
}
