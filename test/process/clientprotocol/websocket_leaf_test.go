//go:build integration

package clientprotocol

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

const hubConfig = "leafnodes { listen: \"127.0.0.1:-1\", authorization { timeout: 30 } }\n"

func spoke(t *testing.T, url, options string) *testcluster.Server {
	t.Helper()
	return testcluster.Start(t, testcluster.Options{}).Add(testcluster.Settings{Standalone: true, Config: fmt.Sprintf(
		"%sserver_name: spoke\nleafnodes { remotes: [{url: %q, first_info_timeout: 30s\n%s}] }",
		monitoring, url, options)})
}

func TestWebSocketLeafNodes(t *testing.T) {
	all := cases{
		"spec 09 #44 the request names the path and the extensions": func(t *testing.T) {
			listener := must(net.Listen("tcp", "127.0.0.1:0"))(t)
			defer listener.Close()
			s := spoke(t, "ws://"+listener.Addr().String()+"/foo", "ws_compression: true, ws_no_masking: true")
			conn := must(listener.Accept())(t)
			defer conn.Close()
			r := must(http.ReadRequest(bufio.NewReader(conn)))(t)
			equal(t, []string{r.RequestURI, r.Header.Get("Nats-No-Masking"), r.Header.Get("Sec-WebSocket-Extensions")},
				[]string{"/foo/leafnode", "true",
					"permessage-deflate; server_no_context_takeover; client_no_context_takeover"})
			fmt.Fprint(conn, "HTTP/1.1 404 Not Found\r\n\r\n")
			s.Log.Await(`invalid websocket connection: status "404 Not Found"`)
		},
		"spec 09 #45 a leaf node logs in as LEAFNODE_WS": func(t *testing.T) {
			hub := startWebSocket(t, noTLS+"no_auth_user: wsleaf", hubConfig+users+"no_auth_user: tcp")
			spoke(t, "ws://leaf:p@"+address(hub), "")
			hub.Log.Await(`authentication error - User "leaf"`)
			hub.AwaitLeafs(0)
			spoke(t, "ws://"+address(hub), "")
			hub.AwaitLeafs(1)
		},
		"a leaf node moves to a WebSocket address that it has learned": func(t *testing.T) {
			clustered := webSocketSettings(noTLS, hubConfig)
			clustered.Standalone = false
			hubs := testcluster.Start(t, testcluster.Options{Servers: 2, Settings: clustered}).Servers
			spoke(t, "ws://"+address(hubs[0]), "").AwaitLeafs(1)
			hubs[0].Stop()
			equal(t, hubs[1].AwaitLeafs(1)[0].WebSocket, true)
		},
	}
	for name, options := range map[string]string{
		"spec 07 #102 messages cross ws":                           "",
		"spec 07 #102 messages cross ws with deflate":              "ws_compression: true",
		"spec 07 #102 messages cross unmasked ws and S2 stays off": "ws_no_masking: true\ncompression: s2_fast",
		"spec 07 #102 messages cross wss with deflate":             "ws_compression: true",
	} {
		all[name] = func(t *testing.T) {
			scheme, block, remote := "ws://", compression, options
			if strings.Contains(name, "wss") {
				ca := certstest.NewAuthority(t, "ca")
				scheme, block = "wss://", "compression: true\ntls {"+ca.Issue(t, certstest.Localhost()).Fields()+"}"
				remote += "\ntls { timeout: 30, ca_file: '" + ca.File + "' }"
			}
			hub := startWebSocket(t, block, hubConfig+monitoring)
			s := spoke(t, scheme+address(hub)+"/a/", remote)
			for _, side := range []*testcluster.Server{s, hub} {
				side.AwaitLeafs(1)
				link := first(monitor(t, side, "/leafz")["leafs"])
				equal(t, link["websocket"], true)
				equal(t, link["compression"], "off")
			}
			exchange(t, s.Connect(), hub.Connect(), func() { s.AwaitLeafInterest("data", 1) })
			exchange(t, hub.Connect(), s.Connect(), func() { hub.AwaitLeafInterest("data", 1) })
		}
	}
	all.run(t)
}
