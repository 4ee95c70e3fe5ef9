//go:build integration

package monitoring

import (
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// Accounts that documents describe take of the system account what all others do.
func TestSystemOperator(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	s := server.Start(t, server.Options{Config: r.Memory(a)})
	admin := natsgo.Connect(t, s.URL(""), r.System.User().Option())
	next := follow(t, admin, "$SYS.ACCOUNT.*.CONNECT", "$SYS.ACCOUNT.*.DISCONNECT")
	u := a.User(func(c *jwt.UserClaims) {
		c.Name = "ann"
		c.Tags.Add("blue")
		c.Permissions.Pub.Deny.Add("x")
	})
	nc := natsgo.Connect(t, s.URL(""), u.Option())
	t.Run("spec 03 #53 CONNECT event describes a JWT user", func(t *testing.T) {
		e := next()
		c := member(t, e.Object, "client")
		if e.subject != "$SYS.ACCOUNT."+a.Public+".CONNECT" || c["user"] != u.Public || c["acc"] != a.Public || c["jwt"] != u.JWT || c["issuer_key"] != a.Public ||
			c["name_tag"] != "A" || !holds(c["tags"], "blue") {
			t.Errorf("event %v", e)
		}
	})
	z := data(t, nc, "$SYS.REQ.USER.INFO", "")
	if z["user"] != u.Public || z["user_name"] != "ann" || z["account"] != a.Public || z["account_name"] != "A" || !holds(member(t, member(t, z, "permissions"), "publish")["deny"], "x") {
		t.Errorf("user %v", z)
	}
	only(t, data(t, nc, toAll+"CONNZ", ""))
	of := func(u *realm.User) web.Object {
		return only(t, data(t, admin, toAll+"CONNZ", `{"auth":true,"user":"`+u.Public+`"}`))
	}
	if c := of(u); c["jwt"] != u.JWT || c["issuer_key"] != a.Public || c["name_tag"] != "A" || !holds(c["tags"], "blue") {
		t.Errorf("connection %v", c)
	}
	bearer := a.User(func(c *jwt.UserClaims) { c.BearerToken = true })
	natsgo.Connect(t, s.URL(""), bearer.Option())
	if c := of(bearer); c["jwt"] != nil || c["issuer_key"] != a.Public {
		t.Errorf("connection that a bearer token opened %v", c)
	}
	nobody(t, nc, "$SYS.REQ.SERVER.PING")
	ask(t, admin, "$SYS.REQ.SERVER.PING", "")
}

// What is known of an account that a document describes is the document and what it says. Limits
// for JetStream and the account of its traffic are shown, although there is none.
func TestAccountClaims(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("shop")
	a.Claims.Tags.Add("blue")
	a.Claims.Limits.JetStreamLimits = jwt.JetStreamLimits{MemoryStorage: 2000, DiskStorage: 1000, Streams: 3, Consumer: 4}
	a.Claims.ClusterTraffic = jwt.ClusterTrafficOwner
	a.Claims.Revoke("nobody")
	for _, resolver := range []string{"MEMORY", "{ type: full, dir: jwts }"} {
		s := server.Start(t, server.Options{Config: r.Config(resolver, r.System, a)})
		admin := natsgo.Connect(t, s.URL(""), r.System.User().Option())
		before := time.Now()
		natsgo.Connect(t, s.URL(""), a.User().Option())
		shown := func(want *realm.Account) web.Object {
			z := data(t, admin, "$SYS.REQ.ACCOUNT."+a.Public+".INFO", "")
			if z["account_name"] != a.Public || z["name_tag"] != "shop" || !holds(z["tags"], "blue") || z["jwt"] != want.JWT() ||
				z["issuer_key"] != r.Signing.Public || z["expired"] != false || z["complete"] != true || z["jetstream_enabled"] != false ||
				moment(t, z, "update_time").Before(before) || member(t, z, "revoked_user")["nobody"] == nil {
				t.Errorf("%s: account %v", resolver, z)
			}
			return member(t, member(t, z, "decoded_jwt"), "nats")
		}
		claims := shown(a)
		if limits := member(t, claims, "limits"); web.Number(t, limits, "mem_storage") != 2000 || web.Number(t, limits, "disk_storage") != 1000 ||
			web.Number(t, limits, "streams") != 3 || web.Number(t, limits, "consumer") != 4 || claims["cluster_traffic"] != "owner" {
			t.Errorf("%s: claims %v", resolver, claims)
		}
		if stat := data(t, admin, "$SYS.REQ.ACCOUNT."+a.Public+".STATZ", ""); web.List(t, stat, "account_statz")[0]["name"] != "shop" {
			t.Errorf("statistics %v", stat)
		}
		pushed := a.Copy()
		pushed.Claims.Limits.JetStreamLimits = jwt.JetStreamLimits{}
		pushed.Claims.Limits.JetStreamTieredLimits = jwt.JetStreamTieredLimits{"R3": {DiskStorage: 7}}
		if _, err := admin.Request("$SYS.REQ.ACCOUNT."+a.Public+".CLAIMS.UPDATE", []byte(pushed.JWT()), natsgo.Patience); err != nil {
			t.Fatal(err)
		}
		tier := member(t, member(t, member(t, shown(pushed), "limits"), "tiered_limits"), "R3")
		if web.Number(t, tier, "disk_storage") != 7 {
			t.Errorf("%s: tier %v", resolver, tier)
		}
	}
}
