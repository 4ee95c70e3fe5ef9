//go:build integration

package mqtt

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/web"
)

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("no %q in %s", part, text)
		}
	}
}

func TestOperations(t *testing.T) { vnet.Test(t, testOperations) }

func testOperations(t *testing.T) {
	portsDir := t.TempDir()
	options := fmt.Sprintf("ports_file_dir: %q\n", portsDir) + `http: "127.0.0.1:-1"
		no_auth_user: a
		websocket { listen: "127.0.0.1:-1", no_tls: true }
		system_account: SYS
		accounts { A { jetstream: enabled, users: [{user: a, password: pw}] }, SYS { users: [{user: sys, password: pw}] } }`
	b := start(t, "", options)
	site, system := web.Of(b.Server, t), b.nats(t, "sys:pw")
	connection := func(t *testing.T, id string) web.Object {
		t.Helper()
		found := web.List(t, site.Object("/connz?subs=1&mqtt_client="+id), "connections")
		equal(t, "connections", len(found), 1)
		return found[0]
	}
	t.Run("spec 09 #126 monitoring and events name the client", func(t *testing.T) {
		events := subscribe(t, system, "$SYS.ACCOUNT.A.*")
		c := Open(t, b.addr, 4, Connect{ID: "dev1"})
		c.SubscribeAll(Filter{Topic: "#"})
		t.Run("spec 04 #34 MQTT clients in connz", func(t *testing.T) {
			info := connection(t, "dev1")
			equal(t, "connz", []any{info["type"], info["mqtt_client"], info["name"], info["rtt"], info["subscriptions_list"]},
				[]any{"mqtt", "dev1", nil, "0s", []any{">"}})
		})
		t.Run("spec 04 #31 the mqtt_client filter", func(t *testing.T) {
			equal(t, "connections", web.Number(t, site.Object("/connz?mqtt_client=dev2"), "num_connections"), 0)
		})
		c.Disconnect()
		for range 2 {
			contains(t, string(nextMessage(t, events).Data), `"client_type":"mqtt"`, `"client_id":"dev1"`)
		}
		contains(t, fmt.Sprint(site.Object("/varz")["mqtt"]), "port:"+b.addr[len("127.0.0.1:"):])
	})
	t.Run("the ports file has the WebSocket port", func(t *testing.T) {
		port := web.Number(t, site.Object("/varz")["websocket"].(web.Object), "port")
		eventually(t, "the file has the port", func() bool {
			files, _ := filepath.Glob(filepath.Join(portsDir, "*.ports"))
			text, _ := os.ReadFile(strings.Join(files, "")) // it may not exist yet
			return strings.Contains(string(text), fmt.Sprintf(`"websocket":["ws://127.0.0.1:%d"]`, port))
		})
	})
	t.Run("spec 09 #127 only some options can be reloaded", func(t *testing.T) {
		contains(t, b.Reload(b.config("ack_wait: 5s, max_ack_pending: 7", options)).Text, "Reloaded server configuration")
		b.WaitFor("Reloaded: MQTT ack_wait = 5s")
		equal(t, "varz", web.Number(t, site.Object("/varz")["mqtt"].(web.Object), "max_ack_pending"), 7)
		contains(t, b.Reload(b.config("js_domain: other", options)).Text, "config reload not supported for MQTT")
	})
	t.Run("spec 09 #133 DISCONNECT says why the server closes", func(t *testing.T) {
		replaced := Open(t, b.addr, 5, Connect{ID: "twice"})
		kicked := Open(t, b.addr, 5, Connect{ID: "twice"})
		replaced.ExpectDisconnect(0x8e)
		var cid int64
		eventually(t, "the old connection is gone", func() bool {
			open := web.List(t, site.Object("/connz?mqtt_client=twice"), "connections")
			cid = web.Number(t, open[0], "cid")
			return len(open) == 1
		})
		_, err := system.Request("$SYS.REQ.SERVER."+system.ConnectedServerId()+".KICK", fmt.Appendf(nil, `{"cid":%d}`, cid),
			server.Patience)
		must(t, err)
		kicked.ExpectDisconnect(0x98)
		last := b.open(t, 5)
		b.Stop()
		last.ExpectDisconnect(0x8b)
	})
}

func TestAuthCallout(t *testing.T) { vnet.Test(t, testAuthCallout) }

func testAuthCallout(t *testing.T) {
	t.Run("spec 09 #126 the callout gets the client ID", func(t *testing.T) {
		issuer := realm.NewKey(t, nkeys.CreateAccount)
		b := start(t, "", `authorization { users: [{user: auth, password: pw}]
			auth_callout { issuer: `+issuer.Public+`, auth_users: [auth] } }`)
		requests := subscribe(t, b.nats(t, "auth:pw"), "$SYS.REQ.USER.AUTH")
		Dial(t, b.addr, 4).Write(Connect{ID: "dev1", User: "u", Password: "p"}.Encode(4))
		request, err := jwt.DecodeAuthorizationRequestClaims(string(nextMessage(t, requests).Data))
		must(t, err)
		equal(t, "client", []string{request.ClientInformation.Type, request.ClientInformation.MQTT}, []string{"mqtt", "dev1"})
	})
}
