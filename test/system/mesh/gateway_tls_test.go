//go:build integration

package mesh

import (
	"cmp"
	"fmt"
	"strings"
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

func TestReloadAppliesTheTLSBlocksOfGateways(t *testing.T) {
	vnet.Test(t, testReloadAppliesTheTLSBlocksOfGateways)
}

func testReloadAppliesTheTLSBlocksOfGateways(t *testing.T) {
	block := func(more string) string {
		ca := certstest.NewAuthority(t, "ca")
		pair := ca.Issue(t, certstest.Localhost())
		return fmt.Sprintf("tls {%s, ca_file: %q\n%s}\n", pair.Fields(), ca.Pair().CertFile, more)
	}
	c, own := network(t, nil), block("")
	a := c.ReserveCluster("A", 1, settings{Config: plain, Gateway: own})[0]
	b := c.ReserveCluster("B", 1, settings{Config: plain, Gateway: own})[0]
	toB := func(name, address, tls string) []string {
		return []string{fmt.Sprintf("{name: %s, url: \"nats://%s\"\n%s}", name, address, tls)}
	}
	a.Settings.Gateways = toB("B", b.GatewayAddr, own)
	b.Settings.Gateways = []string{fmt.Sprintf("{name: A, url: \"nats://%s\"\n%s}", a.GatewayAddr, own)}
	a.Start()
	b.Start()
	c.AwaitSuperCluster()

	// The steps change the paths, change other options, remove the remote's block, and add it.
	for _, remote := range []string{block(""), block("timeout: 5, curve_preferences: [CurveP384]"), "", block("")} {
		a.Settings.Gateways = toB("B", b.GatewayAddr, remote)
		b.Settings.Gateway = cmp.Or(remote, own)
		a.Reload()
		b.Reload()
		c.Link(a, b).Cut()
		eventually(t, "A has no connections", func() bool { return len(a.Gateways().Connections(false)) == 0 })
		c.Link(a, b).Heal()
		c.AwaitSuperCluster()
	}
	a.Log.Await("Reloaded: tls = enabled")

	for name, edit := range map[string]func(*settings){
		"another name":    func(s *settings) { s.Gateways = toB("C", b.GatewayAddr, own) },
		"another address": func(s *settings) { s.Gateways = toB("B", a.GatewayAddr, own) },
		"no remote":       func(s *settings) { s.Gateways = nil },
		"no TLS":          func(s *settings) { s.Gateway = "" },
		"another option": func(s *settings) {
			s.Gateways = toB("B", b.GatewayAddr, own)
			s.Gateway += "reject_unknown_cluster: true"
		},
	} {
		before := a.Settings
		edit(&a.Settings)
		err := a.Node().Reload(t.Context())
		if err == nil || !strings.Contains(err.Error(), "not supported for Gateway") {
			t.Errorf("%s: got %v", name, err)
		}
		a.Settings = before
	}
}
