//go:build integration

package mesh

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestHubHandshake(t *testing.T) { vnet.Test(t, testHubHandshake) }

func testHubHandshake(t *testing.T) {
	hub, address := addHub(network(t, nil), quiet+users+"max_payload: 100\n", "")
	t.Run("spec 07 #84 INFO before and after CONNECT", func(t *testing.T) {
		c := offerLeaf(t, address, login("few"))
		has(t, c.Info(), "info_on_connect", true, "auth_required", true, "leafnode_urls", []string{address})
		if c.Info()["client_id"] == nil || c.Info()["nonce"] == nil {
			t.Errorf("INFO is %v", c.Info())
		}
		has(t, c.ExpectInfo(), "connect_info", true, "remote_account", "A", "nonce", nil, "compression", nil,
			"export", object{"allow": []string{"up.>"}})
	})
	refuses := func(t *testing.T, want string, members ...string) {
		t.Helper()
		offerLeaf(t, address, members...).ExpectFatal(want)
	}
	t.Run("spec 07 #86 a client is refused", func(t *testing.T) {
		refuses(t, "attempted to connect to leaf node port", login("a"), `"lang":"go"`)
	})
	t.Run("wrong callers are refused", func(t *testing.T) {
		refuses(t, "Authorization Violation", `"user":"a","pass":"wrong"`)
		refuses(t, "Authorization Violation", login("app"))
		refuses(t, "cluster name cannot contain spaces", login("a"), `"cluster":"a\r\nPING"`)
		refuses(t, "cluster name is reserved", login("a"), `"cluster":"_"`)
		refuses(t, `Rejecting connection from gateway "G" on the leafnode port`, login("a"), `"gateway":"G"`)
		joinLeaf(t, address, login("b"))
		refuses(t, "maximum account active connections exceeded", login("b"))
		for _, early := range []string{"PING\r\n", "LS+ a\r\n", "LMSG a 1\r\nx\r\n", "INFO {}\r\nINFO {}\r\n",
			"\x00\xff"} {
			c := wire.Open(t, address)
			c.Send(early)
			c.ExpectFatal("Authorization Violation")
		}
	})
	for name, test := range map[string]struct{ input, want string }{
		"spec 07 #3 an unknown verb": {"RS+ A a\r\n", "Unknown Protocol Operation"},
		"spec 07 #1 a long line": {"LS+ " + strings.Repeat("a", 65537) + "\r\n",
			"maximum control line exceeded: the limit is 65536 bytes"},
		"spec 07 #100 a large message": {"LMSG a 101\r\n", "Maximum Payload Violation"},
	} {
		t.Run(name, func(t *testing.T) {
			c := joinLeaf(t, address, login("a"))
			c.Send(test.input)
			c.ExpectFatal(test.want)
		})
	}
	t.Run("spec 07 #4 an error leaves the connection open", func(t *testing.T) {
		do(joinLeaf(t, address, login("a")), "-ERR 'something'\r\n")
		hub.Log.Await("Leafnode Error 'something'")
	})
	t.Run("spec 07 #97 a duplicate evicts the first", func(t *testing.T) {
		same := []string{login("a"), `"name":"edge","remote_account":"X"`}
		first := joinLeaf(t, address, same...)
		do(first, "LS+ left.behind\r\n")
		joinLeaf(t, address, same...).Sync()
		first.ExpectFatal("Duplicate Remote LeafNode Connection")
	})
	t.Run("spec 07 #14 an unknown compression mode", func(t *testing.T) {
		c := wire.Open(t, address)
		c.Send(`INFO {"compression":"zip"}` + "\r\n")
		c.ExpectFatal(`unsupported route compression mode "zip"`)
	})
	t.Run("spec 07 #11 framing starts after the remote's INFO", func(t *testing.T) {
		c := wire.Open(t, address)
		c.Send(`INFO {"compression":"s2_fast"} ` + "\r\n")
		c.Filter(func(r io.Reader) io.Reader { return s2.NewReader(r) },
			func(w io.Writer) io.Writer { return s2Stream{w} })
		has(t, c.ExpectInfo(), "compression", "s2_auto")
		c.Send(connectLine(login("a")))
		has(t, c.ExpectInfo(), "connect_info", true)
		loopSubject(t, c)
		c.Sync()
	})
}

// s2Stream starts a new stream with each write, as nats-server does.
type s2Stream struct{ io.Writer }

func (s s2Stream) Write(p []byte) (int, error) {
	w := s2.NewWriter(s.Writer)
	if _, err := w.Write(p); err != nil {
		return 0, err
	}
	return len(p), w.Close()
}

func TestSilentLeafIsClosed(t *testing.T) { vnet.Test(t, testSilentLeafIsClosed) }

func testSilentLeafIsClosed(t *testing.T) {
	t.Run("spec 07 #5 unanswered pings", func(t *testing.T) {
		_, address := addHub(network(t, nil), quiet+"ping_interval: \"300ms\"\nping_max: 3\n", "")
		c := offerLeaf(t, address)
		c.ShowPings()
		if got := c.Drain(); !strings.HasSuffix(got, wire.Err("Stale Connection")) {
			t.Errorf("got %q", got)
		}
	})
}

func TestSpokeHandshake(t *testing.T) { vnet.Test(t, testSpokeHandshake) }

func testSpokeHandshake(t *testing.T) {
	t.Run("spec 07 #85 no interest before the hub accepts", func(t *testing.T) {
		_, c, _ := dialled(t, network(t, nil),
			`deny_imports: no.thanks, request_isolation: true, first_info_timeout: "2s"`)
		has(t, greet(t, c, ""), "name", "n1", "cluster", "n1", "remote_account", "$G", "deny_pub",
			[]string{"no.thanks"},
			"isolate", true, "compress_mode", "not supported", "protocol", 3)
		c.ExpectFatal("Stale Leaf Node Connection - Closing")
	})
	t.Run("spec 07 #86 a client port is refused", func(t *testing.T) {
		s, c, _ := dialled(t, network(t, nil), "")
		c.Send(`INFO {"server_id":"X","client_id":0}` + "\r\n")
		c.ExpectClosed()
		s.Log.Await("attempted to connect to wrong port")
	})
	for name, test := range map[string]struct {
		text  string
		pause time.Duration
	}{
		"spec 07 #94 a loop makes the remote wait":        {`Loop detected for leafnode account="A"`, 30 * time.Second},
		"spec 07 #95 the same name makes the remote wait": {"remote leafnode has same cluster name", 30 * time.Second},
		"spec 07 #96 an old version makes the remote wait": {
			`connection rejected since minimum version required is "9.0.0"`, 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			_, c, l := dialled(t, network(t, nil), "")
			start := time.Now()
			c.Send(fmt.Sprintf(hubInfo, "") + wire.Err(test.text))
			c.Drain()
			l.SetDeadline(start.Add(test.pause + wire.Patience))
			must(l.Accept())(t).Close()
			if waited := time.Since(start); waited < test.pause {
				t.Errorf("dialled again after %v", waited)
			}
		})
	}
	t.Run("spec 07 #95 the same cluster name is refused", func(t *testing.T) {
		s := network(t, nil).Reserve()
		address := s.ReserveLeafAddr()
		s.Settings.Config = leafBlock(address, "min_version: 2.10.0")
		s.Start()
		offerLeaf(t, address, `"cluster":"C1"`).ExpectFatal("remote leafnode has same cluster name")
		old := offerLeaf(t, address, `"version":"2.9.25"`)
		old.ExpectInfo()
		old.ExpectFatal(`connection rejected since minimum version required is "2.10.0"`)
	})
	t.Run("spec 07 #12 the default is S2 framing", func(t *testing.T) {
		c := network(t, nil)
		hub, address := addHub(c, "", `compression { mode: s2_auto, rtt_thresholds: ["1h"] }`)
		spoke := addSpoke(c, "", remote(address, ""))
		if level := hub.AwaitLeafs(1)[0].Compression; level != "s2_uncompressed" ||
			!spoke.AwaitLeafs(1)[0].Compression.Framed() {
			t.Errorf("the hub's level is %q", level)
		}
	})
	t.Run("spec 07 #10 accept against accept is off", func(t *testing.T) {
		_, c, _ := dialled(t, network(t, nil), "compression: accept")
		has(t, greet(t, c, `,"compression":"accept"`), "compress_mode", "off")
	})
}

func TestLogin(t *testing.T) { vnet.Test(t, testLogin) }

func testLogin(t *testing.T) {
	key, _ := nkeys.CreateUser()
	seed, _ := key.Seed()
	public, _ := key.PublicKey()
	ca := certstest.NewAuthority(t, "leafs")
	pair := ca.Issue(t, certstest.Localhost())
	secure := func(more string) string {
		return fmt.Sprintf("tls {%s, ca_file: %q, timeout: 30\n%s}\n", pair.Fields(), ca.Pair().CertFile, more)
	}
	for name, test := range map[string]struct{ hub, user, remote string }{
		"spec 07 #88 a user of the hub binds its account": {"", "b:p@", ""},
		"spec 07 #87 a password of the listener": {
			"authorization {users: [{user: edge, password: s, account: B}], timeout: 30}", "edge:s@", ""},
		"spec 07 #87 an nkey": {"authorization {nkey: " + public + ", account: B, timeout: 30}", "", "nkey: " +
			string(seed)},
		"a certificate names the user": {
			secure("verify_and_map: true") +
				"authorization {users: [{user: localhost, account: B}], timeout: 30}", "", secure("")},
		"spec 07 #101 handshake first": {secure("handshake_first: true"), "b:p@", secure("handshake_first: true")},
		"spec 07 #101 fallback":        {secure("handshake_first: auto"), "b:p@", secure("")},
	} {
		t.Run(name, func(t *testing.T) {
			c := network(t, nil)
			hub, address := addHub(c, users, test.hub)
			spoke := addSpoke(c, users, remote(test.user+address, "account: A\n"+test.remote))
			expectFlow(t, spoke, spoke.Connect(as("a")), hub.Connect(as("b")), "up")
			expectFlow(t, hub, hub.Connect(as("b")), spoke.Connect(as("a")), "down")
			if strings.Contains(test.hub, "authorization") && !strings.Contains(test.hub, "tls") {
				offerLeaf(t, address, login("a"), `"nkey":"`+public+`"`).ExpectFatal("Authorization Violation")
			}
		})
	}
	t.Run("verify_and_map without a user admits no certificate", func(t *testing.T) {
		c := network(t, nil)
		hub, address := addHub(c, "", secure("verify_and_map: true"))
		addSpoke(c, "", remote(address, secure("")))
		hub.Log.Await("there is no user that a certificate could name")
		hub.AwaitLeafs(0)
	})
	t.Run("spec 07 #87 a credentials file with BOM and CRLF that appears later", func(t *testing.T) {
		r, c := realm.New(t), network(t, nil)
		app, path := r.Account("APP"), t.TempDir()+"/edge.creds"
		hub, address := addHub(c, r.Memory(app), "")
		spoke := addSpoke(c, "", remote(address, fmt.Sprintf("credentials: %q", path)))
		spoke.Log.Await(fmt.Sprintf("credentials file %q: ", path))
		text, err := os.ReadFile(app.User().Credentials(t.TempDir()))
		if err == nil {
			err = os.WriteFile(path, []byte("\ufeff"+strings.ReplaceAll(string(text), "\n", "\r\n")), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		expectFlow(t, spoke, spoke.Connect(), hub.Connect(app.User().Option()), "up")
	})
}

func TestDialling(t *testing.T) { vnet.Test(t, testDialling) }

func testDialling(t *testing.T) {
	t.Run("spec 07 #103 an HTTP proxy that refuses once", func(t *testing.T) {
		c := network(t, nil)
		hub, address := addHub(c, "", "")
		var attempts atomic.Int32
		proxy := vnet.Listen(t)
		go http.Serve(proxy, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if attempts.Add(1) == 1 || r.Host != address || r.Header.Get("Proxy-Authorization") != "Basic dTpw" {
				w.WriteHeader(http.StatusProxyAuthRequired)
				return
			}
			far, err := vnet.Local().Dial("tcp", address)
			if err != nil {
				return
			}
			defer far.Close()
			near, _, _ := http.NewResponseController(w).Hijack()
			defer near.Close()
			from := bufio.NewReader(far)
			info, _ := from.ReadString('\n')
			io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n"+info) // in one segment
			go io.Copy(near, from)
			io.Copy(far, near)
		}))
		url := "http://" + proxy.Addr().String()
		spoke := addSpoke(c, "", remote(address, fmt.Sprintf("proxy {url: %q, username: u, password: p}", url)))
		expectFlow(t, spoke, spoke.Connect(), hub.Connect(), "up")
		spoke.Log.Await("407 Proxy Authentication Required")
	})
	t.Run("spec 07 #104 learned addresses", func(t *testing.T) {
		c := network(t, nil)
		hubs := []*member{c.Reserve(), c.Reserve()}
		addresses := []string{hubs[0].ReserveLeafAddr(), hubs[1].ReserveLeafAddr()}
		for i, s := range hubs {
			s.Settings = settings{Config: leafBlock(addresses[i], ""), Routes: []string{hubs[0].RouteURL()}}
		}
		hubs[0].Start()
		moving := addSpoke(c, "", remote(addresses[0], ""))
		staying := addSpoke(c, "", remote(addresses[0], "ignore_discovered_servers: true"))
		hubs[0].AwaitLeafs(2)
		hubs[1].Start()
		poll.Until(t, func() error {
			c := wire.Open(t, addresses[0])
			defer c.Close()
			if urls := fmt.Sprint(c.Info()["leafnode_urls"]); urls != fmt.Sprint(addresses) {
				return fmt.Errorf("the hub advertises %s", urls)
			}
			return nil
		})
		expectFlow(t, moving, moving.Connect(), hubs[0].Connect(), "after.the.update")
		hubs[0].Stop()
		staying.Log.Await("Error trying to connect as leafnode to remote server")
		if name := hubs[1].AwaitLeafs(1)[0].RemoteName; name != moving.Name {
			t.Errorf("%s has moved", name)
		}
	})
	t.Run("spec 02 #115 remotes are reloaded", func(t *testing.T) {
		c := network(t, nil)
		hub, address := addHub(c, "", "")
		spoke, on := addSpoke(c, ""), []string{remote(address, "")}
		for i, remotes := range [][]string{on, {remote(address, "disabled: true")}, on, nil} {
			spoke.Settings.Config = leafBlock("", "", remotes...)
			spoke.Reload()
			hub.AwaitLeafs(1 - i%2)
		}
	})
	t.Run("spec 02 #119 lame duck mode closes the listener", func(t *testing.T) {
		hub, address := addHub(network(t, nil), "", "")
		hub.Node().LameDuck()
		if conn, err := vnet.Local().Dial("tcp", address); err == nil {
			conn.Close()
			t.Error("the listener is open")
		}
	})
}

func TestUnusableLeafOptionsAreRefused(t *testing.T) {
	vnet.Test(t, testUnusableLeafOptionsAreRefused)
}

func testUnusableLeafOptionsAreRefused(t *testing.T) {
	s := network(t, nil).Reserve()
	for config, want := range map[string]string{
		`leafnodes { remotes: [{urls: ["ws://h", "nats://h"]}] }`:                   `mix of websocket and non-websocket`,
		`leafnodes { remotes: [{url: "nats://h", account: X}] }`:                    `cannot find local account "X"`,
		`leafnodes { port: -1, authorization { user: u, password: p, account: X} }`: `cannot find local account "X"`,
		`leafnodes { remotes: [{account: "$G"}] }`:                                  "has no url",
		`leafnodes { port: -1 }, gateway { name: G, port: -1 }`:                     "require a system account",
		`leafnodes { port: -1, advertise: "a:b" }`:                                  "invalid leafnode advertise",
	} {
		s.Settings = settings{Standalone: true, Config: config}
		if err := s.TryStart(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", config, err, want)
		}
		s.Stop()
	}
}
