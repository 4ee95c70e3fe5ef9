//go:build integration

package monitoring

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/web"
)

// What a server with streams tells of them.
func TestStreamsShown(t *testing.T) {
	t.Parallel()
	s, site := start(t, `jetstream { store_dir: "streams", max_mem: 64MB, max_file: 1GB }
accounts {
	A { jetstream: enabled, users: [ { user: a, password: a } ] }
	B { jetstream { max_mem: 1MB, max_file: 2MB }, users: [ { user: b, password: b } ] }
	C { users: [ { user: c, password: c } ] }
	$SYS { users: [ { user: s, password: s } ] }
}`)
	js, err := jetstream.New(natsgo.Connect(t, s.URL("a:a")), jetstream.WithDefaultTimeout(natsgo.Patience))
	if err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.Publish(ctx, "orders", []byte("one")); err != nil {
		t.Fatal(err)
	}
	if _, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "C", AckPolicy: jetstream.AckExplicitPolicy}); err != nil {
		t.Fatal(err)
	}
	names := func(path string) (all []string) {
		t.Helper()
		z := site.Object(path)
		if web.Number(t, z, "total") != 2 || web.Number(t, z, "streams") != 1 || web.Number(t, z, "consumers") != 1 || web.Number(t, z, "messages") != 1 {
			t.Errorf("%s: %v", path, z)
		}
		if z["account_details"] != nil {
			for _, a := range web.List(t, z, "account_details") {
				all = append(all, a["id"].(string))
			}
		}
		return all
	}
	expect := func(path string, want ...string) {
		t.Helper()
		got := names(path)
		if len(got) != len(want) || len(want) > 0 && got[0] != want[0] {
			t.Errorf("%s describes %q, want %q", path, got, want)
		}
	}
	t.Run("spec 04 #51 jsz detail options", func(t *testing.T) {
		expect("/jsz?config=1")
		expect("/jsz?acc=A", "A")
		expect("/jsz?consumers=1", "A", "B")
		account := web.List(t, site.Object("/jsz?consumers=1&config=1"), "account_details")[0]
		about := web.List(t, account, "stream_detail")[0]
		consumer := web.List(t, about, "consumer_detail")[0]
		if about["name"] != "ORDERS" || about["config"] == nil || consumer["name"] != "C" || consumer["config"] == nil {
			t.Errorf("%v", about)
		}
	})
	t.Run("spec 04 #52 jsz pages accounts", func(t *testing.T) { expect("/jsz?accounts=1&limit=1&offset=1", "B") })
	t.Run("spec 04 #53 jsz leader-only on a single server", func(t *testing.T) { expect("/jsz?leader-only=1") })
	t.Run("spec 04 #54 reserved memory of an unlimited account", func(t *testing.T) {
		a := site.Get("/jsz?acc=A").Body
		if !strings.Contains(a, `"reserved_memory": 18446744073709551615`) {
			t.Error(a)
		}
		b := web.List(t, site.Object("/jsz?acc=B"), "account_details")[0]
		if web.Number(t, b, "reserved_memory") != 1<<20 || web.Number(t, b, "reserved_storage") != 2<<20 {
			t.Errorf("%v", b)
		}
	})
	t.Run("spec 04 #55 jsz raft option adds leader counts", func(t *testing.T) {
		z := site.Object("/jsz?raft=1")
		if z["streams_leader"] != z["streams"] || z["consumers_leader"] != z["consumers"] || z["streams"] == nil {
			t.Errorf("%v", z)
		}
		if _, told := site.Object("/jsz")["streams_leader"]; told {
			t.Error("leaders are told of unasked")
		}
	})
	t.Run("spec 04 #99 account JSZ describes one account", func(t *testing.T) {
		nc := natsgo.Connect(t, s.URL("s:s"))
		for account, want := range map[string]string{
			"A": `"id":"A"`, "C": `account \"C\" not jetstream enabled`, "NOBODY": `account \"NOBODY\" not found`,
		} {
			m, err := nc.Request("$SYS.REQ.ACCOUNT."+account+".JSZ", nil, 20*time.Second)
			if err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(string(m.Data), want) {
				t.Errorf("%s: %s", account, m.Data)
			}
		}
	})
	t.Run("varz and accountz", func(t *testing.T) {
		varz := site.Object("/varz")["jetstream"].(map[string]any)
		config, stats := web.Object(varz["config"].(map[string]any)), web.Object(varz["stats"].(map[string]any))
		if web.Number(t, config, "max_memory") != 64<<20 || web.Number(t, stats, "accounts") != 2 {
			t.Errorf("varz: %v", varz)
		}
		for account, enabled := range map[string]bool{"A": true, "C": false} {
			detail := site.Object("/accountz?acc=" + account)["account_detail"].(map[string]any)
			if detail["jetstream_enabled"] != enabled {
				t.Errorf("account %s: %v", account, detail["jetstream_enabled"])
			}
		}
	})
}
