//go:build integration

package mesh

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/test/kit/vnet"
)

// startRelay starts a hub of two JetStream servers, and a third server without JetStream that accepts leaf nodes.
func startRelay(t *testing.T, domain, relaySetting string) (hub, relay *domainServer, edges []*domainServer) {
	c := network(t, nil)
	hubs := reserveDomain(t, c, "HUB", 3)
	relay = hubs[2]
	relay.address = relay.ReserveLeafAddr()
	relay.configure("enabled: false\n" + relaySetting)
	relay.Start()
	for _, s := range hubs[:2] {
		s.configure(domain)
		s.Start()
	}
	hubs[0].awaitStreams()
	edges = reserveDomain(t, c, "EDGE", 2)
	for _, s := range edges {
		s.configure("extension_hint: will_extend\n"+domain, relay.remotes("")...)
		s.Start()
	}
	return hubs[0], relay, edges
}

func TestLeafClusterExtendsTheDomainThroughAServerWithoutJetStream(t *testing.T) {
	for relaySetting, domain := range map[string]string{"domain: d": "domain: d", "extension_hint: will_extend": ""} {
		t.Run(relaySetting, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				hub, relay, edges := startRelay(t, domain, relaySetting)
				for _, s := range edges {
					s.awaitObserver(2)
				}
				const placed = `,"subjects":["$KV.B.>"],"allow_direct":true,"num_replicas":2,"placement":{"cluster":%q}`
				hub.create("KV_B", fmt.Sprintf(placed, "EDGE"))
				seq := 0
				useEverywhere := func() {
					for _, s := range []*domainServer{hub, relay, edges[0]} {
						seq++
						s.store("$KV.B.k", seq)
						s.await("$JS.API.DIRECT.GET.KV_B.$KV.B.k", "")
					}
				}
				useEverywhere()
				relay.await("$JS.API.STREAM.UPDATE.KV_B", `{"name":"KV_B"`+fmt.Sprintf(placed, "HUB")+"}")
				edges[0].awaitAs("app", "$JS.API.STREAM.INFO.KV_B", "", func(r object) bool {
					cluster := r["cluster"].(object)
					followers, _ := cluster["replicas"].([]any)
					return cluster["name"] == "HUB" && len(followers) == 1
				})
				useEverywhere()
			})
		})
	}
}

func TestLeafClusterStaysSeparateBehindAServerWithoutItsDomain(t *testing.T) {
	for _, relaySetting := range []string{"", "domain: other"} {
		t.Run(relaySetting, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				hub, _, edges := startRelay(t, "domain: d", relaySetting)
				edges[0].Log.Await("JetStream not extended, domains differ")
				edges[0].create("OWN", "")
				hub.awaitStreams()
			})
		})
	}
}
