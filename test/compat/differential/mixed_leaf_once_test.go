package differential

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// startEdge starts a leaf cluster whose servers each have the remote, and waits until everybody reaches everybody. The
// first client is on the hub.
func startEdge(t *testing.T, hubProgram, config string, programs ...string) (slots []*clusterSlot, conns []*nats.Conn) {
	hub, address := startHub(t, hubProgram, "", "")
	conns = []*nats.Conn{natsgo.Connect(t, hub.URL(""))}
	for range programs {
		slots = append(slots, newSlot(t))
	}
	for i, s := range slots {
		s.start(t, programs[i], fmt.Sprintf(`server_name: edge%d, %s
accounts {
  APP { jetstream: enabled, users: [{user: app, password: p}], mappings { "in.*": "work.{{wildcard(1)}}" }
    imports: [{service: {account: BACK, subject: back}}] }
  BACK { users: [{user: back, password: p}], exports: [{service: back}] }
}`, i, config)+spokeConfig("nats://"+address, "account: APP"), slots...)
		conns = append(conns, s.as(t, "app"))
	}
	awaitReach(t, conns)
	return slots, conns
}

// expectCopies checks the number of messages in a channel, once all earlier ones have crossed every connection.
func expectCopies(t *testing.T, conns []*nats.Conn, messages chan *nats.Msg, want int) {
	t.Helper()
	for range want {
		natsgo.Await(t, "a message", messages)
	}
	awaitReach(t, conns)
	if len(messages) > 0 {
		t.Fatalf("got %d messages, want %d", want+len(messages), want)
	}
}

func TestMixedLeafClusterActsOnceUnderNATSServer(t *testing.T) {
	t.Parallel()
	trellis := server.Binary(t)
	slots, conns := startEdge(t, referenceBinary, "", trellis, trellis, trellis)
	requests, jobs, plain := make(chan *nats.Msg, 100), make(chan *nats.Msg, 100), make(chan *nats.Msg, 100)
	var backs []*nats.Conn
	for i, s := range slots {
		backs = append(backs, s.as(t, "back"))
		_, err := backs[i].ChanQueueSubscribe("back", "services", requests)
		if err == nil {
			_, err = conns[i+1].ChanQueueSubscribe("work.*", "workers", jobs)
		}
		if err == nil {
			_, err = conns[i+1].ChanSubscribe("work.*", plain)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	awaitReach(t, backs)
	awaitReach(t, conns)
	for i := range 10 {
		natsgo.Publish(t, conns[0], "back", strconv.Itoa(i))
		natsgo.Publish(t, conns[0], "in.a", strconv.Itoa(i))
	}
	expectCopies(t, conns, jobs, 10)
	expectCopies(t, conns, plain, 30)
	expectCopies(t, backs, requests, 10)
}

// A server of another program serves its own subscribers from its own copy, so the entry server must leave them out.
func TestMixedLeafClusterServesMappedSubjectsOnce(t *testing.T) {
	t.Parallel()
	trellis := server.Binary(t)
	_, conns := startEdge(t, trellis, "", trellis, referenceBinary, trellis)
	messages := make(chan *nats.Msg, 100)
	for i, nc := range conns[1:] {
		for _, queue := range []string{"", fmt.Sprint("workers", i%2)} {
			if _, err := nc.ChanQueueSubscribe("work.*", queue, messages); err != nil {
				t.Fatal(err)
			}
		}
	}
	awaitReach(t, conns)
	for i := range 10 {
		natsgo.Publish(t, conns[0], "in.a", strconv.Itoa(i))
	}
	expectCopies(t, conns, messages, 10*(3+2))
}

func TestMixedLeafClusterExecutesJetStreamRequestsOnce(t *testing.T) {
	t.Parallel()
	inBothRoles(t, func(t *testing.T, first, second string) {
		_, conns := startEdge(t, first, "jetstream { store_dir: store, domain: edge }", second, second, second)
		js := domain(t, conns[0], "edge")
		var stream jetstream.Stream
		eventually(t, func() (err error) {
			stream, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S"})
			return err
		})
		responses := make(chan *nats.Msg, 10)
		if _, err := conns[0].ChanSubscribe("responses", responses); err != nil {
			t.Fatal(err)
		}
		const request = `{"stream_name":"S","config":{"inactive_threshold":3600000000000}}`
		if err := conns[0].PublishRequest("$JS.edge.API.CONSUMER.CREATE.S", "responses", []byte(request)); err != nil {
			t.Fatal(err)
		}
		expectCopies(t, conns, responses, 1)
		if info, err := stream.Info(t.Context()); err != nil || info.State.Consumers != 1 {
			t.Errorf("got %+v, %v; want one consumer", info, err)
		}
	})
}

func TestMixedLeafKeepsTheConnectionForLargeResponses(t *testing.T) {
	t.Parallel()
	inBothRoles(t, func(t *testing.T, first, second string) {
		hub, address := startHub(t, first, "jetstream { store_dir: store, domain: hub }", "")
		spoke := startSpoke(t, second, "jetstream { store_dir: store, domain: edge }", "nats://"+address, "")
		ctx := t.Context()
		for name, from := range map[string]*server.Server{"hub": spoke, "edge": hub} {
			js := domain(t, natsgo.Connect(t, from.URL("")), name)
			stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: name})
			if err != nil {
				t.Fatal(err)
			}
			bucket, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "B"})
			if err == nil {
				_, err = js.Publish(ctx, name, make([]byte, 800_000))
			}
			if err == nil {
				_, err = bucket.Put(ctx, "key", make([]byte, 1<<20-1))
			}
			if err != nil {
				t.Fatal(err)
			}
			_, getErr := stream.GetMsg(ctx, 1)
			_, bucketErr := bucket.Get(ctx, "key")
			toReference := (from == hub) == (first == referenceBinary)
			for _, err := range []error{getErr, bucketErr} {
				if toReference && !strings.Contains(fmt.Sprint(err), "exceeds the maximum payload of a leafnode") ||
					!toReference && err != nil {
					t.Errorf("a get from the domain %s, towards nats-server: %t: %v", name, toReference, err)
				}
			}
		}
		for _, s := range []*server.Server{hub, spoke} {
			if strings.Contains(s.Stderr(), "Leafnode connection closed") {
				t.Error("the connection was closed")
			}
		}
	})
}

func TestMixedRoutesAndGatewaysKeepTheConnectionForLongLines(t *testing.T) {
	t.Parallel()
	config := `mappings { "grow.*": "long` + strings.Repeat(".{{wildcard(1)}}", 17) + `" }`
	near := startRegion(t, "A", config, "", []string{server.Binary(t), referenceBinary})
	far := startRegion(t, "B", "", "", []string{referenceBinary}, near)
	others := []*clusterSlot{near.servers[1], far.servers[0]}
	conns := []*nats.Conn{natsgo.Connect(t, near.servers[0].URL(""))}
	const groups = 20
	jobs := make(chan *nats.Msg, 100)
	for i, s := range others {
		nc := natsgo.Connect(t, s.URL(""))
		conns = append(conns, nc)
		natsgo.Subscribe(t, nc, "long.>")
		for n := range groups {
			queue := fmt.Sprint(i, "-", n, strings.Repeat("q", 4000))
			if _, err := nc.ChanQueueSubscribe("work", queue, jobs); err != nil {
				t.Fatal(err)
			}
		}
	}
	awaitReach(t, conns)
	m, err := conns[0].Request("grow."+strings.Repeat("x", 3900), nil, server.Patience)
	if err != nil || m.Header.Get("Status") != "413" {
		t.Fatalf("got %v, %v", m, err)
	}
	natsgo.Publish(t, conns[0], "work", "job")
	expectCopies(t, conns, jobs, len(others)*groups)
	for _, s := range others {
		if strings.Contains(strings.ToLower(s.Stderr()), "control line exceeded") {
			t.Error("a connection was closed")
		}
	}
}
