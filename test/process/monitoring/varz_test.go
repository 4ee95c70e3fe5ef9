//go:build integration

package monitoring

import (
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestVarz(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #13 varz has all fixed fields", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, "")
		v := site.Object("/varz")
		for _, fault := range shapes.Check("varz", v) {
			t.Error(fault)
		}
		for _, name := range []string{"cluster", "gateway", "leaf", "mqtt", "websocket", "jetstream"} {
			if o, ok := v[name].(web.Object); !ok || len(o) > 0 {
				t.Errorf("%s is %v", name, v[name])
			}
		}
		if v["version"] != "2.15.3" || v["http_base_path"] != "" || v["system_account"] != "$SYS" {
			t.Errorf("version %v, base path %q, system account %v", v["version"], v["http_base_path"], v["system_account"])
		}
		if flags := v["feature_flags"].(web.Object); len(flags) != 4 || flags["js_raft_delete_range"] != true {
			t.Errorf("feature flags %v", flags)
		}
	})
	t.Run("spec 04 #14 units of durations in varz", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, "ping_interval: 30s, write_deadline: 1500ms, authorization { timeout: 1.5, user: a, password: b }")
		v := site.Object("/varz")
		if web.Number(t, v, "ping_interval") != int64(30*time.Second) || web.Number(t, v, "write_deadline") != int64(1500*time.Millisecond) {
			t.Errorf("ping_interval %v, write_deadline %v", v["ping_interval"], v["write_deadline"])
		}
		if text(v, "auth_timeout") != "1.5" || text(v, "tls_timeout") != "2" || v["auth_required"] != true {
			t.Errorf("auth_timeout %v, tls_timeout %v, auth_required %v", v["auth_timeout"], v["tls_timeout"], v["auth_required"])
		}
	})
	t.Run("spec 04 #17 varz statistics start at zero", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, "")
		v := site.Object("/varz")
		for name, shape := range map[string]string{"slow_consumer_stats": "kinds", "stale_connection_stats": "kinds", "disk_io_wait_stats": "waits"} {
			for _, fault := range shapes.Check(shape, v[name]) {
				t.Error(fault)
			}
			for member, n := range v[name].(web.Object) {
				if text(v[name].(web.Object), member) != "0" {
					t.Errorf("%s.%s is %v", name, member, n)
				}
			}
		}
	})
	t.Run("spec 04 #18 server tags are lower-cased", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, `server_tags: ["Foo:BAR", " az:1 "], server_metadata: {Rack: "R7"}, server_name: edge`)
		v := site.Object("/varz")
		if tags, ok := v["tags"].([]any); !ok || !slices.Equal(tags, []any{"foo:bar", "az:1"}) {
			t.Errorf("tags %v", v["tags"])
		}
		if v["metadata"].(web.Object)["Rack"] != "R7" || v["server_name"] != "edge" {
			t.Errorf("metadata %v, name %v", v["metadata"], v["server_name"])
		}
	})
	t.Run("spec 04 #21 request statistics include the current request", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, "")
		for want := range int64(3) {
			if got := web.Number(t, site.Object("/varz")["http_req_stats"].(web.Object), "/varz"); got != want+1 {
				t.Errorf("request %d: counted %d", want+1, got)
			}
		}
	})
}

// text is a member as it is written.
func text(o web.Object, name string) string {
	if s, ok := o[name].(interface{ String() string }); ok {
		return s.String()
	}
	s, _ := o[name].(string)
	return s
}

// What clients send and are sent is counted, and asking for it is not.
func TestVarzCounts(t *testing.T) {
	t.Parallel()
	s, site := start(t, noSystem)
	const headers = `"headers":true`
	first, second := wire.Ready(t, s.Addr(), headers), wire.Ready(t, s.Addr(), headers)
	first.Send("SUB a 1\r\nSUB a q 2\r\n")
	first.Sync()
	second.Send("SUB a 1\r\n", wire.Pub("a", "hello"), wire.HPub("a", "NATS/1.0\r\n\r\n", "hi"), wire.Pub("b", ""))
	second.Expect(wire.Msg("a", "1", "hello"), wire.HMsg("a 1", "NATS/1.0\r\n\r\n", "hi"))
	second.Sync()
	first.Close()
	v := site.Until("/varz", func(v web.Object) bool { return web.Number(t, v, "connections") == 1 })
	for name, want := range map[string]int64{
		"total_connections": 2, "subscriptions": 1, "in_msgs": 3, "in_bytes": 5 + 14, "out_msgs": 6, "out_bytes": 3 * (5 + 14),
		"in_client_msgs": 3, "in_client_bytes": 5 + 14, "out_client_msgs": 6, "out_client_bytes": 3 * (5 + 14), "slow_consumers": 0,
	} {
		if got := web.Number(t, v, name); got != want {
			t.Errorf("%s is %d, want %d", name, got, want)
		}
	}
	if web.Number(t, v, "mem") < 1<<20 || web.Number(t, v, "cores") < 1 {
		t.Errorf("mem %v, cores %v", v["mem"], v["cores"])
	}
	for path := range documents {
		site.Get(path)
	}
	after := site.Object("/varz")
	for _, name := range []string{"in_msgs", "out_msgs", "in_bytes", "out_bytes", "connections", "total_connections"} {
		if after[name] != v[name] {
			t.Errorf("asking changed %s from %v to %v", name, v[name], after[name])
		}
	}
}
