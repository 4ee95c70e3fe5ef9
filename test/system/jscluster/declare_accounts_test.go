//go:build integration

package jscluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// tenantsWithNews returns a template whose accounts admit one connection, and have the stream NEWS.
func tenantsWithNews(fields string) string {
	return customers(10, "limits { max_connections: 1 }") + declareBlock +
		`streams: [{ template: customer, name: NEWS, subjects: "news.>", consumers: [{ name: page }], ` +
		fields + " }] } }"
}

// publishOnce does not try again, as a stock client would.
func (c *client) publishOnce(subject string) {
	c.t.Helper()
	m, err := c.nc.Request(subject, nil, testcluster.Patience)
	if err != nil || !strings.Contains(string(m.Data), `"seq":1`) {
		c.t.Fatalf("the first publish: %v, %v", m, err)
	}
}

func TestTenantsHaveTheirDeclaredStreamsAtTheirFirstLogin(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				const tenants = 6
				c := startTenantCluster(t, size, false, tenantsWithNews("max_msgs: 10"))
				var clients []*client
				for i := range tenants {
					tenant := connect(t, c.Servers[i%size], fmt.Sprint("c-", i))
					tenant.publishOnce("news.x")
					tenant.must("CONSUMER.INFO.NEWS.page", "", nil)
					clients = append(clients, tenant)
				}
				awaitLimit := func(want int64) {
					hasLimit := func(i *api.StreamInfo) bool { return i.Config.MaxMsgs == want }
					for _, tenant := range clients {
						tenant.awaitInfo("NEWS", "the limit", hasLimit)
					}
				}
				c.reload(tenantsWithNews("max_msgs: 20"))
				awaitLimit(20)
				c.expectUpdates(tenants)

				c.reload(tenantsWithNews("max_msgs: 5"))
				d := doctorOf(t, c.Servers[0])
				for i := range tenants {
					d.awaitDeclared(fmt.Sprintf("c-%d/NEWS held", i))
				}
				d.applyDeclared(true, true)
				awaitLimit(5)
				d.awaitWell()
			})
		})
	}
}

func TestIdleTenantsWithDeclaredStreamsGetNoRequests(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startTenantCluster(t, 1, false, tenantsWithNews(""))
		s := c.Servers[0]
		for i := range 20 {
			connect(t, s, fmt.Sprint("c-", i)).nc.Close()
		}
		sys := doctorOf(t, s)
		before := sys.jsz(s).API.Total
		s.Reload()
		connect(t, s, "c-1").nc.Close()
		sys.awaitWell()
		time.Sleep(10 * time.Minute)
		if z := sys.jsz(s); z.API.Total != before || z.Streams != 20 {
			t.Errorf("%d streams, and %d requests after %d", z.Streams, z.API.Total, before)
		}
	})
}

func TestPurgedTenantGetsItsStreamsOnlyWhenItLogsInAgain(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startTenantCluster(t, 1, false, tenantsWithNews(""))
		s := c.Servers[0]
		tenant := connect(t, s, "c-1")
		tenant.publishOnce("news.x")
		tenant.nc.Close()
		sys := doctorOf(t, s)
		sys.must("ACCOUNT.PURGE.c-1", "", nil)
		time.Sleep(time.Second) // for the close
		c.reload(tenantsWithNews("max_msgs: 10"))
		sys.applyDeclared(false, true)
		awaitTenants(t, s)
		connect(t, s, "c-1").publishOnce("news.x")
	})
}

func TestOperatorAccountGetsItsDeclaredStreamOnceItsJWTIsThere(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := realm.New(t)
		early, late := r.Account("early"), r.Account("late")
		var streams string
		for _, a := range []*realm.Account{early, late} {
			a.Claims.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: -1, Streams: -1, Consumer: -1}
			streams += fmt.Sprintf("{ account: %s, name: S }\n", a.Public)
		}
		resolver := fmt.Sprintf("{ type: full, dir: %q }", t.TempDir())
		s := testcluster.Start(t, testcluster.Options{}).Add(testcluster.Settings{
			Standalone: true,
			Config: r.Config(resolver, r.System, early) + "jetstream: enabled" + declareBlock +
				"streams: [" + streams + "] } }",
		})
		newClient(t, s.Connect(early.User().Option())).publishOnce("S")
		sys := newClient(t, s.Connect(r.System.User().Option()))
		sys.server = s
		if h := sys.healthz(s); h.Status != "ok" {
			t.Errorf("/healthz says %s", h.Error)
		}
		doctorClient{sys}.awaitDeclared(late.Public+"/S unknown", "cannot be loaded")
		_, err := sys.nc.Request("$SYS.REQ.CLAIMS.UPDATE", []byte(late.JWT()), testcluster.Patience)
		check(t, err)
		newClient(t, s.Connect(late.User().Option())).publishOnce("S")
	})
}

func TestClientCannotAnswerTheRequestsOfTheDeclareModule(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startDeclaring(t, 1, declaredS("")).Servers[0]
		app := connect(t, s, "app")
		refusals := make(chan error, 1)
		app.nc.SetErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { refusals <- err })
		requests, err := app.nc.SubscribeSync("$JS.API.STREAM.INFO.S")
		check(t, err)
		check(t, app.nc.Flush())
		s.Reload()
		request, err := requests.NextMsg(testcluster.Patience)
		check(t, err)
		check(t, request.Respond([]byte(`{"config":{"name":"S","max_msgs":1}}`)))
		select {
		case err := <-refusals:
			if !errors.Is(err, nats.ErrPermissionViolation) {
				t.Errorf("the response has failed with %v", err)
			}
		case <-time.After(testcluster.Patience):
			t.Errorf("a client may publish on %s", request.Reply)
		}
	})
}
