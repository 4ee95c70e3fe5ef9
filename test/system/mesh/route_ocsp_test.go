//go:build integration

package mesh

import (
	"fmt"
	"testing"

	"golang.org/x/crypto/ocsp"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// It runs in real time, because OCSP requests use the system's network.
func TestRevocation(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "routes")
	responder, leaf := certstest.NewResponder(t, ca), certstest.Localhost()
	leaf.Responder = responder.URL
	good, revoked := ca.Issue(t, leaf), ca.Issue(t, leaf)
	responder.Set(good, ocsp.Good)
	responder.Set(revoked, ocsp.Revoked)
	with := func(pair *certstest.Pair, config, options string) settings {
		return settings{
			Config:  "ocsp_cache: false\n" + config,
			Cluster: fmt.Sprintf("tls {%s, ca_file: %q, timeout: 30\n%s}", pair.Fields(), ca.Pair().CertFile, options),
		}
	}
	checking, stapling := with(good, "", "ocsp_peer {verify: true, ca_timeout: 30}"), with(good, "ocsp {mode: always}",
		"")
	for name, test := range map[string]struct {
		acceptor, solicitor settings
		refusal             string
	}{
		"good peers connect":             {checking, checking, ""},
		"a revoked solicitor is refused": {checking, with(revoked, "", ""), "OCSP status is revoked"},
		"a revoked acceptor is refused":  {with(revoked, "", ""), checking, "OCSP status is revoked"},
		"stapling peers connect":         {stapling, stapling, ""},
		"a solicitor needs a staple":     {stapling, with(good, "", ""), "has no OCSP staple"},
		"an acceptor needs a staple":     {with(good, "", ""), stapling, "has no OCSP staple"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := testcluster.Start(t, testcluster.Options{})
			a := c.Add(test.acceptor)
			test.solicitor.Routes = []string{a.RouteURL()}
			b := c.Add(test.solicitor)
			if test.refusal == "" {
				c.AwaitMesh()
				return
			}
			eventually(t, "the refusal is logged",
				func() bool { return a.Log.Count(test.refusal)+b.Log.Count(test.refusal) > 0 })
			awaitRoutes(t, a, 0)
		})
	}
}
