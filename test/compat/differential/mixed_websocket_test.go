package differential

import (
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

func TestMixedLeafOverWebSocket(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "leafs")
	secure := fmt.Sprintf("tls {%s, ca_file: %q, timeout: 30}\n", ca.Issue(t, certstest.Localhost()).Fields(), ca.File)
	for name, test := range map[string]struct{ scheme, hub, remote string }{
		"spec 07 #102 ws with defaults": {"ws", "no_tls: true", ""},
		"ws without masking":            {"ws", "no_tls: true", "ws_no_masking: true, compression: off"},
		"ws with deflate":               {"ws", "no_tls: true, compression: true", "ws_compression: true"},
		"deflate is declined":           {"ws", "no_tls: true", "ws_compression: true"},
		"wss with deflate":              {"wss", secure + "compression: true", secure + "ws_compression: true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inBothRoles(t, func(t *testing.T, first, second string) {
				address := freeport.Addr(t)
				hub, _ := startHub(t, first, fmt.Sprintf("websocket { listen: %q\n%s }", address, test.hub),
					"authorization {user: edge, password: p, timeout: 30}")
				spoke := startSpoke(t, second, "", test.scheme+"://edge:p@"+address+"/prefix", test.remote)
				expectBothWays(t, natsgo.Connect(t, hub.URL("")), natsgo.Connect(t, spoke.URL("")))
			})
		})
	}
}

func TestMixedClusterAdvertisesWebSocketURLs(t *testing.T) {
	t.Parallel()
	inBothRoles(t, func(t *testing.T, first, second string) {
		a, b, addresses := newSlot(t), newSlot(t), []string{freeport.Addr(t), freeport.Addr(t)}
		const block = "websocket { listen: %q, no_tls: true }"
		a.start(t, first, fmt.Sprintf(block, addresses[0]))
		b.start(t, second, fmt.Sprintf(block, addresses[1]), a)
		for i, address := range addresses {
			eventually(t, func() error {
				nc, err := nats.Connect("ws://" + address)
				if err != nil {
					return err
				}
				defer nc.Close()
				if got := nc.DiscoveredServers(); !slices.Equal(got, []string{"ws://" + addresses[1-i]}) {
					return fmt.Errorf("a client of %s discovered %v", address, got)
				}
				return nil
			})
		}
	})
}
