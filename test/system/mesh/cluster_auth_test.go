//go:build integration

package mesh

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// startResolvers starts one server for each resolver block, and returns their JWT directories.
func startResolvers(t *testing.T, r *realm.Realm, resolvers ...string) (*testcluster.Cluster, []string) {
	t.Helper()
	c := testcluster.Start(t, testcluster.Options{})
	var dirs []string
	for _, resolver := range resolvers {
		c.Reserve()
		dirs = append(dirs, t.TempDir())
		s := c.Servers[len(dirs)-1]
		s.Settings.Config = r.Config(fmt.Sprintf("{ %s, dir: %q }", resolver, dirs[len(dirs)-1]), r.System)
		s.Settings.Routes = []string{c.Servers[0].RouteURL()}
		s.Start()
	}
	c.AwaitMesh()
	return c, dirs
}

func push(t *testing.T, sys *nats.Conn, a *realm.Account) {
	t.Helper()
	if reply := request(t, sys, "$SYS.REQ.CLAIMS.UPDATE", a.JWT()); !strings.Contains(string(reply), `"code":200`) {
		t.Fatalf("push: %s", reply)
	}
}

func awaitStored(t *testing.T, dir string, a *realm.Account) {
	t.Helper()
	poll.Until(t, func() error {
		if text, err := os.ReadFile(filepath.Join(dir, a.Public+".jwt")); string(text) != a.JWT() {
			return fmt.Errorf("stored %q, %v", text, err)
		}
		return nil
	})
}

func TestResolvers(t *testing.T) { vnet.Test(t, testResolvers) }

func testResolvers(t *testing.T) {
	t.Run("spec 03 #125 full resolvers converge after downtime", func(t *testing.T) {
		r := realm.New(t)
		c, dirs := startResolvers(t, r, `type: full, interval: "100ms"`, `type: full, interval: "100ms"`)
		c.Servers[1].Stop()
		app := r.Account("APP")
		push(t, c.Servers[0].Connect(r.System.User().Option()), app)
		c.Servers[1].Start()
		awaitStored(t, dirs[1], app)
	})
	t.Run("a cache fetches a JWT and follows its updates", func(t *testing.T) {
		r := realm.New(t)
		c, dirs := startResolvers(t, r, "type: full", `type: cache, timeout: "30s"`)
		full, cache := c.Servers[0], c.Servers[1]
		cache.AwaitInterest(r.System.Public, "$SYS.REQ.ACCOUNT.*.CLAIMS.LOOKUP", 1)
		full.AwaitInterest(r.System.Public, "$SYS.REQ.CLAIMS.UPDATE", 1)
		app, sys := r.Account("APP"), full.Connect(r.System.User().Option())
		user := app.User()
		push(t, sys, app)
		awaitStored(t, dirs[0], app)

		nc := cache.Connect(user.Option())
		sub := natsgo.Subscribe(t, nc, "hello")
		publisher := full.Connect(app.User().Option())
		full.AwaitInterest(app.Public, "hello", 1)
		natsgo.Publish(t, publisher, "hello", "world")
		natsgo.Expect(t, sub, "hello", "world")

		if _, err := vnet.Connect(cache.URL(), r.Account("UNKNOWN").User().Option()); err == nil {
			t.Error("a user of an unknown account was admitted")
		}
		app.Claims.Revoke(user.Public)
		push(t, sys, app)
		awaitClosed(t, nc)
	})
	t.Run("a JWT's connection limit holds on a server that loads it later", func(t *testing.T) {
		r := realm.New(t)
		app := r.Account("APP")
		app.Claims.Limits.Conn = 1
		senior, junior := bySeniority(startServices(t, 2, r.Memory(app)))
		senior.Connect(app.User().Option())
		awaitFull(t, junior, app.User().Option())
	})
}

func TestCalloutServiceOnAnotherServer(t *testing.T) {
	vnet.Test(t, testCalloutServiceOnAnotherServer)
}

func testCalloutServiceOnAnotherServer(t *testing.T) {
	issuer := realm.NewKey(t, nkeys.CreateAccount)
	c := startServices(t, 2, fmt.Sprintf(`accounts { AUTH { users: [{user: service, password: p}] }, APP {} }
authorization { timeout: 30, auth_callout { issuer: %s, account: AUTH, auth_users: [service] } }`, issuer.Public))
	_, err := c.Servers[0].Connect(as("service")).Subscribe("$SYS.REQ.USER.AUTH", func(m *nats.Msg) {
		asked, err := jwt.DecodeAuthorizationRequestClaims(string(m.Data))
		if err != nil {
			t.Error(err)
			return
		}
		answer := jwt.NewAuthorizationResponseClaims(asked.UserNkey)
		if answer.Audience = asked.Server.ID; asked.ConnectOptions.Username == "alice" {
			user := jwt.NewUserClaims(asked.UserNkey)
			user.Audience = "APP"
			answer.Jwt = realm.Encode(t, user, issuer)
		} else {
			answer.Error = "unknown user"
		}
		if err := m.Respond([]byte(realm.Encode(t, answer, issuer))); err != nil {
			t.Error(err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	far := c.Servers[1]
	far.AwaitInterest("AUTH", "$SYS.REQ.USER.AUTH", 1)
	if info := request(t, far.Connect(as("alice")), "$SYS.REQ.USER.INFO", ""); !strings.Contains(string(info), `"APP"`) {
		t.Errorf("user info: %s", info)
	}
	if _, err := vnet.Connect(far.URL(), as("mallory")); err == nil {
		t.Error("a refused user was admitted")
	}
}
