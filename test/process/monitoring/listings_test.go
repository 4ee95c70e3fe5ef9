//go:build integration

package monitoring

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// column describes a page as its total and one member of each row.
func column(t *testing.T, page web.Object, list, member string) string {
	t.Helper()
	var values []string
	for _, row := range web.List(t, page, list) {
		values = append(values, fmt.Sprint(row[member]))
	}
	return fmt.Sprintf("%v: %s", page["total"], strings.Join(values, " "))
}

func TestStreamsAndConsumersAreListedInPages(t *testing.T) {
	t.Parallel()
	_, site := startWithStreams(t)
	site.Until("/jsz", func(z web.Object) bool { return web.Number(t, z, "messages") == 15 })
	for _, c := range []struct{ path, list, member, want string }{
		{"/streamz", "streams", "name", "3: BOTH COPY ORDERS"},
		{"/streamz?offset=1&limit=1", "streams", "name", "3: COPY"},
		{"/streamz?offset=9", "streams", "name", "3: "},
		{"/streamz?sort=pending", "streams", "max_pending", "3: 5 0 0"},
		{"/streamz?sort=consumers", "streams", "name", "3: ORDERS BOTH COPY"},
		{"/streamz?search=cop", "streams", "status", "1: ok"},
		{"/streamz?search=O.*", "streams", "name", "1: ORDERS"},
		{"/streamz?acc=$G&stream=ORDERS", "streams", "messages", "1: 5"},
		{"/streamz?acc=other", "streams", "name", "0: "},
		{"/consumerz", "consumers", "num_pending", "2: 5 3"},
		{"/consumerz?sort=ack_pending&limit=1", "consumers", "name", "2: work"},
		{"/consumerz?search=WOR", "consumers", "ack_floor", "1: 1"},
		{"/consumerz?stream=COPY", "consumers", "name", "0: "},
	} {
		if got := column(t, site.Object(c.path), c.list, c.member); got != c.want {
			t.Errorf("%s: %s is %q, want %q", c.path, c.member, got, c.want)
		}
	}
	site.Refused("/consumerz?sort=size", http.StatusBadRequest,
		"invalid sorting option: size; use ack_pending, name, pending, redelivered")
	stores := web.List(t, site.Object("/storez"), "stores")
	written := false
	for _, store := range stores {
		if store["driver"] == "file" && store["state"] == "online" && web.Number(t, store, "records") >= 15 {
			written = true
		}
	}
	if !written {
		t.Errorf("no online file store has the records: %v", stores)
	}
}

func TestListingsAreEmptyWithoutJetStream(t *testing.T) {
	t.Parallel()
	_, site := start(t, "")
	for path, list := range map[string]string{"/streamz": "streams", "/consumerz": "consumers"} {
		if got := column(t, site.Object(path), list, "name"); got != "0: " {
			t.Errorf("%s lists %q", path, got)
		}
	}
}

func TestLeafNodesAreListedInPages(t *testing.T) {
	t.Parallel()
	const accounts = "accounts { A { users: [{user: a, password: p}] }, B { users: [{user: b, password: p}] } }\n"
	hub := freeport.Addr(t)
	_, site := start(t, accounts+fmt.Sprintf("leafnodes { listen: %q }", hub))
	start(t, accounts+fmt.Sprintf(`leafnodes { remotes: [
		{url: "nats://a:p@%[1]s", account: A}, {url: "nats://b:p@%[1]s", account: B}] }`, hub))
	all := site.Until("/leafz", func(z web.Object) bool { return web.Number(t, z, "leafnodes") == 2 })
	for offset, want := range web.List(t, all, "leafs") {
		page := site.Object(fmt.Sprint("/leafz?limit=1&offset=", offset))
		got := web.List(t, page, "leafs")
		if len(got) != 1 || got[0]["id"] != want["id"] || web.Number(t, page, "leafnodes") != 2 {
			t.Errorf("the page at %d is %v, want the connection %v of 2", offset, page, want["id"])
		}
	}
}

func TestConnectionsAreFilteredByTypeTextAndSlowness(t *testing.T) {
	t.Parallel()
	s, site := start(t, allProtocols+"max_pending: 1MB, max_payload: 64KB")
	publisher := natsgo.Connect(t, s.URL(""), nats.Name("Billing"))
	natsgo.Connect(t, "ws://"+webSocketAddr(s), nats.Name("billing page"))
	mqtt.Open(t, mqtt.Addr(s), 5, mqtt.Connect{ID: "meter"})
	for query, want := range map[string]string{
		"type=mqtt": "1: mqtt", "search=BILL": "2: nats websocket", "search=bill&type=websocket": "1: websocket",
		"search=mete": "1: mqtt", "search=127.0.0.1&limit=1": "3: nats", "type=leafnode": "0: ",
	} {
		if got := column(t, site.Object("/connz?"+query), "connections", "type"); got != want {
			t.Errorf("%s lists %q, want %q", query, got, want)
		}
	}
	site.Refused("/connz?type=amqp", http.StatusBadRequest,
		"invalid connection type: amqp; use nats, websocket, mqtt or leafnode")

	wire.Ready(t, s.Addr()).Close()
	stuck := wire.Ready(t, s.Addr(), `"name":"stuck"`)
	stuck.Send("SUB flood 1\r\n")
	stuck.Sync()
	closed := site.Until("/connz?slow=1&state=closed", func(z web.Object) bool {
		for range 16 {
			natsgo.Publish(t, publisher, "flood", strings.Repeat("x", 60_000))
		}
		return web.Number(t, z, "total") > 0
	})
	if got := column(t, closed, "connections", "name"); got != "1: stuck" {
		t.Errorf("the slow consumers are %q", got)
	}
}
