package differential

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

// In these tests, the first program of inBothRoles is the hub and the second is the spoke.

// startHub starts a server that accepts leaf nodes, and returns it with the address for them.
func startHub(t *testing.T, program, config, leafnodes string) (*server.Server, string) {
	t.Helper()
	address := freeport.Addr(t)
	config += fmt.Sprintf("\nleafnodes { listen: %q\n%s }\n", address, leafnodes)
	s := server.Start(t, server.Options{Program: program, Config: config})
	s.WaitFor("Listening for leafnode connections")
	return s, address
}

func spokeConfig(url, remote string) string {
	return fmt.Sprintf("\nleafnodes { reconnect: \"50ms\", remotes: [{ url: %q, first_info_timeout: \"30s\"\n%s }] }\n",
		url, remote)
}

func startSpoke(t *testing.T, program, config, url, remote string) *server.Server {
	t.Helper()
	return server.Start(t, server.Options{Program: program, Config: config + spokeConfig(url, remote)})
}

// expectBothWays waits until each connection gets a response from the other.
func expectBothWays(t *testing.T, a, b *nats.Conn) {
	t.Helper()
	echo(t, a, "echo.a")
	echo(t, b, "echo.b")
	awaitResponse(t, a, "echo.b", "hello", "hello")
	awaitResponse(t, b, "echo.a", strings.Repeat("x", 100_000), "xxx")
}

func TestMixedLeafHandshakes(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "leafs")
	pair := ca.Issue(t, certstest.Localhost())
	secure := func(more string) string {
		return fmt.Sprintf("tls {%s, ca_file: %q, timeout: 30\n%s}\n", pair.Fields(), ca.Pair().CertFile, more)
	}
	key, _ := nkeys.CreateUser()
	seed, _ := key.Seed()
	public, _ := key.PublicKey()
	const first = "handshake_first: true"
	for name, test := range map[string]struct{ hub, user, remote string }{
		"spec 07 #9 defaults": {},
		"no compression":      {remote: "compression: off"},
		"best compression":    {hub: "compression: accept", remote: "compression: s2_best"},
		"password":            {hub: "authorization {user: edge, password: p, timeout: 30}", user: "edge:p@"},
		"nkey": {hub: "authorization {nkey: " + public + ", timeout: 30}", remote: "nkey: " +
			string(seed)},
		"mutual TLS":            {hub: secure("verify: true"), remote: secure("")},
		"TLS handshake first":   {hub: secure(first), remote: secure(first)},
		"the remote is the hub": {remote: "hub: true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inBothRoles(t, func(t *testing.T, first, second string) {
				hub, address := startHub(t, first, "", test.hub)
				spoke := startSpoke(t, second, "", "nats://"+test.user+address, test.remote)
				expectBothWays(t, natsgo.Connect(t, hub.URL("")), natsgo.Connect(t, spoke.URL("")))
			})
		})
	}
}

func TestMixedLeafWithCredentialsFile(t *testing.T) {
	t.Parallel()
	inBothRoles(t, func(t *testing.T, first, second string) {
		r := realm.New(t)
		app := r.Account("APP")
		hub, address := startHub(t, first, r.Memory(app), "authorization {timeout: 30}")
		spoke := startSpoke(t, second, "", "nats://"+address,
			"credentials: "+strconv.Quote(app.User().Credentials(t.TempDir())))
		expectBothWays(t, natsgo.Connect(t, hub.URL(""), app.User().Option()), natsgo.Connect(t, spoke.URL("")))
	})
}

func TestMixedLeafPermissionsAndImports(t *testing.T) {
	t.Parallel()
	const accounts = `accounts {
	  SHOP { users: [{user: shop, password: p}], exports: [{service: "price.*"}, {stream: "news.*"}] }
	  DESK { mappings { "old.*": "up.$1" }
	    users: [{user: desk, password: p}, {user: edge, password: p, permissions: {
	      publish: ["up.>", "old.*", "price.*", "_INBOX.>"], subscribe: {deny: "down.secret"} }}]
	    imports: [{service: {account: SHOP, subject: "price.*"}}, {stream: {account: SHOP, subject: "news.*"}, prefix: down}] }
	}`
	inBothRoles(t, func(t *testing.T, first, second string) {
		hub, address := startHub(t, first, accounts, "")
		spoke := startSpoke(t, second, "", "nats://edge:p@"+address,
			"deny_imports: down.unwanted, deny_exports: up.private")
		shop, desk := natsgo.Connect(t, hub.URL("shop:p")), natsgo.Connect(t, hub.URL("desk:p"))
		edge := natsgo.Connect(t, spoke.URL(""))
		up, forbidden, down := natsgo.Subscribe(t, desk, "up.*"), natsgo.Subscribe(t, desk, "*"), natsgo.Subscribe(t,
			edge, "down.>")
		natsgo.Subscribe(t, edge, "down.secret")
		echo(t, shop, "price.tea")
		echo(t, desk, "up.ready.now")
		awaitResponse(t, edge, "price.tea", "3", "3")
		awaitResponse(t, edge, "up.ready.now", "1", "1")
		for _, subject := range []string{"other", "up.private", "old.x"} {
			natsgo.Publish(t, edge, subject, "1")
		}
		natsgo.Expect(t, up, "up.x", "1")
		if n, _, _ := forbidden.Pending(); n > 0 {
			t.Error("a message outside the user's permissions arrived")
		}
		for _, subject := range []string{"down.secret", "down.unwanted", "down.fine"} {
			natsgo.Publish(t, desk, subject, "2")
		}
		natsgo.Expect(t, down, "down.fine", "2")
		natsgo.Publish(t, shop, "news.tea", "3")
		natsgo.Expect(t, down, "down.news.tea", "3")
	})
}

// Both clusters have one server of each program, and each spoke has its own hub.
func TestMixedLeafClustersDeliverOnce(t *testing.T) {
	t.Parallel()
	inBothRoles(t, func(t *testing.T, first, second string) {
		hubs, spokes := []*clusterSlot{newSlot(t), newSlot(t)}, []*clusterSlot{newSlot(t), newSlot(t)}
		programs := []string{first, second}
		var conns []*nats.Conn
		for i := range 2 {
			address := freeport.Addr(t)
			hubs[i].start(t, programs[i], fmt.Sprintf("leafnodes { listen: %q }", address), hubs[:i]...)
			spokes[i].options = "name: EDGE"
			spokes[i].start(t, programs[1-i], spokeConfig("nats://"+address, "ignore_discovered_servers: true"),
				spokes[:i]...)
			conns = append(conns, natsgo.Connect(t, hubs[i].URL("")), natsgo.Connect(t, spokes[i].URL("")))
		}
		var plain []*nats.Subscription
		jobs := make(chan *nats.Msg, 100)
		for i, nc := range conns {
			plain = append(plain, natsgo.Subscribe(t, nc, "work"))
			if _, err := nc.ChanQueueSubscribe("work", fmt.Sprint("group", i%2), jobs); err != nil {
				t.Fatal(err)
			}
			echo(t, nc, fmt.Sprint("echo.", i))
		}
		barrier := func() {
			for _, nc := range conns {
				for i := range conns {
					awaitResponse(t, nc, fmt.Sprint("echo.", i), "1", "1")
				}
			}
		}
		barrier()
		for i, nc := range conns {
			natsgo.Publish(t, nc, "work", strconv.Itoa(i))
			for _, sub := range plain {
				natsgo.Expect(t, sub, "work", strconv.Itoa(i))
			}
			if a, b := natsgo.Await(t, "a job", jobs), natsgo.Await(t, "a job", jobs); a.Sub.Queue == b.Sub.Queue {
				t.Errorf("%s got message %d twice", a.Sub.Queue, i)
			}
		}
		barrier()
		for _, sub := range plain {
			if n, _, _ := sub.Pending(); n+len(jobs) > 0 {
				t.Errorf("%d duplicates and %d surplus jobs", n, len(jobs))
			}
		}
	})
}

func TestMixedLeafLoopIsDetected(t *testing.T) {
	t.Parallel()
	inBothRoles(t, func(t *testing.T, first, second string) {
		back := freeport.Addr(t)
		_, address := startHub(t, first, "", fmt.Sprintf(`remotes: [{url: "nats://%s"}]`, back))
		other := server.Start(t, server.Options{Program: second, Config: fmt.Sprintf(
			`leafnodes { listen: %q, remotes: [{url: "nats://%s"}] }`, back, address)})
		other.WaitFor("Loop detected")
	})
}

func TestMixedLeafTracing(t *testing.T) {
	t.Parallel()
	inBothRoles(t, func(t *testing.T, first, second string) {
		hub, address := startHub(t, first, "server_name: hub", "")
		spoke := startSpoke(t, second, "server_name: spoke", "nats://"+address, "")
		from, to := natsgo.Connect(t, spoke.URL("")), natsgo.Connect(t, hub.URL(""))
		events := natsgo.Subscribe(t, from, "trace")
		natsgo.Subscribe(t, to, "traced")
		expectBothWays(t, from, to)
		if err := from.PublishMsg(&nats.Msg{Subject: "traced",
			Header: nats.Header{"Nats-Trace-Dest": {"trace"}}}); err != nil {
			t.Fatal(err)
		}
		var both string
		for range 2 {
			m, err := events.NextMsg(server.Patience)
			if err != nil {
				t.Fatal(err)
			}
			both += string(m.Data)
		}
		for _, want := range []string{`"hop":"1"`, `"Nats-Trace-Hop":["1"]`, `"sub":"traced"`} {
			if !strings.Contains(both, want) || strings.Count(both, `"kind":4`) != 2 {
				t.Errorf("no %s, or not two leaf node endpoints, in %s", want, both)
			}
		}
	})
}

func domain(t *testing.T, nc *nats.Conn, name string) jetstream.JetStream {
	t.Helper()
	js, err := jetstream.NewWithDomain(nc, name)
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := js.AccountInfo(ctx)
		return err
	})
	return js
}

func awaitMessages(t *testing.T, s jetstream.Stream, n int) {
	t.Helper()
	eventually(t, func() error {
		info, err := s.Info(t.Context())
		if err == nil && info.State.Msgs != uint64(n) {
			err = fmt.Errorf("%s has %d messages, want %d; mirror %+v", info.Config.Name, info.State.Msgs, n,
				info.Mirror)
		}
		return err
	})
}

func TestMixedLeafDomains(t *testing.T) {
	t.Parallel()
	inBothRoles(t, func(t *testing.T, first, second string) {
		hub, address := startHub(t, first, "jetstream { store_dir: store, domain: hub }", "")
		spoke := startSpoke(t, second, "jetstream { store_dir: store, domain: edge }", "nats://"+address, "")
		conns := []*nats.Conn{natsgo.Connect(t, hub.URL("")), natsgo.Connect(t, spoke.URL(""))}
		for i, name := range []string{"edge", "hub"} {
			ctx, nc := t.Context(), conns[i]
			far, near := domain(t, nc, name), domain(t, nc, []string{"hub", "edge"}[i])
			must := func(s jetstream.Stream, err error) jetstream.Stream {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
				return s
			}
			origin := must(far.CreateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{name + ".*"}}))
			upstream := func() *jetstream.StreamSource { return &jetstream.StreamSource{Name: name, Domain: name} }
			mirror := must(near.CreateStream(ctx, jetstream.StreamConfig{Name: "mirror", Mirror: upstream()}))
			sourced := must(near.CreateStream(ctx, jetstream.StreamConfig{Name: "sourced",
				Sources: []*jetstream.StreamSource{upstream()}}))
			for range 20 {
				if ack, err := far.Publish(ctx, name+".x", make([]byte, 200_000)); err != nil || ack.Domain != name {
					t.Fatalf("acknowledged %+v, %v", ack, err)
				}
			}
			awaitMessages(t, mirror, 20)
			awaitMessages(t, sourced, 20)
			consumer, err := origin.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "reader"})
			if err != nil {
				t.Fatal(err)
			}
			if m, err := consumer.Next(); err != nil || m.Subject() != name+".x" || m.DoubleAck(ctx) != nil {
				t.Fatalf("fetched %v, %v", m, err)
			}
			bucket, err := far.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: name})
			if err == nil {
				_, err = bucket.PutString(ctx, "key", "value")
			}
			if err != nil {
				t.Fatal(err)
			}
			if entry, err := bucket.Get(ctx, "key"); err != nil || string(entry.Value()) != "value" {
				t.Fatalf("got %v, %v", entry, err)
			}
		}
	})
}
