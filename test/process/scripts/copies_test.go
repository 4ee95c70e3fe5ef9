//go:build integration

package scripts

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// firstIn creates a stream, and waits for its first message.
func (g *guarded) firstIn(config jetstream.StreamConfig) string {
	g.Helper()
	stream, err := g.js.CreateStream(g.ctx, config)
	must(g.T, err)
	consumer, err := stream.CreateConsumer(g.ctx, jetstream.ConsumerConfig{})
	must(g.T, err)
	m, err := consumer.Next(jetstream.FetchMaxWait(server.Patience))
	must(g.T, err)
	return string(m.Data())
}

func TestSourcedCounterKeepsItsTotalWhenATransformReplacesTheHeaders(t *testing.T) {
	t.Parallel()
	g := startGuarded(t, `m => ({ headers: { Site: "a" } })`,
		`{ name: g, script: main.js, on: ingest, subjects: "all.>" }`)
	_, err := g.js.CreateStream(g.ctx, jetstream.StreamConfig{
		Name: "site", Subjects: []string{"site.>"}, AllowMsgCounter: true, MaxMsgsPerSubject: 1,
	})
	must(t, err)
	g.responds(`"val":"5"`, "site.n", "", "Nats-Incr", "5")
	g.responds(`"val":"7"`, "site.n", "", "Nats-Incr", "2")
	renamed := []jetstream.SubjectTransformConfig{{Source: "site.>", Destination: "all.>"}}
	got := g.firstIn(jetstream.StreamConfig{
		Name: "all", AllowMsgCounter: true,
		Sources: []*jetstream.StreamSource{{Name: "site", SubjectTransforms: renamed}},
	})
	if got != `{"val":"7"}` {
		t.Errorf("the total is %s, want 7", got)
	}
}

func TestTransformThatSkipsJetStreamSkipsItsResponsesFromALeafNode(t *testing.T) {
	t.Parallel()
	address := freeport.Addr(t)
	hub := server.Start(t, server.Options{Config: fmt.Sprintf(`jetstream { store_dir: %q, domain: hub }
		leafnodes { listen: %q, authorization { timeout: "1h" } }`, t.TempDir(), address)})
	atHub, err := jetstream.New(natsgo.Connect(t, hub.URL("")), jetstream.WithDefaultTimeout(natsgo.Patience))
	must(t, err)
	_, err = atHub.CreateStream(t.Context(), jetstream.StreamConfig{Name: "central", Subjects: []string{"central.>"}})
	must(t, err)
	g := startGuardedWith(t, "", fmt.Sprintf(`leafnodes { remotes: [{ url: "nats://%s", first_info_timeout: "30s" }] }
		transforms: [{ name: g, on: publish, subjects: ">", except: ["$JS.>", "$SYS.>", "_INBOX.>", "$O.>"], %s }]`,
		address, cardSchema))
	_, err = g.js.CreateStream(g.ctx, jetstream.StreamConfig{Name: "out", Subjects: []string{"out"}})
	must(t, err)
	_, err = g.js.CreateConsumer(g.ctx, "out", jetstream.ConsumerConfig{
		Durable: "up", MaxAckPending: 1, Metadata: map[string]string{"trellis.forward": "central.>"},
	})
	must(t, err)
	const second = `{"card":"second"}`
	g.responds(`"seq":1`, "out", cardValue)
	g.responds(`"seq":2`, "out", second) // is forwarded only after the acknowledgement of the first
	got := g.firstIn(jetstream.StreamConfig{Name: "back", Mirror: &jetstream.StreamSource{
		Name: "central", OptStartSeq: 2, External: &jetstream.ExternalStream{APIPrefix: "$JS.hub.API"},
	}})
	if got != second {
		t.Errorf("the mirror has %s, want %s", got, second)
	}
	g.responds("rejected by g", "$FWD.x", "{}") // a client of the server itself gets no exemption
}
