//go:build integration

package console

import (
	"bytes"
	"fmt"
	"net/http"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

const leafRemotes = `leafnodes { remotes: [
	{url: "nats://app:pw@%s", account: SHOP}, {url: "nats://admin:pw@%[1]s", account: SYS}
] }`

func inDomain(domain string) string {
	blocks := fmt.Sprintf("server_name: %s\njetstream { store_dir: store, domain: %[1]s }", domain)
	return accountsWith(blocks, "") + loginOn
}

// loginTo logs in a user whose password is "pw", with a JetStream domain.
func (s *site) loginTo(user, domain string) *browser {
	s.t.Helper()
	b := s.browser()
	b.logIn(object{"user": user, "password": "pw", "domain": domain}).ok(`"domain":"` + domain + `"`)
	return b
}

func TestLeafNodeShowsItsOwnDomainOrTheChosenOne(t *testing.T) {
	t.Parallel()
	listen := freeport.Addr(t)
	hub := start(t, inDomain("hub")+withholding+fmt.Sprintf("leafnodes { listen: %q }", listen))
	edge := start(t, inDomain("edge")+withholding+fmt.Sprintf(leafRemotes, listen))
	nc := hub.client("app")
	addStream(t, nc, "S", `"subjects": ["s.*"]`)
	addStream(t, nc, "KV_b", `"subjects": ["$KV.b.>"]`)
	addConsumer(t, nc, "S", "c", `"max_deliver": 5`)
	request(t, nc, "s.a", `{"n": 1, "secret": "4111"}`)
	addStream(t, edge.client("app"), "LOCAL", `"storage": "memory"`)

	edge.login("app").get("streams").ok(`"total":1`, `"name":"LOCAL"`)
	b := edge.loginTo("app", "hub")
	b.eventually("streams", `"total":2`, `{"name":"S","info":`)
	equal(t, "payload", string(all[message](b, "messages?stream=S")[0].Payload), `{"n":1,"secret":"***"}`)
	b.get("unacked?stream=S&consumer=c").ok(`"rows":[]`)
	events := natsgo.Subscribe(t, edge.client("admin"), "$SYS.EVENT.CONSOLE.put_key")
	await(t, func() error { return b.act("put_key", object{"bucket": "b", "key": "k"}).check(http.StatusOK) })
	b.get("keys?bucket=b").ok(`"subject":"$KV.b.k"`)
	expectText(t, events, `"domain":"hub"`)
	edge.loginTo("app", "none").get("streams").is(http.StatusBadGateway, "$JS.none.API.STREAM.NAMES")
	edge.browser().logIn(object{"user": "app", "password": "pw", "domain": "a.b"}).is(http.StatusBadRequest, "domain")

	for _, s := range []*site{hub, edge} {
		admin := s.login("admin")
		admin.eventually("cluster/servers", `"online":2`, `"domain":"hub"`, `"domain":"edge"`)
		admin.eventually("cluster/connections", `"server":"hub"`, `"server":"edge"`)
	}
	edge.login("admin").get("cluster/streams").ok(`"total":1`, `"name":"LOCAL"`)
	edge.loginTo("admin", "hub").eventually("cluster/streams", `"total":2`, `"name":"S"`)
}

func TestEveryServerShowsTheStreamsOfASuperCluster(t *testing.T) {
	t.Parallel()
	gateways, leaves := []string{freeport.Addr(t), freeport.Addr(t)}, freeport.Addr(t)
	var sites []*site
	for i, name := range []string{"east", "west"} {
		sites = append(sites, start(t, accountsWith("", "")+loginOn+withholding+fmt.Sprintf(`
			server_name: %s
			jetstream { store_dir: store, domain: cloud }
			cluster { name: %[1]s, listen: %[2]q, routes: ["nats://%[2]s"] }
			gateway { name: %[1]s, listen: %[3]q, gateways: [
				{name: east, url: "nats://%[4]s"}, {name: west, url: "nats://%[5]s"}
			] }
			leafnodes { listen: %[6]q }`,
			name, freeport.Addr(t), gateways[i], gateways[0], gateways[1], []string{leaves, freeport.Addr(t)}[i])))
	}
	leaf := start(t, accountsWith("", "")+loginOn+withholding+fmt.Sprintf(leafRemotes, leaves))
	nc := sites[1].client("app")
	insist(t, nc, "$JS.API.STREAM.CREATE.S", `{"name": "S", "subjects": ["s.*"], "placement": {"cluster": "west"}}`)
	insist(t, nc, "s.a", `{"n": 1, "secret": "4111"}`)
	for _, s := range append(sites, leaf) {
		b, admin := s.loginTo("app", "cloud"), s.loginTo("admin", "cloud")
		b.eventually("streams?search=s", `{"name":"S","info":`)
		first := decode[message](b.eventually("message?stream=S&seq=1"))
		equal(t, "payload", string(first.Payload), `{"n":1,"secret":"***"}`)
		admin.eventually("cluster/servers", `"online":3`, `"meta_leader":"`)
		admin.eventually("cluster/streams", `"name":"S","servers":["west"],"info":`)
	}
}

// The responder stands in for a server such as nats-server, which refuses or ignores unknown members.
func TestStreamsAreSearchedIfTheirServerCannotSelectNames(t *testing.T) {
	t.Parallel()
	s := start(t, accountsWith("", "")+loginOn)
	nc := s.client("app")
	for _, strict := range []bool{true, false} {
		domain := fmt.Sprint("strict-", strict)
		_, err := nc.Subscribe("$JS."+domain+".API.STREAM.NAMES", func(m *nats.Msg) {
			response := `{"total": 3, "limit": 1024, "streams": ["A", "KV_a", "KV_b"]}`
			if strict && bytes.Contains(m.Data, []byte("search")) {
				response = `{"error": {"code": 400, "err_code": 10025, "description": "invalid JSON"}}`
			}
			_ = m.Respond([]byte(response)) // the console would report its absence
		})
		must(t, err)
		must(t, nc.FlushTimeout(server.Patience))
		s.loginTo("app", domain).get("streams?kind=kv&search=A").ok(`"total":1`, `"name":"KV_a"`)
	}
}
