//go:build integration

package plugins

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/host/jsclient"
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
		reviveDeletedKeys(t, ann, ann)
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

// reviveDeletedKeys writes three deleted keys of a bucket with many markers again, and expects no advisory for that.
// The plugin on the server of reader reads the bucket.
func reviveDeletedKeys(t *testing.T, writer, reader *kitcheck.Client) {
	kv := writer.Bucket(nats.KeyValueConfig{Storage: nats.MemoryStorage})
	deletion := nats.Header{"KV-Operation": {"DEL"}}
	for i := range 2000 {
		must(t, writer.PublishMsg(&nats.Msg{Subject: fmt.Sprint("$KV.customers.gone", i), Header: deletion}))
	}
	for i := range 20 {
		writer.Put(kv, fmt.Sprint("live", i), "gold")
	}
	reader.Await("lookup", "live19", "gold")
	expectAdvisories(t, writer.Conn, 0, func() {
		for i := range 3 {
			writer.Put(kv, fmt.Sprint("gone", i), "back")
		}
	})
}

// startWithoutJetStream starts a server with the probe that uses the JetStream of another one over some connection.
func startWithoutJetStream(t *testing.T, connection string) (with, without *testcluster.Server) {
	c := testcluster.Start(t, testcluster.Options{})
	config := kitcheck.Accounts + probeWith("driver: probe", "kv: customers")
	if connection == "leaf node" {
		with, without = c.Reserve(), c.Reserve()
		with.Settings.Standalone = true
		without.Settings.Standalone = true
		addr := with.ReserveLeafAddr()
		launch(t, with, kitcheck.Accounts+jetStream(t)+fmt.Sprintf("leafnodes { listen: %q }", addr))
		config += fmt.Sprintf(`leafnodes { remotes: [{url: "nats://ann:pw@%s", account: A}] }`, addr)
		config += "\ndefault_js_domain { A: \"\" }"
	} else {
		east := c.ReserveCluster("EAST", 4, testcluster.Settings{})
		west := c.ReserveCluster("WEST", 1, testcluster.Settings{})
		for _, s := range c.Servers {
			s.Settings.Gateways = []string{testcluster.Remote(east[:3]...)}
		}
		for _, s := range east[:3] {
			s.Settings.Routes = []string{east[0].RouteURL(), east[1].RouteURL(), east[2].RouteURL()}
			launch(t, s, kitcheck.Accounts+jetStream(t))
		}
		with, without = east[0], map[string]*testcluster.Server{"route": east[3], "gateway": west[0]}[connection]
	}
	launch(t, without, config)
	time.Sleep(time.Minute) // for the connections and the election
	return with, without
}

func TestChecksOfAServerWithoutJetStreamCauseNoAdvisories(t *testing.T) {
	for _, connection := range []string{"route", "gateway"} {
		t.Run(connection, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				with, without := startWithoutJetStream(t, connection)
				writer, reader := kitcheck.Connect(t, with.URL(), "ann"), kitcheck.Connect(t, without.URL(), "ann")
				reviveDeletedKeys(t, writer, reader)
				expectForgedChecksAudited(t, writer.Conn, reader.Conn, without)
			})
		})
	}
}

func TestLeafNodeCannotHideARequestAsACheck(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		hub, leaf := startWithoutJetStream(t, "leaf node")
		watcher, client := kitcheck.Connect(t, hub.URL(), "ann"), kitcheck.Connect(t, leaf.URL(), "ann")
		const subject = "$JS.API.STREAM.INFO.KV_secrets"
		advisories := natsgo.Subscribe(t, watcher.Conn, "$JS.EVENT.ADVISORY.API")
		mark := nats.Header{jsclient.CheckHeader: {signCheck(leaf.Node().Broker(), "A", subject, "")}}
		_, err := client.RequestMsg(&nats.Msg{Subject: subject, Header: mark}, time.Minute)
		must(t, err)
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
			m, err := advisories.NextMsg(time.Minute)
			must(t, err)
			if strings.Contains(string(m.Data), subject) { // the leaf node's own checks have advisories too
				return
			}
		}
		t.Error("the request was not audited")
	})
}

// expectForgedChecksAudited has a client of a server without JetStream mark its requests as checks.
func expectForgedChecksAudited(t *testing.T, watcher, client *nats.Conn, s *testcluster.Server) {
	const ofBucket, ofStream = "$JS.API.STREAM.INFO.KV_customers", "$JS.API.STREAM.INFO.S"
	stranger, err := broker.NewKeys()
	must(t, err)
	byStranger := signCheck(stranger, "A", ofBucket, "")
	for mark, subject := range map[string]string{
		byStranger: ofBucket,
		strings.Replace(byStranger, stranger.ID(), s.ID(), 1): ofBucket,
		signCheck(s.Node().Broker(), "B", ofBucket, ""):       ofBucket,
		signCheck(s.Node().Broker(), "A", ofBucket, "{}"):     ofBucket, // the request has another body
		signCheck(s.Node().Broker(), "A", ofStream, ""):       ofStream,
	} {
		request := &nats.Msg{Subject: subject, Header: nats.Header{jsclient.CheckHeader: {mark}}}
		expectAdvisories(t, watcher, 1, func() {
			_, err := client.RequestMsg(request, time.Minute)
			must(t, err)
		})
	}
}

func signCheck(server jsclient.Signer, account, subject, body string) string {
	return jsclient.SignCheck(server, jsclient.Check{Account: account, Subject: subject, Body: []byte(body)})
}
