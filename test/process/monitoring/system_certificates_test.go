//go:build integration

package monitoring

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
	"golang.org/x/crypto/ocsp"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
)

// The system account is told of clients whose certificates were revoked.
func TestSystemRevokedClients(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "root")
	responder := certstest.NewResponder(t, ca)
	pair := ca.Issue(t, certstest.Localhost())
	good := ca.Issue(t, certstest.Leaf{Subject: []string{"CN=good"}, Responder: responder.URL})
	revoked := ca.Issue(t, certstest.Leaf{Subject: []string{"CN=revoked"}, Responder: responder.URL})
	responder.Set(revoked, ocsp.Revoked)
	s := server.Start(t, server.Options{Config: fmt.Sprintf(
		"ocsp_cache: false\naccounts { $SYS { users: [ {user: sys, password: p} ] } }\ntls { %s, ca_file: %q, verify: true, ocsp_peer: true }\n",
		pair.Fields(), ca.File,
	)})
	admin := natsgo.Connect(t, s.URL("sys:p"), nats.Secure(ca.Client(good)))
	next := follow(t, admin, "$SYS.SERVER.*.OCSP.PEER.>")
	conn := wire.Open(t, s.Addr())
	_ = conn.ExpectRefusal(ca.Client(revoked))
	sum := sha256.Sum256(revoked.Certificate.Leaf.Raw)
	described := func(c web.Object) bool {
		return c["subject"] == "CN=revoked" && c["issuer"] == "CN=root,O=Tests" &&
			c["fingerprint"] == base64.StdEncoding.EncodeToString(sum[:]) &&
			c["raw"] == base64.StdEncoding.EncodeToString(revoked.Certificate.Leaf.Raw)
	}
	id := fmt.Sprint(conn.Info()["server_id"])
	e := next()
	if e.subject != "$SYS.SERVER."+id+".OCSP.PEER.LINK.INVALID" || e.Object["type"] != "io.nats.server.advisory.v1.ocsp_peer_link_invalid" ||
		e.Object["reason"] != "Invalid OCSP response status: revoked" || !described(member(t, e.Object, "link")) || !described(member(t, e.Object, "peer")) ||
		member(t, e.Object, "server")["id"] != id || e.Object["id"] == nil || e.Object["timestamp"] == nil {
		t.Errorf("event %v", e)
	}
	if e = next(); e.subject != "$SYS.SERVER."+id+".OCSP.PEER.CONN.REJECT" || e.Object["type"] != "io.nats.server.advisory.v1.ocsp_peer_reject" ||
		e.Object["reason"] != "client not OCSP valid" || e.Object["kind"] != "Client" || !described(member(t, e.Object, "peer")) || e.Object["link"] != nil ||
		member(t, e.Object, "server")["id"] != id {
		t.Errorf("event %v", e)
	}
}
