//go:build integration

package monitoring

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
)

// ids are the numbers of the listed connections.
func ids(t *testing.T, z web.Object) []int64 {
	t.Helper()
	list := []int64{}
	for _, c := range web.List(t, z, "connections") {
		list = append(list, web.Number(t, c, "cid"))
	}
	return list
}

// envelope compares the figures around the list.
func envelope(t *testing.T, z web.Object, connections, total, offset, limit int64) {
	t.Helper()
	for name, want := range map[string]int64{"num_connections": connections, "total": total, "offset": offset, "limit": limit} {
		if got := web.Number(t, z, name); got != want {
			t.Errorf("%s is %d, want %d", name, got, want)
		}
	}
}

// several connects that many clients, named a, b, ...
func several(t *testing.T, s *server.Server, n int) []*wire.Conn {
	t.Helper()
	clients := make([]*wire.Conn, n)
	for i := range clients {
		clients[i] = wire.Ready(t, s.Addr(), fmt.Sprintf(`"name":%q`, string(rune('a'+i))))
	}
	return clients
}

// only is the single connection of a page.
func only(t *testing.T, z web.Object) web.Object {
	t.Helper()
	list := web.List(t, z, "connections")
	if len(list) != 1 {
		t.Fatalf("%d connections are listed", len(list))
	}
	return list[0]
}

// closed waits until so many connections are over, and returns them, the oldest first.
func closed(t *testing.T, site *web.Site, n int) []web.Object {
	t.Helper()
	z := site.Until("/connz?state=closed&subs=detail&auth=1", func(z web.Object) bool { return len(web.List(t, z, "connections")) == n })
	return web.List(t, z, "connections")
}

func TestConnzPages(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #22 connz defaults", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "")
		z := site.Object("/connz")
		envelope(t, z, 0, 0, 0, 1024)
		if list, ok := z["connections"].([]any); !ok || len(list) > 0 {
			t.Errorf("connections: %v", z["connections"])
		}
		several(t, s, 3)
		z = site.Object("/connz")
		envelope(t, z, 3, 3, 0, 1024)
		if !slices.IsSorted(ids(t, z)) {
			t.Errorf("order %v", ids(t, z))
		}
	})
	t.Run("spec 04 #23 out-of-range limit and offset", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "")
		several(t, s, 3)
		envelope(t, site.Object("/connz?limit=0"), 3, 3, 0, 1024)
		envelope(t, site.Object("/connz?limit=-5"), 3, 3, 0, 1024)
		envelope(t, site.Object("/connz?offset=-1"), 3, 3, 0, 1024)
		envelope(t, site.Object("/connz?offset=3&limit=2000"), 0, 3, 3, 2000)
		if list := site.Object("/connz?offset=99")["connections"].([]any); list == nil {
			t.Error("a page behind the end has no list")
		}
	})
	t.Run("spec 04 #24 connz pages with limit and offset", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "")
		several(t, s, 5)
		all := ids(t, site.Object("/connz"))
		z := site.Object("/connz?limit=2&offset=1")
		envelope(t, z, 2, 5, 1, 2)
		if got := ids(t, z); !slices.Equal(got, all[1:3]) {
			t.Errorf("listed %v of %v", got, all)
		}
	})
	t.Run("spec 04 #29 cid selects one connection", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "")
		clients := several(t, s, 3)
		all := ids(t, site.Object("/connz"))
		z := site.Object(fmt.Sprintf("/connz?cid=%d&limit=7", all[1]))
		envelope(t, z, 1, 3, 0, 1)
		if got := only(t, z); web.Number(t, got, "cid") != all[1] || got["name"] != "b" {
			t.Errorf("asked for %d, got %v", all[1], got)
		}
		clients[1].Close()
		closed(t, site, 1)
		path := fmt.Sprintf("/connz?cid=%d", all[1])
		envelope(t, site.Object(path), 0, 2, 0, 1)
		envelope(t, site.Object(path+"&state=closed"), 1, 1, 0, 1)
		envelope(t, site.Object(path+"&state=any"), 1, 3, 0, 1)
		envelope(t, site.Object("/connz?cid=0"), 2, 2, 0, 1024)
	})
	t.Run("spec 04 #30 unknown account gives an empty connz", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "")
		several(t, s, 1)
		z := site.Object("/connz?acc=nobody")
		if list, ok := z["connections"]; !ok || list != nil || z["server_id"] != "" {
			t.Errorf("an account that does not exist: %v", z)
		}
		envelope(t, z, 0, 0, 0, 1024)
	})
}

func TestConnzStates(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #27 stop and reason sort only closed connections", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "")
		clients := several(t, s, 3)
		for _, sort := range []string{"stop", "reason"} {
			text := "sort by " + sort + " only valid on closed connections"
			for _, state := range []string{"", "&state=open", "&state=any", "&state=all"} {
				site.Refused("/connz?sort="+sort+state, http.StatusBadRequest, text)
			}
		}
		clients[2].Send("NONSENSE\r\n")
		closed(t, site, 1)
		clients[0].Close()
		closed(t, site, 2)
		byStop, byReason := site.Object("/connz?state=closed&sort=stop"), site.Object("/connz?state=closed&sort=reason")
		if names := names(t, byStop); names != "ac" {
			t.Errorf("by the time of the end: %s", names)
		}
		if names := names(t, byReason); names != "ac" {
			t.Errorf("by the reason: %s", names)
		}
	})
	t.Run("spec 04 #28 state any lists open and closed", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "")
		several(t, s, 2)[0].Close()
		closed(t, site, 1)
		for _, state := range []string{"ANY", "all", "any", "All"} {
			if got := names(t, site.Object("/connz?state="+state)); got != "ab" {
				t.Errorf("%s: %s", state, got)
			}
		}
		for state, want := range map[string]string{"open": "b", "OPEN": "b", "Closed": "a", "": "b"} {
			if got := names(t, site.Object("/connz?state="+state)); got != want {
				t.Errorf("%s: %s, want %s", state, got, want)
			}
		}
	})
	t.Run("spec 04 #36 closed entries keep reason and subscriptions", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "")
		c := several(t, s, 1)[0]
		c.Send("SUB foo.bar 1\r\nSUB foo.* q 22\r\nUNSUB 22 5\r\n", wire.Pub("foo.bar", "x"))
		c.ExpectSet(wire.Msg("foo.bar", "1", "x"), wire.Msg("foo.bar", "22", "x"))
		c.Sync()
		c.CloseWrite()
		c.ExpectClosed()
		gone := closed(t, site, 1)[0]
		if gone["reason"] != "Client Closed" || web.Number(t, gone, "subscriptions") != 2 || gone["stop"] == nil {
			t.Errorf("a closed connection: %v", gone)
		}
		start, _ := time.Parse(time.RFC3339Nano, text(gone, "start"))
		stop, err := time.Parse(time.RFC3339Nano, text(gone, "stop"))
		if err != nil || stop.Before(start) || time.Since(stop) > server.Patience {
			t.Errorf("from %v to %v", start, stop)
		}
		subs := web.List(t, gone, "subscriptions_list_detail")
		slices.SortFunc(subs, func(a, b web.Object) int { return cmp.Compare(text(a, "sid"), text(b, "sid")) })
		if len(subs) != 2 || subs[0]["subject"] != "foo.bar" || subs[0]["account"] != "$G" || text(subs[0], "msgs") != "1" ||
			subs[1]["qgroup"] != "q" || text(subs[1], "max") != "5" {
			t.Errorf("what it was subscribed to: %v", subs)
		}
	})
	t.Run("spec 04 #37 max_closed_clients keeps the newest", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, noSystem+"max_closed_clients: 3")
		for i := range 5 {
			several(t, s, 1)[0].Close()
			closed(t, site, min(i+1, 3))
			site.Until("/varz", func(v web.Object) bool { return web.Number(t, v, "connections") == 0 })
		}
		site.Until("/connz?state=closed", func(z web.Object) bool { return slices.Equal(ids(t, z), []int64{3, 4, 5}) })
	})
	t.Run("spec 04 #38 closed entries name the close reason", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "authorization { user: u, password: p }")
		refused := wire.Open(t, s.Addr())
		refused.Send(wire.Login(`"user":"u","pass":"wrong"`))
		refused.ExpectFatal("Authorization Violation")
		if got := closed(t, site, 1)[0]; got["reason"] != "Authentication Failure" {
			t.Errorf("a wrong password: %v", got)
		}
		c := wire.Ready(t, s.Addr(), `"user":"u","pass":"p"`)
		c.Send("NONSENSE\r\n")
		c.ExpectFatal("Unknown Protocol Operation")
		if got := closed(t, site, 2)[1]; got["reason"] != "Protocol Violation" || got["authorized_user"] != "u" {
			t.Errorf("an unknown verb: %v", got)
		}
	})
}

// names are the names of the listed connections, in their order.
func names(t *testing.T, z web.Object) string {
	t.Helper()
	var all strings.Builder
	for _, c := range web.List(t, z, "connections") {
		all.WriteString(text(c, "name"))
	}
	return all.String()
}

func TestConnzOrder(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #25 connz sort orders", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "")
		clients := several(t, s, 3)
		a, b, c := clients[0], clients[1], clients[2]
		a.Send("SUB one 1\r\n", wire.Pub("none", "xxxxxxxxxx"))
		a.Sync()
		b.Send("SUB one 1\r\nSUB two 2\r\nSUB three 3\r\n")
		b.Sync()
		c.Send("SUB two 1\r\nSUB none 2\r\n", wire.Pub("one", "xxx"), wire.Pub("two", "xxx"), wire.Pub("three", "xxx"))
		a.Expect(wire.Msg("one", "1", "xxx"))
		b.Expect(wire.Msg("one", "1", "xxx"), wire.Msg("two", "2", "xxx"), wire.Msg("three", "3", "xxx"))
		c.Expect(wire.Msg("two", "1", "xxx"))
		c.Sync()
		site.Until("/connz?sort=pending", func(z web.Object) bool { // bytes are pending until their write has returned
			return web.Number(t, web.List(t, z, "connections")[0], "pending_bytes") == 0
		})
		// Of equal figures the older connection comes first.
		for sort, want := range map[string]string{
			"": "abc", "cid": "abc", "start": "abc", "subs": "bca", "pending": "abc", "msgs_to": "bac", "msgs_from": "cab",
			"bytes_to": "bac", "bytes_from": "acb", "uptime": "cba",
		} {
			if got := names(t, site.Object("/connz?sort="+sort)); got != want {
				t.Errorf("by %q: %s, want %s", sort, got, want)
			}
		}
		a.Send(wire.Pub("none", ""))
		c.Expect(wire.Msg("none", "2", ""))
		a.Sync()
		a.Send("SUB later 9\r\n")
		a.Sync()
		// a was active last, b has been idle for longest.
		if got := names(t, site.Object("/connz?sort=last")); got != "acb" {
			t.Errorf("by the last activity: %s", got)
		}
		if got := names(t, site.Object("/connz?sort=idle")); got != "bca" {
			t.Errorf("by idleness: %s", got)
		}
		rtts := web.List(t, site.Object("/connz?sort=rtt"), "connections")
		if !slices.IsSortedFunc(rtts, func(x, y web.Object) int { return cmp.Compare(duration(t, y), duration(t, x)) }) {
			t.Errorf("by round trip: %v", rtts)
		}
	})
	t.Run("spec 04 #26 unknown sort option gives 400", func(t *testing.T) {
		t.Parallel()
		_, site := start(t, "")
		for _, sort := range []string{"foo", "CID", "cid ", "msgs"} {
			site.Refused("/connz?sort="+strings.ReplaceAll(sort, " ", "%20"), http.StatusBadRequest, "invalid sorting option: "+sort)
		}
	})
}

func duration(t *testing.T, c web.Object) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(text(c, "rtt"))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

const tenants = `accounts {
  A { users: [ {user: ann, password: p}, {user: bob, password: p} ] }
  B { users: [ {user: cat, password: p} ] }
}`

func TestConnzIdentity(t *testing.T) {
	t.Parallel()
	private := []string{"authorized_user", "account", "jwt", "tls_peer_certs", "name_tag", "issuer_key", "tags"}
	t.Run("spec 04 #31 connz filters by user", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, tenants)
		for _, user := range []string{"ann", "bob", "cat"} {
			wire.Ready(t, s.Addr(), fmt.Sprintf(`"user":%q,"pass":"p","name":%q`, user, user))
		}
		for query, want := range map[string]string{
			"user=bob": "bob", "user=Bob": "", "acc=A": "annbob", "acc=A&user=cat": "", "acc=B": "cat", "mqtt_client=x": "",
			"filter_subject=nothing.at.all": "annbobcat", "acc=A&offset=1": "bob",
		} {
			if got := names(t, site.Object("/connz?"+query)); got != want {
				t.Errorf("%s: %s, want %s", query, got, want)
			}
		}
		envelope(t, site.Object("/connz?acc=A&user=ann"), 1, 2, 0, 1024)
		envelope(t, site.Object("/connz?user=ann"), 1, 3, 0, 1024)
	})
	t.Run("spec 04 #32 identity is hidden without auth", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, tenants)
		wire.Ready(t, s.Addr(), `"user":"ann","pass":"p"`)
		c := only(t, site.Object("/connz"))
		for _, name := range private {
			if c[name] != nil {
				t.Errorf("%s is shown without being asked for: %v", name, c[name])
			}
		}
		c = only(t, site.Object("/connz?auth=1"))
		if c["authorized_user"] != "ann" || c["account"] != "A" || c["name_tag"] != "A" {
			t.Errorf("shown when asked for: %v", c)
		}
	})
	t.Run("spec 04 #33 auth shows identity and hides secrets", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "authorization { token: s3cr3t-token }")
		wire.Ready(t, s.Addr(), `"auth_token":"s3cr3t-token"`)
		c := only(t, site.Object("/connz?auth=1"))
		if c["account"] != nil || c["name_tag"] != "$G" || c["authorized_user"] != "[REDACTED]" {
			t.Errorf("a token user: %v", c)
		}
		if strings.Contains(site.Get("/connz?auth=1&subs=detail&state=all").Body, "s3cr3t") {
			t.Error("the token is shown")
		}
		free, plain := start(t, "")
		wire.Ready(t, free.Addr())
		c = only(t, plain.Object("/connz?auth=1"))
		if c["account"] != nil || c["name_tag"] != "$G" || c["authorized_user"] != nil {
			t.Errorf("a client without credentials: %v", c)
		}
		r := realm.New(t)
		tenant := r.Account("A")
		operated, accounts := start(t, r.Memory(tenant))
		bearer := tenant.User(func(u *jwt.UserClaims) { u.BearerToken = true })
		for user, shown := range map[*realm.User]any{tenant.User(): "the JWT", bearer: nil} {
			login := wire.Open(t, operated.Addr())
			login.Send(wire.Login(user.Members(login)))
			login.Sync()
			if shown != nil {
				shown = user.JWT
			}
			c = only(t, accounts.Object("/connz?auth=1&user="+user.Public))
			if c["jwt"] != shown || c["authorized_user"] != user.Public || c["account"] != tenant.Public || c["name_tag"] != "A" {
				t.Errorf("a user with a JWT, %v to be shown: %v", shown, c)
			}
		}
		if strings.Contains(accounts.Get("/connz?auth=1&subs=detail&state=all").Body, bearer.JWT) {
			t.Error("a bearer's JWT is shown")
		}
	})
}

// The key of an nkey user is shown, with the account that it belongs to.
func TestConnzNKey(t *testing.T) {
	t.Parallel()
	user, err := nkeys.CreateUser()
	if err != nil {
		t.Fatal(err)
	}
	key, err := user.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	s, site := start(t, "accounts { A { users: [ {nkey: "+key+"} ] } }")
	loginWithKey(t, s, user)
	c := only(t, site.Object("/connz?auth=1"))
	if c["authorized_user"] != key || c["issuer_key"] != "A" || c["account"] != "A" {
		t.Errorf("an nkey user: %v", c)
	}
}

func TestConnzRows(t *testing.T) {
	t.Parallel()
	t.Run("spec 04 #35 connz lists subscriptions on request", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "")
		several(t, s, 1)[0].Sync()
		for _, query := range []string{"subs=1", "subs=detail", ""} {
			c := only(t, site.Object("/connz?"+query))
			if c["subscriptions_list"] != nil || c["subscriptions_list_detail"] != nil {
				t.Errorf("%s: subscriptions of a client that has none: %v", query, c)
			}
		}
		c := several(t, s, 1)[0]
		c.Send("SUB foo.bar 1\r\nSUB foo.> workers 77\r\n", wire.Pub("foo.bar", "x"), wire.Pub("foo.x", "x"))
		c.ExpectSet(wire.Msg("foo.bar", "1", "x"), wire.Msg("foo.bar", "77", "x"), wire.Msg("foo.x", "77", "x"))
		c.Sync()
		shown := only(t, site.Object("/connz?subs=1&sort=subs&limit=1"))
		list := shown["subscriptions_list"].([]any)
		if len(list) != 2 || !slices.Contains(list, "foo.bar") || !slices.Contains(list, "foo.>") || shown["subscriptions_list_detail"] != nil {
			t.Errorf("subjects: %v", shown)
		}
		shown = only(t, site.Object("/connz?subs=detail&sort=subs&limit=1"))
		for _, sub := range web.List(t, shown, "subscriptions_list_detail") {
			want := web.Object{"subject": "foo.bar", "sid": "1", "msgs": "1"}
			if sub["sid"] == "77" {
				want = web.Object{"subject": "foo.>", "sid": "77", "msgs": "2", "qgroup": "workers"}
			}
			for name := range want {
				if text(sub, name) != want[name] {
					t.Errorf("%s of %v is %v", name, sub, sub[name])
				}
			}
			if sub["cid"] != shown["cid"] || sub["account"] != nil {
				t.Errorf("number or account of %v", sub)
			}
		}
	})
	t.Run("spec 04 #39 rtt is a duration string", func(t *testing.T) {
		t.Parallel()
		s, site := start(t, "")
		c := wire.Open(t, s.Addr())
		if rtt := text(only(t, site.Object("/connz")), "rtt"); rtt != "0s" {
			t.Errorf("before anything was measured: %s", rtt)
		}
		c.Send(wire.Login())
		c.Sync()
		if duration(t, only(t, site.Object("/connz"))) <= 0 {
			t.Error("nothing was measured by CONNECT")
		}
	})
}
