//go:build integration

package monitoring

import (
	"fmt"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/simkit"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
)

func escaped(text string) string { return url.QueryEscape(text) }

// portOf is the port of a site.
func portOf(site *web.Site) string { return site.URL()[strings.LastIndex(site.URL(), ":")+1:] }

func TestTools(t *testing.T) {
	t.Parallel()
	// What nats-top reads: the questions it asks, and the members it needs of the answers.
	t.Run("spec 04 #109 nats-top runs with every sort order", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "")
		c := several(t, s, 2)[0]
		c.Send("SUB foo 1\r\n")
		c.Sync()
		server := "server_id server_name version uptime now cpu mem slow_consumers in_msgs in_bytes out_msgs out_bytes"
		row := "cid ip port subscriptions pending_bytes in_msgs out_msgs in_bytes out_bytes uptime last_activity"
		for _, sort := range []string{
			"cid", "start", "subs", "pending", "msgs_to", "msgs_from", "bytes_to", "bytes_from", "last", "idle", "uptime", "rtt",
		} {
			for _, subs := range []string{"", "&subs=1"} {
				has(t, site.Object("/varz"), server)
				z := site.Object("/connz?limit=1024&sort=" + sort + subs)
				has(t, z, "num_connections connections")
				for _, c := range web.List(t, z, "connections") {
					has(t, c, row)
					if list := c["subscriptions_list"]; (list != nil) != (subs != "" && c["name"] == "a") {
						t.Errorf("%s%s: subscriptions %v of %v", sort, subs, list, c["name"])
					}
				}
			}
		}
	})
	t.Run("spec 04 #110 responses decode into the nats-server types", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, `server_tags: [a], server_metadata: {b: c}`)
		clients := several(t, s, 3)
		clients[0].Send("SUB foo.* q 1\r\nSUB bar 2\r\nUNSUB 2 7\r\n", wire.Pub("bar", "x"))
		clients[0].Expect(wire.Msg("bar", "2", "x"))
		clients[2].Close()
		closed(t, site, 1)
		for path, shape := range documents {
			for _, fault := range shapes.Check(shape, site.Object(path)) {
				t.Errorf("%s: %s", path, fault)
			}
		}
	})
}

// has expects members.
func has(t *testing.T, o web.Object, members string) {
	t.Helper()
	for name := range strings.FieldsSeq(members) {
		if o[name] == nil {
			t.Errorf("no %s in %v", name, o)
		}
	}
}

// Prometheus' own reader understands the metrics, and finds what happened in them.
func TestMetrics(t *testing.T) {
	t.Parallel()
	s, site := start(t, noSystem+tenants)
	ann := wire.Ready(t, s.Addr(), `"user":"ann","pass":"p"`)
	ann.Send("SUB a 1\r\n", wire.Pub("a", "hello"))
	ann.Expect(wire.Msg("a", "1", "hello"))
	ann.Sync()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(site.Get("/metrics").Body))
	if err != nil {
		t.Fatal(err)
	}
	value := func(name, account string) float64 {
		for _, m := range families[name].GetMetric() {
			labels := make(map[string]string)
			for _, l := range m.GetLabel() {
				labels[l.GetName()] = l.GetValue()
			}
			if labels["account"] == account && len(labels["server_id"]) == 56 {
				return m.GetGauge().GetValue() + m.GetCounter().GetValue()
			}
		}
		t.Errorf("no %s of %q", name, account)
		return -1
	}
	for name, want := range map[string]float64{
		"gnatsd_varz_connections": 1, "gnatsd_varz_in_msgs": 1, "gnatsd_varz_out_bytes": 5, "gnatsd_varz_max_payload": 1 << 20,
		"gnatsd_connz_num_connections": 1, "gnatsd_connz_subscriptions": 1, "gnatsd_subsz_num_subscriptions": 1,
		"gnatsd_routez_num_routes": 0, "gnatsd_leafz_conn_nodes_total": 0, "gnatsd_healthz_status": 0, "gnatsd_varz_version": 1,
	} {
		if got := value(name, ""); got != want {
			t.Errorf("%s is %v, want %v", name, got, want)
		}
	}
	if got := value("gnatsd_accstatz_received_bytes", "A"); got != 5 {
		t.Errorf("received by A: %v", got)
	}
	if got := value("gnatsd_accstatz_current_connections", "B"); got != 0 {
		t.Errorf("connections of B: %v", got)
	}
	for _, name := range []string{"go_goroutines", "process_resident_memory_bytes"} {
		if families[name] == nil {
			t.Errorf("no %s", name)
		}
	}
}

// Every page can be read, and is as it is documented, while a thousand connections come and go; nobody's messages wait for it.
func TestChurn(t *testing.T) {
	t.Parallel()
	s, site := start(t, "max_closed_clients: 1000000") // the crowds go on until every page is read
	steady := wire.Ready(t, s.Addr())
	steady.Send("SUB steady 1\r\n")
	var churn sync.WaitGroup
	var read atomic.Bool // every page, once
	defer read.Store(true)
	var came atomic.Int64
	const crowds, members = 20, 50
	for range crowds {
		churn.Go(func() {
			for n := 0; n < members || !read.Load(); n++ {
				comeAndGo(t, s)
				came.Add(1)
			}
		})
	}
	done := make(chan struct{})
	go func() { churn.Wait(); close(done) }()
	for rounds := 0; ; rounds++ {
		for path, shape := range documents {
			for _, fault := range shapes.Check(shape, site.Object(path)) {
				t.Errorf("%s: %s", path, fault)
			}
		}
		steady.Send(wire.Pub("steady", "x"))
		steady.Expect(wire.Msg("steady", "1", "x"))
		read.Store(true)
		select {
		case <-done:
			site.Until("/connz?state=closed", func(z web.Object) bool { return web.Number(t, z, "total") == came.Load() })
			v := site.Object("/varz")
			if web.Number(t, v, "in_msgs") != int64(rounds+1)+came.Load() || web.Number(t, v, "total_connections") != 1+came.Load() {
				t.Errorf("counted %v messages of %d, %v connections", v["in_msgs"], int64(rounds+1)+came.Load(), v["total_connections"])
			}
			return
		default:
		}
	}
}

var crowdRandom = simkit.Random(1, 1)

// comeAndGo is the life of one client of a crowd.
func comeAndGo(t *testing.T, s *server.Server) {
	c, err := dial(s)
	if err != nil {
		t.Error(err)
		return
	}
	defer c.Close()
	n := crowdRandom.IntN(5)
	fmt.Fprint(c, wire.Login(fmt.Sprintf(`"name":"crowd-%d"`, n)))
	for i := range n {
		fmt.Fprintf(c, "SUB crowd.%d %d\r\n", i, i)
	}
	fmt.Fprint(c, wire.Pub("nobody", "x"), "PING\r\n")
	if err := awaitPong(c); err != nil {
		t.Error(err)
	}
}
