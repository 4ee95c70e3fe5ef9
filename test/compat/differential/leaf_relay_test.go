package differential

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestLeafExtendsTheDomainThroughAServerWithoutJetStream(t *testing.T) {
	onEachProgram(t, func(t *testing.T, program string) {
		for _, c := range []struct{ domain, relay string }{
			{"domain: shop", "domain: shop"}, {"", "extension_hint: will_extend"},
		} {
			t.Run(c.relay, func(t *testing.T) {
				t.Parallel()
				extendThroughRelay(t, program, c.domain, c.relay)
			})
		}
	})
}

func extendThroughRelay(t *testing.T, program, domain, relaySetting string) {
	const common = `server_name: %s, system_account: SYS, jetstream { store_dir: data
		%s }
		accounts { SYS { users: [{user: sys, password: p}] }, A { jetstream: true, users: [{user: a, password: p}] } }
	`
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	hub := func(i int, jetStream string) string {
		return fmt.Sprintf(common, fmt.Sprint("hub", i), jetStream) + fmt.Sprintf(
			`cluster { name: HUB, listen: %q, routes: ["nats://%s"] }`, routes[i], strings.Join(routes, `", "nats://`))
	}
	first := server.Start(t, server.Options{Program: program, Config: hub(0, domain)})
	server.Start(t, server.Options{Program: program, Config: hub(1, domain)})
	relay, address := startHub(t, program, hub(2, "enabled: false, "+relaySetting), "no_advertise: true")
	site := server.Start(t, server.Options{Program: program, Config: fmt.Sprintf(common+`cluster { name: site }
		leafnodes { remotes: [{url: "nats://a:p@%s", account: A}, {url: "nats://sys:p@%[3]s", account: SYS}] }`,
		"site", "extension_hint: will_extend\n"+domain, address)})
	for i, s := range []*server.Server{site, first, relay} {
		nc := natsgo.Connect(t, s.URL("a:p"))
		for _, cluster := range []string{"HUB", "site"} {
			name := fmt.Sprint("KV_", cluster, i)
			awaitResponse(t, nc, apiPrefix+"STREAM.CREATE."+name, fmt.Sprintf(
				`{"name":%q,"allow_direct":true,"placement":{"cluster":%q}}`, name, cluster), `"leader"`)
			awaitResponse(t, nc, name, "stored", `"seq"`)
			if program != referenceBinary { // nats-server lets no direct get cross
				awaitResponse(t, nc, apiPrefix+"DIRECT.GET."+name, `{"seq":1}`, "stored")
			}
		}
	}
}
