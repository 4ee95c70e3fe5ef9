//go:build integration

package mesh

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestServersStayHealthyWhenAnAccountWithAStreamIsDeleted(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { testDeletedAccountHealth(t, size) })
		})
	}
}

func testDeletedAccountHealth(t *testing.T, size int) {
	r, c := realm.New(t), testcluster.Start(t, testcluster.Options{})
	var routes []string
	for range size {
		routes = append(routes, c.Reserve().RouteURL())
	}
	for _, s := range c.Servers {
		resolver := fmt.Sprintf("{ type: full, allow_delete: true, dir: %q }", t.TempDir())
		s.Settings.Config = r.Config(resolver, r.System) + fmt.Sprintf("\njetstream { store_dir: %q }", t.TempDir())
		s.Settings.Standalone = size == 1
		s.Settings.Routes = routes
		s.Start()
	}
	expectHealthy := func(when string) {
		time.Sleep(20 * time.Second)
		for _, s := range c.Servers {
			subject := "$SYS.REQ.SERVER." + s.Node().Broker().ID() + ".HEALTHZ"
			reply := request(t, s.Connect(r.System.User().Option()), subject, "")
			if !strings.Contains(string(reply), `"status":"ok"`) {
				t.Errorf("%s: %s", when, reply)
			}
		}
	}
	expectHealthy("at the start")
	first, app := c.Servers[0], r.Account("APP")
	app.Claims.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: -1, Streams: -1, Consumer: -1}
	sys := first.Connect(r.System.User().Option())
	push(t, sys, app)
	time.Sleep(time.Second)
	nc := first.Connect(app.User().Option())
	request(t, nc, "$JS.API.STREAM.CREATE.S", fmt.Sprintf(`{"name":"S","num_replicas":%d}`, size))
	request(t, nc, "S", "kept")
	nc.Close()

	deletion := jwt.NewGenericClaims(r.Key.Public)
	deletion.Data["accounts"] = []string{app.Public}
	reply := request(t, sys, "$SYS.REQ.CLAIMS.DELETE", realm.Encode(t, deletion, r.Key))
	if !strings.Contains(string(reply), "deleted 1 accounts") {
		t.Fatalf("%s", reply)
	}
	expectHealthy("after the deletion")
	first.Stop()
	first.Start()
	expectHealthy("after a restart")

	app.Claims.Tags.Add("back") // only a JWT that is issued after the deletion counts
	time.Sleep(time.Second)
	push(t, first.Connect(r.System.User().Option()), app)
	expectHealthy("after the account's return")
	nc = first.Connect(app.User().Option())
	poll.Until(t, func() error {
		info, err := nc.Request("$JS.API.STREAM.INFO.S", nil, time.Second)
		if err == nil && !strings.Contains(string(info.Data), `"messages":1`) {
			return fmt.Errorf("stream: %s", info.Data)
		}
		return err
	})
}
