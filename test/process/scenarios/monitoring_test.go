//go:build integration

package scenarios

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/web"
)

func TestMonitoring(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 2 monitoring endpoints for a web page", func(t *testing.T) {
		t.Parallel()
		d := howto.Follow(t, 2).Dir(t)
		s := d.Start("-m 8222")
		inOrder(t, s, "Starting http monitor on 127.0.0.1:", "Listening for client connections on 127.0.0.1:", "Server is ready")
		site := web.Of(s, t)
		a := natsgo.Connect(t, s.URL(""), nats.Name("a"))
		natsgo.Subscribe(t, a, "hello.world")
		b := natsgo.Connect(t, s.URL(""), nats.Name("b"))
		natsgo.Subscribe(t, b, "hello.world")
		natsgo.Subscribe(t, b, "foo")

		index := site.Get("/")
		for _, page := range []string{"varz", "connz", "routez", "subsz", "gatewayz", "leafz", "accountz", "jsz", "healthz"} {
			if !strings.Contains(index.Body, `href="./`+page+`"`) {
				t.Errorf("the index has no link to %s", page)
			}
			site.Get("/" + page)
		}
		t.Run("rows", func(t *testing.T) { rows(t, site) })
		t.Run("callback", func(t *testing.T) { callbacks(t, site) })
		t.Run("spec 10 #3 differences from older servers", func(t *testing.T) { olderNames(t, site) })
		d.Fails("-ms 8223")
		d.Fails("-ms 8224")
		for _, page := range []string{"healthz", "connz", "callback"} {
			d.Run(page)
		}
		t.Run("crowd", func(t *testing.T) { crowd(t, s, site) })
	})
}

// inOrder expects lines one behind the other.
func inOrder(t *testing.T, s *server.Server, texts ...string) {
	t.Helper()
	at := -1
	for _, text := range texts {
		i := slices.IndexFunc(s.Log(), func(l server.Line) bool { return strings.HasPrefix(l.Text, text) })
		if i <= at {
			t.Errorf("%q stands in line %d, the one before it in line %d", text, i, at)
		}
		at = i
	}
}

// rows looks at the connections of two clients, the second of which has more subscriptions.
func rows(t *testing.T, site *web.Site) {
	z := site.Object("/connz")
	for name, want := range map[string]int64{"num_connections": 2, "total": 2, "offset": 0, "limit": 1024} {
		if got := web.Number(t, z, name); got != want {
			t.Errorf("%s is %d, want %d", name, got, want)
		}
	}
	z = site.Object("/connz?limit=1&offset=1&subs=1")
	list := web.List(t, z, "connections")
	if len(list) != 1 || web.Number(t, z, "total") != 2 || list[0]["name"] != "b" || len(list[0]["subscriptions_list"].([]any)) != 2 {
		t.Errorf("the second page: %v", z)
	}
	if list := web.List(t, site.Object("/connz?limit=1&offset=1"), "connections"); list[0]["name"] != "b" || list[0]["subscriptions_list"] != nil {
		t.Errorf("the second page without subscriptions: %v", list)
	}
	if list := web.List(t, site.Object("/connz?sort=subs"), "connections"); list[0]["name"] != "b" {
		t.Errorf("by subscriptions: %v", list)
	}
	h := site.Get("/connz").Header
	if h.Get("Content-Type") != "application/json" || h.Get("Access-Control-Allow-Origin") != "*" {
		t.Errorf("headers %v", h)
	}
}

// callbacks asks for JSONP.
func callbacks(t *testing.T, site *web.Site) {
	for path, name := range map[string]string{"/connz": "cb", "/varz": "jQuery111_42", "/subsz": "app.on_varz"} {
		a := site.Get(path + "?callback=" + name)
		if !strings.HasPrefix(a.Body, name+"({") || !strings.HasSuffix(a.Body, "})") || a.Header.Get("Content-Type") != "application/javascript" {
			t.Errorf("%s with a callback: %v, %.60q", path, a.Header, a.Body)
		}
	}
	if a := site.Request(http.MethodGet, "/varz?callback=alert(1)//"); a.Status != http.StatusBadRequest || strings.Contains(a.Body, "alert") {
		t.Errorf("a script as callback: status %d, %q", a.Status, a.Body)
	}
}

// olderNames looks for the names of members that readers of either generation know, one row of the table after the other.
func olderNames(t *testing.T, site *web.Site) {
	v, z := site.Object("/varz"), site.Object("/subsz")
	row := web.List(t, site.Object("/connz?subs=1"), "connections")[0]
	routes := site.Object("/routez?subs=1")
	for _, have := range []struct {
		what    string
		in      web.Object
		members string
	}{
		{"/varz auth_required", v, "auth_required"},
		{"/varz ssl_required", v, "ssl_required"},
		{"/varz ssl_timeout", v, "ssl_timeout tls_timeout"},
		{"/varz limits", v, "max_payload max_connections ping_interval ping_max http_port max_control_line start now uptime"},
		{"/varz figures", v, "mem cores cpu connections routes remotes in_msgs out_msgs in_bytes out_bytes slow_consumers"},
		{"/connz pending_size", row, "pending_size pending_bytes"},
		{"/connz row", row, "cid ip port in_msgs out_msgs in_bytes out_bytes subscriptions lang version subscriptions_list"},
		{"/routez num_routes", routes, "num_routes routes"},
		{"/subsz stats_time", z, "stats_time now"},
		{"/subsz figures", z, "num_subscriptions num_cache num_inserts num_removes num_matches cache_hit_rate max_fanout avg_fanout"},
		{"/subz", site.Object("/subz"), "num_subscriptions total"},
		{"/subscriptionsz", site.Object("/subscriptionsz"), "num_subscriptions total"},
	} {
		t.Run(have.what, func(t *testing.T) {
			for name := range strings.FieldsSeq(have.members) {
				if _, ok := have.in[name]; !ok {
					t.Errorf("no %s", name)
				}
			}
		})
	}
	if v["auth_required"] != false || v["ssl_required"] != false || v["ssl_timeout"] != v["tls_timeout"] ||
		row["pending_size"] != row["pending_bytes"] || z["stats_time"] != z["now"] {
		t.Errorf("two names of the same differ: %v, %v, %v", v, row, z)
	}
}

// crowd asks for every page many times while clients connect and leave, and somebody goes on publishing.
func crowd(t *testing.T, s *server.Server, site *web.Site) {
	steady := natsgo.Connect(t, s.URL(""))
	sub := natsgo.Subscribe(t, steady, "steady")
	before := site.Object("/varz")
	var others sync.WaitGroup
	for range 20 {
		others.Go(func() {
			for range testsize.Pick(10, 50) {
				nc, err := nats.Connect(s.URL(""), nats.Timeout(natsgo.Patience), nats.NoReconnect())
				if err != nil {
					t.Error(err)
					return
				}
				nc.Close()
			}
		})
	}
	published, slow := 0, 0
	for range testsize.Pick(20, 100) {
		for _, page := range []string{"varz", "connz?state=all&subs=1", "routez", "subsz?subs=1", "gatewayz", "leafz", "accountz", "accstatz", "jsz", "healthz", "metrics"} {
			site.Get("/" + page)
		}
		start := time.Now()
		natsgo.Publish(t, steady, "steady", "x")
		natsgo.Expect(t, sub, "steady", "x")
		published++
		if time.Since(start) > time.Second {
			slow++
		}
	}
	if slow > published/10 { // a busy machine delays a few
		t.Errorf("%d of %d messages took more than a second", slow, published)
	}
	others.Wait()
	after := site.Object("/varz")
	for _, name := range []string{"in_msgs", "out_msgs", "in_bytes", "out_bytes"} {
		if grew := web.Number(t, after, name) - web.Number(t, before, name); grew != int64(published) {
			t.Errorf("%s grew by %d, want %d", name, grew, published)
		}
	}
}
