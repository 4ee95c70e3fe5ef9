package mesh

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestCertificatesNameTheUserAndRemotesHaveTheirOwn(t *testing.T) {
	vnet.Test(t, testCertificatesNameTheUserAndRemotesHaveTheirOwn)
}

func testCertificatesNameTheUserAndRemotesHaveTheirOwn(t *testing.T) {
	east, west := certstest.NewAuthority(t, "east"), certstest.NewAuthority(t, "west")
	inEast, inWest := east.Issue(t, certstest.Localhost()), west.Issue(t, certstest.Localhost())
	block := func(p *certstest.Pair, ca *certstest.Authority, more string) string {
		return fmt.Sprintf("tls {%s, ca_file: %q, timeout: \"1h\"\n%s}\n", p.Fields(), ca.Pair().CertFile, more)
	}
	mapped := func(user string) string {
		return block(inEast, east, "verify_and_map: true") +
			fmt.Sprintf("authorization {user: %s, timeout: \"1h\"}\n", user)
	}
	plainEast, plainWest := block(inEast, east, ""), block(inWest, west, "")
	for name, test := range map[string]struct{ a, toB, b, toA, refusal string }{
		"the certificate names the user":     {a: mapped("localhost"), b: mapped("localhost")},
		"the certificate names another user": {a: mapped("other"), b: plainEast, refusal: "authentication error"},
		"there is no user to name": {a: block(inEast, east, "verify_and_map: true"), b: plainEast,
			refusal: "authentication error"},
		"each remote has a tls block": {a: plainEast, toB: plainWest, b: plainWest, toA: plainEast},
		"a remote lacks its tls block": {a: plainEast, toB: plainWest, b: plainWest,
			refusal: "TLS gateway handshake"},
	} {
		t.Run(name, func(t *testing.T) {
			c := network(t, nil)
			a := c.ReserveCluster("A", 1, settings{Config: plain, Gateway: test.a})[0]
			b := c.ReserveCluster("B", 1, settings{Config: plain, Gateway: test.b})[0]
			a.Settings.Gateways = []string{fmt.Sprintf("{name: B, url: \"nats://%s\"\n%s}", b.GatewayAddr, test.toB)}
			b.Settings.Gateways = []string{fmt.Sprintf("{name: A, url: \"nats://%s\"\n%s}", a.GatewayAddr, test.toA)}
			a.Start()
			b.Start()
			if test.refusal == "" {
				c.AwaitSuperCluster()
			} else {
				a.Log.Await(test.refusal)
			}
		})
	}
}
