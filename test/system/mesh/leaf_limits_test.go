//go:build integration

package mesh

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestAllowResponses(t *testing.T) { vnet.Test(t, testAllowResponses) }

func testAllowResponses(t *testing.T) {
	const config = quiet + `ping_interval: "1h"
	accounts { A { users: [{user: a, password: p}
	  {user: service, password: p, permissions: {subscribe: ask, allow_responses: {max: 1, expires: "1m"}}}] } }
`
	for name, late := range map[string]bool{"a second response is refused": false, "a late response is refused": true} {
		t.Run(name, func(t *testing.T) {
			clock := clocktest.New()
			s, address := addHub(network(t, clock), config, "")
			edge, requester := offerLeaf(t, address, login("service")), leafClient(t, s, login("a"))
			edge.Send("LS+ ask\r\n")
			messages(edge)
			do(requester, "SUB inbox.* 1\r\n", wire.PubReply("ask", "inbox.1", ""), wire.PubReply("ask", "inbox.2", ""))
			edge.ExpectSet("LS+ inbox.1\r\n", "LMSG ask inbox.1 0\r\n\r\n",
				"LS+ inbox.2\r\n", "LMSG ask inbox.2 0\r\n\r\n")
			edge.Send("LMSG inbox.1 2\r\nok\r\n")
			edge.Expect("LS- inbox.1\r\n")
			requester.Expect(wire.Msg("inbox.1", "1", "ok"))
			refused := "inbox.1"
			if late {
				refused = "inbox.2"
				clock.Advance(61 * time.Second)
				edge.Expect("LS- inbox.2\r\n")
			}
			edge.Send("LMSG " + refused + " 0\r\n\r\n")
			s.Log.Await(fmt.Sprintf("Permissions Violation for Publish to %q", refused))
			edge.Sync()
			requester.Sync()
		})
	}
	t.Run("a real spoke responds", func(t *testing.T) {
		c := network(t, nil)
		hub, address := addHub(c, config, "")
		spoke := addSpoke(c, "", remote("service:p@"+address, ""))
		must(spoke.Connect().Subscribe("ask", func(m *nats.Msg) { _ = m.Respond([]byte(`{"ok":true}`)) }))(t)
		hub.AwaitLeafInterest("ask", 1)
		nc := hub.Connect(as("a"))
		for range 3 {
			has(t, call(t, nc, "ask", ""), "ok", true)
		}
	})
}

// expectEnd reads until the connection closes, and expects an error as the last operation.
func expectEnd(t *testing.T, c *wire.Conn, text string) {
	t.Helper()
	if got := c.Drain(); !strings.HasSuffix(got, wire.Err(text)) {
		t.Errorf("got %q, want the error %q", got, text)
	}
}

func TestUserLifetime(t *testing.T) { vnet.Test(t, testUserLifetime) }

func testUserLifetime(t *testing.T) {
	enter := func(t *testing.T, address string, u *realm.User) *wire.Conn {
		c := wire.Open(t, address)
		c.Send(connectLine(u.Members(c)))
		return c
	}
	t.Run("an expired user is closed", func(t *testing.T) {
		r, clock := realm.New(t), clocktest.New()
		clock.Advance(time.Since(clock.Now()))
		app := r.Account("APP")
		hub, address := addHub(network(t, clock), r.Memory(app), "")
		const lifetime = 30 * time.Minute // below the write deadline, which a write in progress must not seem to miss
		brief := app.User(func(c *jwt.UserClaims) { c.Expires = clock.Now().Add(lifetime).Unix() })
		c, lasting := enter(t, address, brief), enter(t, address, app.User())
		messages(c)
		messages(lasting)
		clock.Advance(lifetime + 2*time.Second)
		expectEnd(t, c, "User Authentication Expired")
		expectEnd(t, enter(t, address, brief), "Authorization Violation")
		hub.AwaitLeafs(1)
	})
	t.Run("a revoked user is closed", func(t *testing.T) {
		r := realm.New(t)
		app := r.Account("APP")
		before, user := r.Memory(app), app.User()
		hub, address := addHub(network(t, nil), before, "")
		c, lasting := enter(t, address, user), enter(t, address, app.User())
		messages(c)
		messages(lasting)
		app.Claims.Revoke(user.Key.Public)
		hub.Settings.Config = strings.Replace(hub.Settings.Config, before, r.Memory(app), 1)
		hub.Reload()
		expectEnd(t, c, "User Authentication Revoked")
		expectEnd(t, enter(t, address, user), "Authorization Violation")
		messages(lasting)
	})
}

func TestAuthCalloutDecidesLeafNodes(t *testing.T) { vnet.Test(t, testAuthCalloutDecidesLeafNodes) }

func testAuthCalloutDecidesLeafNodes(t *testing.T) {
	issuer := must(nkeys.CreateAccount())(t)
	hub, address := addHub(network(t, nil), quiet+fmt.Sprintf(`
	  accounts { AUTH { users: [{user: auth, password: p}] }, APP { users: [{user: a, password: p}] } }
	  authorization { timeout: 30, auth_callout { issuer: %s, account: AUTH, auth_users: [auth, a] } }`,
		must(issuer.PublicKey())(t)), "")
	service := hub.Connect(as("auth"))
	must(service.Subscribe("$SYS.REQ.USER.AUTH", func(m *nats.Msg) {
		request, err := jwt.DecodeAuthorizationRequestClaims(string(m.Data))
		if err != nil {
			t.Error(err)
			return
		}
		response := jwt.NewAuthorizationResponseClaims(request.UserNkey)
		response.Audience, response.Error = request.Server.ID, "unknown"
		if request.ConnectOptions.Username == "edge" && request.ClientInformation.Kind == "Leafnode" {
			user := jwt.NewUserClaims(request.UserNkey)
			user.Audience, user.Pub.Allow, response.Error = "APP", []string{"up.>"}, ""
			response.Jwt, _ = user.Encode(issuer)
		}
		token, _ := response.Encode(issuer)
		_ = m.Respond([]byte(token))
	}))(t)
	natsgo.Flush(t, service)
	up := natsgo.Subscribe(t, hub.Connect(as("a")), "up.x")
	expectEnd(t, offerLeaf(t, address, login("stranger")), "Authorization Violation")
	edge := offerLeaf(t, address, login("edge"))
	edge.Send("LMSG up.x 2\r\nhi\r\n")
	natsgo.Expect(t, up, "up.x", "hi")
	hub.Reload()
	edge.Send("LMSG other 0\r\n\r\n")
	expectEnd(t, edge, `Permissions Violation for Publish to "other"`)
}

func TestMaxLeafnodesCountsTheCluster(t *testing.T) {
	vnet.Test(t, testMaxLeafnodesCountsTheCluster)
}

func testMaxLeafnodesCountsTheCluster(t *testing.T) {
	c := network(t, nil)
	first, second := c.Reserve(), c.Reserve()
	addresses := []string{first.ReserveLeafAddr(), second.ReserveLeafAddr()}
	for i, s := range c.Servers {
		s.Settings = settings{Routes: []string{first.RouteURL()}, Config: users + leafBlock(addresses[i], "")}
		s.Start()
	}
	c.AwaitMesh()
	// awaitAdmission dials the second server until it gives the wanted answer.
	awaitAdmission := func(want bool) {
		t.Helper()
		poll.Until(t, func() error {
			probe := offerLeaf(t, addresses[1], login("b"))
			defer second.AwaitLeafs(0)
			defer probe.Close()
			if op := probe.Next(); strings.HasPrefix(op, "INFO") != want ||
				!want && op != wire.Err("maximum account active connections exceeded") {
				return fmt.Errorf("got %q", op)
			}
			return nil
		})
	}
	held := offerLeaf(t, addresses[0], login("b"))
	messages(held)
	awaitAdmission(false)
	messages(held)
	held.Close()
	awaitAdmission(true)
}

func TestStalledLeafNodeIsClosedAndDisturbsNoOther(t *testing.T) {
	vnet.Test(t, testStalledLeafNodeIsClosedAndDisturbsNoOther)
}

func testStalledLeafNodeIsClosedAndDisturbsNoOther(t *testing.T) {
	const limit = 128 << 20
	c := network(t, nil)
	hub, address := addHub(c, quiet, "")
	stalled, healthy := offerLeaf(t, address), addSpoke(c, "", remote(address, ""))
	stalled.Send("LS+ flood\r\n")
	light := natsgo.Subscribe(t, healthy.Connect(), "light")
	hub.AwaitLeafInterest("flood", 1)
	hub.AwaitLeafInterest("light", 1)
	nc, payload := hub.Connect(), strings.Repeat("x", 1<<20)
	for sent := 0; hub.Log.Count("Leafnode connection closed: Slow Consumer") == 0; sent += len(payload) {
		if sent > 2*limit { // the socket buffers take some
			t.Fatalf("the connection is open after %d bytes", sent)
		}
		natsgo.Publish(t, nc, "flood", payload)
		natsgo.Publish(t, nc, "light", "")
		natsgo.Expect(t, light, "light", "")
	}
	hub.AwaitLeafs(1)
}
