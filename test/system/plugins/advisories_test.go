//go:build integration

package plugins

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/system/plugins/kitcheck"
)

// expectAdvisories counts the advisories that an action causes, and those of the next minute.
func expectAdvisories(t *testing.T, nc *nats.Conn, want int, action func()) {
	t.Helper()
	advisories := natsgo.Subscribe(t, nc, "$JS.EVENT.ADVISORY.>")
	action()
	time.Sleep(time.Minute)
	got, _, err := advisories.Pending()
	must(t, err)
	if got != want {
		t.Errorf("got %d advisories, want %d", got, want)
		if first, err := advisories.NextMsg(time.Second); err == nil {
			t.Logf("the first is %s", first.Data)
		}
	}
	must(t, advisories.Unsubscribe())
}

func TestChecksOfABucketCauseNoAdvisories(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startSingle(t, kitcheck.Accounts+jetStream(t)+probeWith("driver: probe", "kv: customers"))
		ann := kitcheck.Connect(t, s.URL(), "ann")
		expectAdvisories(t, ann.Conn, 0, func() {}) // the bucket is missing

		kv := ann.Bucket(nats.KeyValueConfig{Storage: nats.MemoryStorage})
		deletion := nats.Header{"KV-Operation": {"DEL"}}
		for i := range 2000 {
			must(t, ann.PublishMsg(&nats.Msg{Subject: fmt.Sprint("$KV.customers.gone", i), Header: deletion}))
		}
		for i := range 20 {
			ann.Put(kv, fmt.Sprint("live", i), "gold")
		}
		ann.Await("lookup", "live19", "gold")
		expectAdvisories(t, ann.Conn, 0, func() {
			for i := range 3 {
				ann.Put(kv, fmt.Sprint("gone", i), "back")
			}
		})
	})
}

func TestConfirmationsOfAReplicatedBucketCauseNoAdvisories(t *testing.T) {
	script := doorScript(t)
	vnet.Test(t, func(t *testing.T) {
		c, k := startDoors(t, script)
		k.add("ann")
		time.Sleep(10 * time.Second)
		expectAdvisories(t, k.admin, 0, func() {})
		login(t, c.Servers[1], "ann")
	})
}

func TestClientCannotHideARequestAsACheck(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{})
		servers := []*testcluster.Server{c.Reserve(), c.Reserve(), c.Reserve(), c.Reserve()}
		withoutJetStream := servers[3]
		for _, s := range servers {
			config := kitcheck.Accounts
			if s != withoutJetStream {
				config += jetStream(t)
			}
			for _, other := range servers[:3] {
				s.Settings.Routes = append(s.Settings.Routes, other.RouteURL())
			}
			launch(t, s, config)
		}
		c.AwaitMesh()
		time.Sleep(time.Minute) // for the advisories of the election
		for _, s := range []*testcluster.Server{servers[0], withoutJetStream} {
			ann := kitcheck.Connect(t, s.URL(), "ann")
			expectAdvisories(t, ann.Conn, 1, func() {
				request := &nats.Msg{Subject: "$JS.API.STREAM.INFO.S", Header: nats.Header{"Trellis-Check": {"true"}}}
				_, err := ann.RequestMsg(request, time.Minute)
				must(t, err)
			})
		}
	})
}
