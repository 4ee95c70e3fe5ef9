//go:build integration

package monitoring

import (
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

func TestSystemAccount(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #63 default system account and its imports", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "")
		if v := site.Object("/varz"); v["system_account"] != "$SYS" {
			t.Errorf("system account %v", v["system_account"])
		}
		nc := natsgo.Connect(t, s.URL(""))
		for _, subject := range []string{"$SYS.REQ.SERVER.PING.CONNZ", "$SYS.REQ.ACCOUNT.PING.CONNZ"} {
			if z := data(t, nc, subject, ""); web.Number(t, z, "num_connections") != 1 {
				t.Errorf("%s: %v", subject, z)
			}
		}
		if z := web.List(t, data(t, nc, "$SYS.REQ.ACCOUNT.PING.STATZ", ""), "account_statz"); len(z) != 1 || z[0]["acc"] != "$G" {
			t.Errorf("statistics %v", z)
		}
		if u := data(t, nc, "$SYS.REQ.USER.INFO", ""); u["user"] != "" || u["account"] != "$G" || u["permissions"] != nil {
			t.Errorf("user %v", u)
		}
	})
	t.Run("spec 04 #64 no_system_account disables system requests", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, noSystem+tenants)
		if v := site.Object("/varz"); v["system_account"] != nil {
			t.Errorf("system account %v", v["system_account"])
		}
		nc := as(t, s, "ann")
		for _, name := range []string{"SERVER.PING", "SERVER.PING.CONNZ", "ACCOUNT.PING.STATZ", "ACCOUNT.PING.CONNZ", "USER.INFO"} {
			nobody(t, nc, "$SYS.REQ."+name)
		}
	})
	t.Run("spec 04 #65 ordinary users cannot reach server services", func(t *testing.T) {
		t.Parallel()
		s, _ := administer(t, administered)
		nc := as(t, s, "ann")
		for _, subject := range []string{
			"$SYS.REQ.SERVER.PING", "$SYS.REQ.SERVER.PING.VARZ", "$SYS.REQ.ACCOUNT.A.CONNZ", "$SYS.DEBUG.SUBSCRIBERS",
			"$SYS.REQ.SERVER." + nc.ConnectedServerId() + ".KICK",
		} {
			nobody(t, nc, subject)
		}
	})
	t.Run("spec 04 #66 CONNZ shows only the caller's account", func(t *testing.T) {
		t.Parallel()
		s, _ := administer(t, administered)
		ann := as(t, s, "ann")
		as(t, s, "cat")
		for _, body := range []string{"", `{"acc":"B"}`, `{"acc":"$SYS","auth":true}`} {
			z := data(t, ann, "$SYS.REQ.SERVER.PING.CONNZ", body)
			if c := only(t, z); c["name"] != "ann" || web.Number(t, z, "total") != 1 {
				t.Errorf("%s: %v", body, z)
			}
		}
	})
	t.Run("spec 04 #67 STATZ shows only the caller's account", func(t *testing.T) {
		t.Parallel()
		s, _ := administer(t, administered)
		ann := as(t, s, "ann")
		as(t, s, "cat")
		for _, body := range []string{"", `{"accounts":["B"]}`, `{"include_unused":true}`} {
			if z := web.List(t, data(t, ann, "$SYS.REQ.ACCOUNT.PING.STATZ", body), "account_statz"); len(z) != 1 || z[0]["acc"] != "A" {
				t.Errorf("%s: %v", body, z)
			}
		}
	})
	t.Run("spec 04 #68 system exports are scoped by account token", func(t *testing.T) {
		t.Parallel()
		const exports = `exports: [ {stream: "$SYS.ACCOUNT.*.>", account_token_position: 3},
			{service: "$SYS.REQ.ACCOUNT.*.*", response: stream, account_token_position: 4} ]`
		importing := func(account string) string {
			return `accounts {
			$SYS { users: [ {user: sys, password: p} ], ` + exports + ` }
			A { users: [ {user: ann, password: p} ], imports: [
				{stream: {account: "$SYS", subject: "$SYS.ACCOUNT.` + account + `.>"}},
				{service: {account: "$SYS", subject: "$SYS.REQ.ACCOUNT.` + account + `.INFO"}, to: "mine"} ] }
			B { users: [ {user: cat, password: p} ] } }`
		}
		s := server.Start(t, server.Options{Config: importing("A")})
		ann := as(t, s, "ann")
		next := follow(t, ann, "$SYS.ACCOUNT.>")
		as(t, s, "cat")
		as(t, s, "ann", nats.Name("second"))
		if e := next(); e.subject != "$SYS.ACCOUNT.A.SERVER.CONNS" || web.Number(t, e.Object, "conns") != 2 {
			t.Errorf("first %v", e)
		}
		if e := next(); e.subject != "$SYS.ACCOUNT.A.CONNECT" || member(t, e.Object, "client")["name"] != "ann" {
			t.Errorf("then %v", e)
		}
		if z := data(t, ann, "mine", ""); z["account_name"] != "A" {
			t.Errorf("information %v", z)
		}
		other := server.Launch(t, server.Options{Config: importing("B")})
		if code := other.Wait(); code != 1 {
			t.Errorf("imports of another account's: exit code %d", code)
		}
	})
}
