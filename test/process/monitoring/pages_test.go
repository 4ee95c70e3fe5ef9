//go:build integration && unix

package monitoring

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestSubsz(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #45 subsz statistics and list and test", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, noSystem+tenants)
		ann, cat := wire.Ready(t, s.Addr(), `"user":"ann","pass":"p"`), wire.Ready(t, s.Addr(), `"user":"cat","pass":"p"`)
		ann.Send("SUB foo.bar 1\r\nSUB foo.* q 2\r\nSUB other 3\r\n", wire.Pub("foo.bar", "x"), wire.Pub("foo.bar", "x"))
		ann.ExpectSet(wire.Msg("foo.bar", "1", "x"), wire.Msg("foo.bar", "2", "x"), wire.Msg("foo.bar", "1", "x"), wire.Msg("foo.bar", "2", "x"))
		ann.Sync()
		cat.Send("SUB foo.> 7\r\n")
		cat.Sync()
		z := site.Object("/subsz")
		for name, want := range map[string]int64{
			"num_subscriptions": 4, "num_inserts": 4, "num_removes": 0, "max_fanout": 2, "num_cache": 1, "total": 0, "offset": 0, "limit": 1024,
		} {
			if got := web.Number(t, z, name); got != want {
				t.Errorf("%s is %d, want %d", name, got, want)
			}
		}
		if text(z, "cache_hit_rate") != "0.5" || text(z, "avg_fanout") != "2" || z["subscriptions_list"] != nil || z["now"] != z["stats_time"] {
			t.Errorf("statistics %v", z)
		}
		z = site.Object("/subsz?subs=1")
		list := web.List(t, z, "subscriptions_list")
		if web.Number(t, z, "total") != 4 || len(list) != 4 || list[0]["account"] != "A" || list[0]["account_tag"] != "A" || list[1]["qgroup"] != "q" ||
			list[3]["subject"] != "foo.>" || list[3]["account"] != "B" {
			t.Errorf("list %v", z)
		}
		for query, want := range map[string][]string{
			"test=foo.bar": {"1", "2", "7"}, "test=foo.bar.baz": {"7"}, "test=nothing": {}, "test=foo.bar&acc=A": {"1", "2"},
			"acc=B": {"7"}, "limit=2&offset=1": {"2", "3"}, "offset=9": {}, "limit=-1&offset=-1": {"1", "2", "3", "7"},
		} {
			got := []string{}
			z := site.Object("/subsz?subs=1&" + query)
			if z["subscriptions_list"] != nil {
				for _, sub := range web.List(t, z, "subscriptions_list") {
					got = append(got, text(sub, "sid"))
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: %v, want %v", query, got, want)
			}
		}
		for _, subject := range []string{"foo.*", "foo.>", "foo..bar", "."} {
			site.Refused("/subsz?test="+escaped(subject), http.StatusBadRequest, "invalid test subject, must be valid publish subject: "+subject)
		}
	})
	t.Run("spec 04 #46 subsz for an unknown account is empty", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "")
		several(t, s, 1)[0].Send("SUB a 1\r\n")
		z := site.Object("/subsz?subs=1&acc=nobody")
		for name, value := range z {
			if n, ok := value.(json.Number); ok && name != "limit" && n.String() != "0" {
				t.Errorf("%s is %v", name, n)
			}
		}
	})
}

func TestAccounts(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #47 accountz lists accounts", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, tenants)
		z := site.Object("/accountz")
		if list, ok := z["accounts"].([]any); !ok || !slices.Equal(list, []any{"$G", "$SYS", "A", "B"}) || z["system_account"] != "$SYS" || z["account_detail"] != nil {
			t.Errorf("accounts %v", z)
		}
		site.Refused("/accountz?acc=x", http.StatusBadRequest, "Account x does not exist")
		ann := wire.Ready(t, s.Addr(), `"user":"ann","pass":"p"`)
		ann.Send("SUB a 1\r\nSUB b 2\r\n")
		ann.Sync()
		detail := site.Object("/accountz?acc=A")["account_detail"].(web.Object)
		if detail["account_name"] != "A" || web.Number(t, detail, "client_connections") != 1 || web.Number(t, detail, "subscriptions") != 2 || detail["is_system"] != nil {
			t.Errorf("account A: %v", detail)
		}
		if system := site.Object("/accountz?acc=$SYS")["account_detail"].(web.Object); system["is_system"] != true {
			t.Errorf("the system account: %v", system)
		}
		_, without := start(t, "no_system_account: true")
		if z := without.Object("/accountz"); z["system_account"] != nil {
			t.Errorf("without a system account: %v", z)
		}
	})
	t.Run("spec 04 #49 accstatz omits idle accounts", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, tenants)
		if list := web.List(t, site.Object("/accstatz"), "account_statz"); len(list) != 0 {
			t.Errorf("idle accounts %v", list)
		}
		ann := wire.Ready(t, s.Addr(), `"user":"ann","pass":"p"`)
		ann.Send("SUB a 1\r\nSUB a 2\r\n", wire.Pub("a", "hello"))
		ann.ExpectSet(wire.Msg("a", "1", "hello"), wire.Msg("a", "2", "hello"))
		ann.Sync()
		list := web.List(t, site.Object("/accstatz"), "account_statz")
		if len(list) != 1 {
			t.Fatalf("accounts %v", list)
		}
		a := list[0]
		in, out := a["received"].(web.Object), a["sent"].(web.Object)
		if a["acc"] != "A" || a["name"] != "A" || text(a, "conns") != "1" || text(a, "total_conns") != "1" || text(a, "num_subscriptions") != "2" ||
			text(in, "msgs") != "1" || text(in, "bytes") != "5" || text(out, "msgs") != "2" || text(out, "bytes") != "10" {
			t.Errorf("account A: %v", a)
		}
		all := site.Object("/accstatz?unused=1")
		if list := web.List(t, all, "account_statz"); len(list) != 4 {
			t.Errorf("all accounts %v", list)
		}
		for _, fault := range shapes.Check("accstatz", all) {
			t.Error(fault)
		}
	})
}

func TestHealth(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #56 healthz reports ok", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, "")
		for _, query := range []string{"", "?js-enabled-only=1", "?js-server-only=1", "?js-enabled=true", "?details=1", "?account=x&stream=y&consumer=z"} {
			if a := site.Get("/healthz" + query); a.Body != `{"status":"ok"}` {
				t.Errorf("%s: %s", query, a.Body)
			}
		}
	})
	t.Run("spec 04 #57 healthz options need their parents", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, "")
		for query, body := range map[string]string{
			"stream=S":             `{"status":"error","error":"\"account\" must not be empty when checking stream health"}`,
			"account=A&consumer=C": `{"status":"error","error":"\"stream\" must not be empty when checking consumer health"}`,
			"stream=S&details=1":   `{"status":"error","errors":[{"type":"BAD_REQUEST","error":"\"account\" must not be empty when checking stream health"}]}`,
		} {
			a := site.Request(http.MethodGet, "/healthz?"+query)
			if a.Status != http.StatusBadRequest || a.Body != body || a.Header.Get("Content-Type") != "application/json" {
				t.Errorf("%s: status %d, %s", query, a.Status, a.Body)
			}
		}
	})
	t.Run("spec 04 #58 healthz reports unknown assets", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "jetstream { store_dir: state }\n")
		js, err := natsgo.Connect(t, s.URL("")).JetStream()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := js.AddStream(&nats.StreamConfig{Name: "S"}); err != nil {
			t.Fatal(err)
		}
		for query, text := range map[string]string{
			"account=X":                      `{"type":"ACCOUNT","account":"X","error":"JetStream account \"X\" not found"}`,
			"account=$G&stream=T":            `{"type":"STREAM","account":"$G","stream":"T","error":"JetStream stream \"T\" not found on account \"$G\""}`,
			"account=$G&stream=S&consumer=C": `{"type":"CONSUMER","account":"$G","stream":"S","consumer":"C","error":"JetStream consumer \"C\" not found for stream \"S\" on account \"$G\""}`,
		} {
			_, told, _ := strings.Cut(strings.TrimSuffix(text, "}"), `"error":`)
			for more, body := range map[string]string{"": `{"status":"unavailable","error":` + told + `}`, "&details=1": `{"status":"error","errors":[` + text + `]}`} {
				a := site.Request(http.MethodGet, "/healthz?"+query+more)
				if a.Status != http.StatusNotFound || a.Body != body {
					t.Errorf("%s: status %d, %s, want %s", query+more, a.Status, a.Body, body)
				}
			}
			if a := site.Get("/healthz?js-enabled-only=1&" + query); a.Body != `{"status":"ok"}` {
				t.Errorf("%s: %s", query, a.Body)
			}
		}
		for _, query := range []string{"", "?account=$G&stream=S", "?js-server-only=1"} {
			if a := site.Get("/healthz" + query); a.Body != `{"status":"ok"}` {
				t.Errorf("%s: %s", query, a.Body)
			}
		}
	})
	t.Run("spec 04 #59 healthz fails in lame duck mode", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "")
		several(t, s, 1)
		s.Signal(syscall.SIGUSR2)
		s.WaitFor("Entering lame duck mode")
		const down = `failed to be ready for connections after 1ms: server`
		for query, body := range map[string]string{
			"": `{"status":"error","error":"` + down + `"}`, "?details=1": `{"status":"error","errors":[{"type":"CONNECTION","error":"` + down + `"}]}`,
		} {
			a := site.Request(http.MethodGet, "/healthz"+query)
			if a.Status != http.StatusInternalServerError || a.Body != body {
				t.Errorf("%s: status %d, %s", query, a.Status, a.Body)
			}
		}
		// Everything else can still be seen.
		if z := site.Object("/connz"); len(web.List(t, z, "connections")) != 1 {
			t.Errorf("connections %v", z)
		}
		s.Signal(syscall.SIGINT)
		s.Wait()
	})
}

func TestWithoutPeers(t *testing.T) {
	t.Parallel()
	_, site := start(t, "")
	t.Run("spec 04 #50 jsz without JetStream reports disabled", func(t *testing.T) {
		z := site.Object("/jsz")
		if z["disabled"] != true {
			t.Errorf("%v", z)
		}
		for _, fault := range shapes.Check("jsz", z) {
			t.Error(fault)
		}
	})
	t.Run("jsz of leaders only", func(t *testing.T) {
		site.Refused("/jsz?leader-only=1", 400, "filtered response: not leader")
	})
	t.Run("spec 04 #61 ipqueuesz lists queues on request", func(t *testing.T) {
		for _, query := range []string{"", "?queues=x"} {
			if a := site.Get("/ipqueuesz" + query); a.Body != "{}" {
				t.Errorf("%s: %s", query, a.Body)
			}
		}
		site.Object("/ipqueuesz?all=1")
		_, site := start(t, "jetstream: enabled")
		queues := site.Object("/ipqueuesz?all=1&queues=JetStream")
		if len(queues) != 2 {
			t.Errorf("%v", queues)
		}
		for name, q := range queues {
			if encoded(t, q) != `{"pending":0}` {
				t.Errorf("%s: %v", name, q)
			}
		}
		if a := site.Get("/ipqueuesz"); a.Body != "{}" {
			t.Errorf("idle queues are told of: %s", a.Body)
		}
	})
	// What is said of other servers is empty, not missing.
	for path, want := range map[string]web.Object{
		"/routez":   {"num_routes": json.Number("0"), "routes": []any{}},
		"/gatewayz": {"outbound_gateways": web.Object{}, "inbound_gateways": web.Object{}},
		"/leafz":    {"leafnodes": json.Number("0"), "leafs": []any{}},
	} {
		got := site.Object(path)
		for name, value := range want {
			if a, b := encoded(t, got[name]), encoded(t, value); a != b {
				t.Errorf("%s: %s is %s, want %s", path, name, a, b)
			}
		}
	}
	for _, query := range []string{"", "?acc=$SYS", "?group=_meta_"} {
		site.Refused("/raftz"+query, http.StatusNotFound, "No Raft nodes registered")
	}
}

func encoded(t *testing.T, value any) string {
	t.Helper()
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// An answer under way is finished before the server ends, and the port is free then.
func TestEnd(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Args: []string{"-m", strconv.Itoa(freeport.Port(t))}})
	site := web.Of(s, t)
	site.Get("/varz")
	if code := s.Stop(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	if _, err := site.Ask(http.MethodGet, "/varz"); err == nil {
		t.Error("monitoring outlives the server")
	}
	again := server.Launch(t, server.Options{Listen: "none", Args: []string{"-a", "127.0.0.1", "-p", "-1", "-m", portOf(site)}})
	again.WaitFor("Server is ready")
	second := server.Launch(t, server.Options{Listen: "none", Args: []string{"-a", "127.0.0.1", "-p", "-1", "-m", portOf(site)}})
	if code := second.Wait(); code != 1 {
		t.Errorf("with the port in use: exit code %d", code)
	}
	second.WaitForAt("FTL", "Can't start monitoring: can't listen to the monitor port: ")
}
