//go:build integration

package mesh

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func decodeObject(t *testing.T, data []byte) (o object) {
	t.Helper()
	if err := json.Unmarshal(data, &o); err != nil {
		t.Fatalf("%v in %s", err, data)
	}
	return o
}

func only(t *testing.T, list any) object {
	t.Helper()
	items, _ := list.([]any)
	if len(items) != 1 {
		t.Fatalf("expected one entry in %v", list)
	}
	return items[0].(object)
}

func nextEvent(t *testing.T, sub *nats.Subscription) object {
	t.Helper()
	m, err := sub.NextMsg(testcluster.Patience)
	if err != nil {
		t.Fatal(err)
	}
	return decodeObject(t, m.Data)
}

func TestLeafMonitoring(t *testing.T) { vnet.Test(t, testLeafMonitoring) }

func testLeafMonitoring(t *testing.T) {
	const config = `http: "127.0.0.1:-1", system_account: SYS
	accounts { SYS { users: [{user: sys, password: p}] }, A { users: [{user: a, password: p}] } }`
	c := network(t, nil)
	hub, address := addHub(c, config, "")
	spoke := addSpoke(c, config)
	sys := hub.Connect(as("sys"))
	connects := []*nats.Subscription{
		natsgo.Subscribe(t, sys, "$SYS.ACCOUNT.A.CONNECT"), natsgo.Subscribe(t, spoke.Connect(as("sys")),
			"$SYS.ACCOUNT.A.CONNECT"),
	}
	disconnects, own := natsgo.Subscribe(t, sys, "$SYS.ACCOUNT.A.DISCONNECT"), natsgo.Subscribe(t, sys,
		"$SYS.ACCOUNT.A.LEAFNODE.*")
	spoke.Settings.Config = config + leafBlock("", "", remote("a:p@"+address, "account: A"))
	spoke.Reload()
	id := hub.AwaitLeafs(1)[0].ID
	spoke.AwaitLeafs(1)
	t.Run("spec 04 #44 leafz", func(t *testing.T) {
		has(t, only(t, decodeObject(t, get(t, hub, "/leafz?acc=A&subs=1"))["leafs"]),
			"name", "n2", "is_spoke", false, "id", id)
		has(t, decodeObject(t, get(t, hub, "/leafz?acc=SYS")), "leafnodes", 0)
		z := decodeObject(t, get(t, spoke, "/leafz"))
		has(t, only(t, z["leafs"]), "is_spoke", true, "account", "A")
		has(t, only(t, z["remotes"]), "connected", true)
		if text := string(get(t, spoke, "/metrics")); !strings.Contains(text, "gnatsd_leafz_conn_in_msgs{") ||
			!strings.Contains(text, "gnatsd_leafz_remote_connected{") || strings.Contains(text, "a:p@") {
			t.Errorf("metrics: %s", text)
		}
	})
	t.Run("spec 04 #16 varz counts leaf nodes apart", func(t *testing.T) {
		has(t, decodeObject(t, get(t, hub, "/varz")), "connections", 1, "leafnodes", 1)
	})
	t.Run("spec 04 #34 connz lists leaf nodes", func(t *testing.T) {
		has(t, only(t, decodeObject(t, get(t, hub, "/connz?acc=A&auth=1"))["connections"]),
			"kind", "Leafnode", "type", nil, "authorized_user", "a", "cid", id)
	})
	t.Run("spec 04 #76 events", func(t *testing.T) {
		for _, sub := range connects {
			has(t, nextEvent(t, sub)["client"].(object), "kind", "Leafnode", "acc", "A")
		}
		has(t, nextEvent(t, own), "acc", "A")
		if _, err := sys.Request("$SYS.REQ.SERVER."+hub.ID()+".KICK", fmt.Appendf(nil, `{"cid":%d}`, id),
			testcluster.Patience); err != nil {
			t.Fatal(err)
		}
		has(t, nextEvent(t, disconnects), "reason", "Kicked")
		has(t, nextEvent(t, own), "reason", "Kicked")
	})
	t.Run("log lines", func(t *testing.T) {
		hub.Log.Await("[INF] Listening for leafnode connections on " + address)
		spoke.Log.Await("Leafnode connection created for account: A")
	})
}
