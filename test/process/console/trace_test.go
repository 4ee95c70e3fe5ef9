//go:build integration

package console

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

func TestTraceDeliversNothingAndIsAudited(t *testing.T) {
	t.Parallel()
	s := start(t, loginOn+accounts(`
		{user: clerk, password: pw, permissions: {publish: ["orders.eu", "_INBOX.>"]}}
		{user: mute, password: pw, permissions: {publish: "orders.>"}}`))
	nc := s.client("app")
	addStream(t, nc, "S", `"subjects": ["orders.>"]`)
	orders := natsgo.Subscribe(t, nc, "orders.>")
	events := natsgo.Subscribe(t, s.client("admin"), "$SYS.EVENT.CONSOLE.>")
	message := func(subject string, headers ...[2]string) object {
		return object{"subject": subject, "headers": headers, "payload": []byte("traced")}
	}
	clerk := s.login("clerk")
	clerk.act("trace", message("orders.eu")).ok(`"stream":"S"`, `"sub":"orders.\u003e"`)
	expectText(t, events, `"action":"trace","user":"clerk"`)
	clerk.act("trace", message("orders.eu", [2]string{"Nats-Trace-Only", "false"})).is(http.StatusBadRequest)
	clerk.act("trace", message("orders.eu", [2]string{"Nats-Trace-Dest", "trace disabled"})).is(http.StatusBadRequest)
	for range 20 { // the server sends an error and the trace, which race in the client
		clerk.act("trace", message("orders.us")).ok(`"type":"in"`, "Permissions Violation")
	}
	s.login("mute").act("trace", message("orders.eu")).is(http.StatusForbidden, "publish to _INBOX.")
	s.login("mute").act("trace", message("refunds.eu")).is(http.StatusForbidden, "Violation for Publish to", "refunds.eu")
	s.login("other").act("trace", message("orders.eu")).ok(`"acc":"OTHER"`)

	equal(t, "the first stored message", request(t, nc, "orders.eu", "real"), `{"stream":"S","seq":1}`)
	expectText(t, orders, "real")
}

func TestTraceNamesTheDeniedSubjectToAUserWithoutAnInbox(t *testing.T) {
	t.Parallel()
	s := start(t, loginOn+accounts(`{user: few, password: pw, permissions: {publish: "ok.>", subscribe: "ok.>"}}`))
	nc := s.client("app")
	received := natsgo.Subscribe(t, nc, "ok.x")
	few := s.login("few")
	few.act("trace", object{"subject": "bad.x"}).is(http.StatusForbidden, "Violation for Publish to", "bad.x")
	few.act("trace", object{"subject": "ok.x"}).is(http.StatusForbidden, "publish and subscribe to _INBOX.")
	natsgo.Publish(t, nc, "ok.x", "real")
	expectText(t, received, "real")
}

func TestTraceIsRefusedWhereTheMessageWouldTakeEffect(t *testing.T) {
	t.Parallel()
	s := start(t, loginOn+accounts(""))
	nc := s.client("app")
	kick := object{"subject": "$SYS.REQ.SERVER." + nc.ConnectedServerId() + ".KICK", "payload": []byte(`{"cid": 1}`)}
	s.login("admin").act("trace", kick).is(http.StatusBadRequest, "belongs to the server itself")

	untraced := start(t, loginOn+patient+"no_sys_acc: true")
	b := untraced.browser()
	b.logIn(object{}).ok()
	b.act("trace", object{"subject": "orders"}).is(http.StatusConflict, "no system account")
}

// hubWithLeaf starts a hub, and a leaf node in its account SHOP.
func hubWithLeaf(t *testing.T, hubConfig, leafConfig string) (hub, leaf *site) {
	listen := freeport.Addr(t)
	hub = start(t, loginOn+accounts("")+hubConfig+fmt.Sprintf("\nleafnodes { listen: %q }", listen))
	remote := fmt.Sprintf(`leafnodes { remotes: [{url: "nats://app:pw@%s"}] }`, listen)
	return hub, start(t, patient+leafConfig+"\n"+remote)
}

func TestTraceIsNotDeliveredByAServerWithoutASystemAccount(t *testing.T) {
	t.Parallel()
	hub, leaf := hubWithLeaf(t, "", "no_sys_acc: true")
	orders := natsgo.Subscribe(t, natsgo.Connect(t, leaf.URL("")), "orders")
	b := hub.login("app")
	await(t, func() error {
		return b.act("trace", object{"subject": "orders", "payload": []byte("traced")}).check(http.StatusOK, `"hop":"1"`)
	})
	natsgo.Publish(t, hub.client("app"), "orders", "real")
	expectText(t, orders, "real")
}

func TestTraceContinuesBehindATransformThatRemovesHeaders(t *testing.T) {
	t.Parallel()
	for name, headers := range map[string]string{
		"all":         `{}`,
		"all but one": `{"Nats-Trace-Dest": msg.headers.get("Nats-Trace-Dest") ?? "trace disabled"}`,
	} {
		for _, hook := range []string{"publish", "deliver"} {
			t.Run(name+" on "+hook, func(t *testing.T) {
				t.Parallel()
				script := filepath.Join(t.TempDir(), "strip.ts")
				source := fmt.Appendf(nil, "export default (msg) => ({headers: %s})", headers)
				must(t, os.WriteFile(script, source, 0o600))
				hub, leaf := hubWithLeaf(t, fmt.Sprintf(
					`transforms: [{name: strip, script: %q, on: %s, subjects: orders, limits: {timeout: "1m"}}]`,
					script, hook), "")
				orders := natsgo.Subscribe(t, natsgo.Connect(t, leaf.URL("")), "orders")
				b, traced := hub.login("app"), object{"subject": "orders", "payload": []byte("traced")}
				await(t, func() error { return b.act("trace", traced).check(http.StatusOK, "2 of 2", `"sub":"orders"`) })
				natsgo.Publish(t, hub.client("app"), "orders", "real")
				expectText(t, orders, "real")
			})
		}
	}
}

func TestOnlyTheAdministratorClosesAConnection(t *testing.T) {
	t.Parallel()
	s := start(t, loginOn+accounts(`{user: clerk, password: pw}`))
	victim, bystander := s.client("app"), s.client("app")
	cid, err := victim.GetClientID()
	must(t, err)
	target := object{"server_id": victim.ConnectedServerId(), "cid": cid}
	events := natsgo.Subscribe(t, s.client("admin"), "$SYS.EVENT.CONSOLE.close")
	s.login("clerk").act("close", target).is(http.StatusForbidden)
	expectText(t, events, `"error":"this needs a user of the system account"`)
	admin := s.login("admin")
	admin.act("close", object{"server_id": "EARLIER", "cid": cid}).is(http.StatusNotFound, "restarted")
	admin.act("close", object{"server_id": "*", "cid": cid}).is(http.StatusBadRequest)
	admin.get("cluster/connections?state=closed").ok(`"total":0`)
	admin.act("close", target).ok("Closed connection")
	admin.eventually("cluster/connections?state=closed", `"total":1`, `"reason":"Kicked"`)
	admin.act("close", target).is(http.StatusBadGateway, "no such client")
	equal(t, "reconnections of another client", bystander.Stats().Reconnects, 0)
}
