//go:build integration

package streamingdaemon

import (
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/web"
)

// has checks that an object has exactly these keys, and the values of those that are written as key=value.
func has(t *testing.T, object any, want string) {
	t.Helper()
	o := maps.Clone(object.(map[string]any))
	delete(o, "open_fds") // only on Linux
	delete(o, "max_fds")
	for field := range strings.FieldsSeq(want) {
		key, value, checked := strings.Cut(field, "=")
		got, found := o[key]
		if number, ok := got.(float64); ok {
			got = int64(number)
		}
		if !found || checked && fmt.Sprint(got) != value {
			t.Errorf("want %s in %v", field, object)
		}
		delete(o, key)
	}
	if len(o) > 0 {
		t.Errorf("unexpected keys %v", slices.Sorted(maps.Keys(o)))
	}
}

func TestMonitoring(t *testing.T) {
	t.Parallel()
	doc := howto.Follow(t, 21)
	t.Run("standalone", func(t *testing.T) {
		t.Parallel()
		testMonitoring(t, doc.Dir(t), "MEMORY")
	})
	t.Run("spec 10 scenario 21 a clustered server reports its role", func(t *testing.T) {
		t.Parallel()
		s := doc.Dir(t).Start("-clustered")
		s.WaitFor(ready)
		site := web.Of(s, t)
		has(t, site.Object("/streaming/serverz"), "cluster_id server_id version go state=CLUSTERED role=Leader "+
			"node_id=a now start_time uptime clients subscriptions channels total_msgs total_bytes "+
			"in_msgs in_bytes out_msgs out_bytes")
		has(t, site.Object("/streaming/storez"), "cluster_id server_id now type=RAFT_FILE limits total_msgs total_bytes")
	})
}

func TestMonitoringOnEveryStore(t *testing.T) {
	t.Parallel()
	if !testsize.Full() {
		t.Skip("runs at full size")
	}
	doc := howto.Read(t, 21)
	t.Run("file", func(t *testing.T) {
		t.Parallel()
		testMonitoring(t, doc.Dir(t), "FILE", "-st", "file", "-dir", t.TempDir())
	})
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		testMonitoring(t, doc.Dir(t), "SQL", "-st", "sql",
			"-sql_driver", "sqlite", "-sql_source", filepath.Join(t.TempDir(), "stan.db"))
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		testMonitoring(t, doc.Dir(t), "SQL", "-st", "sql",
			"-sql_driver", "postgres", "-sql_source", dbserver.Postgres.Start(t).DSN)
	})
}

func testMonitoring(t *testing.T, d *howto.Dir, storeType string, flags ...string) {
	s := d.Start("-m 8222", func(o *server.Options) { o.Args = append(o.Args, flags...) })
	s.WaitFor("STREAM: " + ready)
	site := web.Of(s, t)
	me, other := connect(t, s.URL(""), "test-cluster", "me"), connect(t, s.URL(""), "test-cluster", "a")
	durable := subscribe(t, me, "foo", "", stan.DurableName("dur"))
	for range 10 {
		subscribe(t, other, "foo", "")
	}
	subscribe(t, other, "bar", "")
	publish(t, me, "foo", 1, 1)
	durable.expect(1)
	site.Until("/streaming/serverz", func(o web.Object) bool { return web.Number(t, o, "out_msgs") == 11 })
	for _, page := range []string{"serverz", "storez", "clientsz", "channelsz"} {
		d.Run(page)
	}
	const list = "cluster_id=test-cluster server_id now total=2 "
	get := func(path string) map[string]any { return site.Object("/streaming/" + path) }

	t.Run("spec 08 #107 paging and order and JSONP", func(t *testing.T) {
		has(t, get("channelsz?limit=1&offset=1"), list+"offset=1 limit=1 count=1 names=[foo]")
		has(t, get("channelsz?limit=1&offset=-1"), list+"offset=0 limit=1 count=1 names=[bar]")
		has(t, get("channelsz?limit=x&offset=100"), list+"offset=100 limit=1024 count=0")
		has(t, get("clientsz?offset=2&limit=9223372036854775807"), list+"offset=2 limit count=0 clients=[]")
		has(t, web.List(t, get("clientsz?limit=1&offset=1"), "clients")[0], "id=me hb_inbox subs_count=1")
		for _, page := range []string{"serverz", "storez", "clientsz", "channelsz"} {
			a := site.Get("/streaming/" + page + "?callback=f")
			if !strings.HasPrefix(a.Body, "f({\n  \"cluster_id\"") || a.Header.Get("Content-Type") != "application/javascript" {
				t.Errorf("%s: %v", page, a)
			}
		}
		if site.Request("GET", "/streaming/serverz?callback=alert(1)").Status != http.StatusBadRequest ||
			site.Request("GET", "/streaming/").Status != http.StatusNotFound ||
			!strings.Contains(site.Get("/streaming").Body, "streaming/channelsz") {
			t.Error("a bad callback or path was served, or the index was not")
		}
	})
	t.Run("spec 08 #108 unknown names are not found", func(t *testing.T) {
		site.Refused("/streaming/clientsz?client=zz", http.StatusNotFound, "Client zz not found\n")
		site.Refused("/streaming/channelsz?channel=<b>", http.StatusNotFound, "Channel <b> not found\n")
	})
	t.Run("spec 08 #109 only subs 1 adds subscriptions", func(t *testing.T) {
		has(t, get("channelsz?subs=1"), list+"offset limit count=2 channels")
		has(t, get("channelsz?subs=true"), list+"offset limit count=2 names")
		has(t, get("channelsz?subs=2&channel=bar"), "name=bar msgs=0 bytes=0 first_seq=0 last_seq=0 subs_count=1")
	})
	t.Run("metrics have the names of the exporter", func(t *testing.T) {
		text := site.Get("/metrics").Body
		for name, want := range map[string]int{
			"nss_server_clients{": 1, "nss_chan_last_seq{": 2, "nss_chan_subs_last_sent{": 12,
		} {
			if got := strings.Count(text, name); got != want {
				t.Errorf("%d series of %s, want %d", got, name, want)
			}
		}
	})
	t.Run("spec 10 scenario 21 monitoring endpoints of the streaming server", func(t *testing.T) {
		has(t, get("serverz"), "cluster_id=test-cluster server_id version=0.25.6 go state=STANDALONE now start_time uptime "+
			"clients=2 subscriptions=12 channels=2 total_msgs=1 total_bytes in_msgs=1 in_bytes out_msgs=11 out_bytes")
		has(t, get("storez"), "cluster_id server_id now type="+storeType+" limits total_msgs=1 total_bytes")
		has(t, get("storez")["limits"],
			"max_channels=100 max_msgs=1000000 max_bytes=1024000000 max_age=0 max_subscriptions=1000 max_inactivity=0")
		has(t, get("clientsz"), list+"offset=0 limit=1024 count=2 clients")
		const subscription = "client_id=me inbox ack_inbox durable_name=dur is_durable=true max_inflight=1024 " +
			"ack_wait=3600 last_sent=1 pending_count=1 is_stalled=false is_offline="
		byChannel := get("clientsz?client=me&subs=1")["subscriptions"].(map[string]any)
		has(t, web.List(t, byChannel, "foo")[0], subscription+"false")
		has(t, get("channelsz?channel=foo"), "name=foo msgs=1 bytes first_seq=1 last_seq=1 subs_count=11")
		must(t, me.Close())
		has(t, web.List(t, get("channelsz?channel=foo&subs=1"), "subscriptions")[10], subscription+"true")
		site.Refused("/streaming/clientsz?client=me", http.StatusNotFound, "Client me not found\n")
		if a := site.Request("GET", "/streaming/isFTActive"); a.Status != http.StatusNoContent || a.Body != "" {
			t.Error(a)
		}
	})
}

func TestMonitoredLimits(t *testing.T) {
	t.Parallel()
	t.Run("spec 08 #110 limits in nanoseconds after inheritance", func(t *testing.T) {
		s := start(t, server.Options{Args: web.AnyPort, Config: `store_limits {
			max_age: "1h", channels { "foo.>" { max_msgs: 4, max_inactivity: "2m" }, "foo.bar" { max_age: "0s" } } }`})
		limits := web.Of(s, t).Object("/streaming/storez")["limits"].(map[string]any)
		channels := limits["channels"].(map[string]any)
		inherited := fmt.Sprint("max_msgs=4 max_bytes max_subscriptions=1000 max_inactivity=", int64(2*time.Minute))
		has(t, channels["foo.>"], fmt.Sprint(inherited, " max_age=", int64(time.Hour)))
		has(t, channels["foo.bar"], inherited+" max_age=0")
		s.WaitFor("STREAM: Store limits: channels 100; for each: subscriptions 1000, messages 1000000, " +
			"bytes 1024000000, age 1h0m0s, inactivity unlimited")
		s.WaitFor(`STREAM: Limits of "foo.bar": subscriptions 1000, messages 4, bytes 1024000000, age unlimited, ` +
			"inactivity 2m0s")
	})
}

func TestTraceLogsEveryMessage(t *testing.T) {
	t.Parallel()
	s := start(t, args("-SV"))
	c := connect(t, s.URL(""), "test-cluster", "me")
	publish(t, c, "foo", 1, 1)
	durable := subscribe(t, c, "foo", "", stan.DurableName("d"))
	durable.expect(1)
	must(t, durable.Close())
	ack(t, subscribe(t, c, "foo", "", stan.DurableName("d")).expect(1)...)
	s.WaitForAt("TRC", `STREAM: [Client:me] Received message from publisher subj="foo"`)
	for _, event := range []string{"Delivering", "Redelivering", "Processing ack for"} {
		s.WaitForAt("TRC", "STREAM: [Client:me] "+event+` msg subject="foo", seq=1`)
	}
	if strings.Contains(s.Stderr(), "<<-") {
		t.Error("NATS traces its protocol too")
	}
}
