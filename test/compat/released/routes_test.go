//go:build integration

package released

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// listener is the network and address of an HTTP server.
type listener struct{ network, address string }

// httpListeners starts a broker and an account server, and returns their listeners by the names in routes.txt.
func httpListeners(t *testing.T) map[string]listener {
	broker := server.Start(t, server.Options{
		Config: `admin_socket: admin.sock
			streaming { cluster_id: routes }
			jetstream { store_dir: state }
			modules { httpapi { listen: "127.0.0.1:-1" }, declare { streams: [{ name: DECLARED }] } }`,
		Args: append([]string{"--profile", "-1"}, web.AnyPort...),
	})
	const profiling, resolver, httpAPI = "profiling port: ", "resolver: URL(http://", "HTTP API requests on "
	_, apiAddress, _ := strings.Cut(broker.WaitFor(httpAPI).Text, httpAPI)
	profilerPort := strings.TrimPrefix(broker.WaitFor(profiling).Text, profiling)

	accounts := server.Launch(t, server.Options{Listen: "none", Args: []string{
		"account-server", "-hp", "127.0.0.1:-1", "-dir", t.TempDir(), "-operator", realm.New(t).Operator(t.TempDir()),
	}})
	_, url, _ := strings.Cut(accounts.WaitFor(resolver).Text, resolver)
	accountsAddress, _, _ := strings.Cut(url, "/")
	return map[string]listener{
		"monitor":        {"tcp", strings.TrimPrefix(web.Of(broker, t).URL(), "http://")},
		"profiler":       {"tcp", "127.0.0.1:" + profilerPort},
		"admin":          {"unix", broker.Path("admin.sock")},
		"account-server": {"tcp", accountsAddress},
		"httpapi":        {"tcp", apiAddress},
	}
}

// hasRoute reports whether a handler, and not the router, answers a request. A handler may refuse the request.
func (l listener) hasRoute(t *testing.T, method, path string) bool {
	t.Helper()
	client := http.Client{Timeout: server.Patience, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, l.network, l.address)
		},
	}}
	response := must(client.Do(must(http.NewRequest(method, "http://localhost"+path, nil))(t)))(t)
	defer response.Body.Close()
	body := strings.TrimSpace(string(must(io.ReadAll(response.Body))(t)))
	unknownPath := body == "404 page not found" || body == "Unknown profile" || strings.Contains(body, "no such route")
	return response.StatusCode != http.StatusMethodNotAllowed && !unknownPath
}

func TestReleasedRoutesStillAnswer(t *testing.T) {
	t.Parallel()
	listeners := httpListeners(t)
	for name, l := range listeners {
		if l.hasRoute(t, http.MethodGet, "/debug/pprof/absent") || l.hasRoute(t, http.MethodPost, "/absent") {
			t.Errorf("%s answers an unknown path, so a lost route would go unnoticed", name)
		}
	}
	for _, route := range releasedNames(t, "routes") {
		fields := strings.Fields(route)
		if !listeners[fields[0]].hasRoute(t, fields[1], fields[2]) {
			t.Errorf("%s was released and is gone", route)
		}
	}
}
