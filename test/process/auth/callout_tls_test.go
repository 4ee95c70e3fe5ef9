//go:build integration

package auth

import (
	"encoding/pem"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// The service is told what the handshake proved, not what the client adds to it.
func TestCalloutWithCertificates(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	c := &callout{t: t, requests: make(chan asked, 1), issuer: created(t, nkeys.CreateAccount)}
	c.Server = start(t, a.block(t, "verify_and_map: true")+calloutConfig(publicKey(t, c.issuer), ""))
	c.listen(c.URL("service:s"), nats.Secure(a.Client(a.Issue(t, certstest.Leaf{DNS: []string{"service"}}))))

	pair := a.Issue(t, certstest.Leaf{DNS: []string{"local"}})
	pair.Certificate.Certificate = append(pair.Certificate.Certificate, certstest.NewAuthority(t, "other").Certificate.Raw)
	natsgo.Connect(t, c.URL("stranger:s"), nats.Secure(a.Client(pair)))
	r := c.asks()
	if r.ClientInformation.User != "local" || r.ConnectOptions.Username != "local" {
		t.Errorf("the user is %q and %q", r.ClientInformation.User, r.ConnectOptions.Username)
	}
	root := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.Certificate.Raw}))
	if chains := r.TLS.VerifiedChains; len(chains) != 1 || len(chains[0]) != 2 || chains[0][1] != root {
		t.Error("the chain is not the one that was verified")
	}
}
