package differential

import (
	"fmt"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// tenantTransform returns the configuration of a module that renames "t.>" to "ACME.t.>".
func tenantTransform(t *testing.T) string {
	module, err := filepath.Abs("examples/guests/tenant/c/tenant.wasm")
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf(`
transforms: [{name: acme, wasm: %q, on: publish, subjects: "t.>", emit: "ACME.>", config {tenant: acme}}]
`, module)
}

// expectRenamed publishes on the first connection. Each of the others has a subscriber and a member of one group.
func expectRenamed(t *testing.T, conns ...*nats.Conn) {
	messages := make(chan *nats.Msg, 100)
	for _, nc := range conns[1:] {
		for _, queue := range []string{"", "workers"} {
			if _, err := nc.ChanQueueSubscribe("ACME.t.>", queue, messages); err != nil {
				t.Fatal(err)
			}
		}
	}
	awaitReach(t, conns)
	for i := range 10 {
		natsgo.Publish(t, conns[0], "t.a", strconv.Itoa(i))
	}
	expectCopies(t, conns, messages, 10*len(conns))
}

func TestMixedLeafSendsWhatAReloadedTransformRenames(t *testing.T) {
	t.Parallel()
	hub, address := startHub(t, server.Binary(t), "", "")
	spoke := startSpoke(t, referenceBinary, "", "nats://"+address, "")
	near, far := natsgo.Connect(t, hub.URL("")), natsgo.Connect(t, spoke.URL(""))
	expectBothWays(t, near, far)
	hub.Reload(fmt.Sprintf("leafnodes { listen: %q }", address) + tenantTransform(t))
	expectRenamed(t, far, near)
}

func TestMixedLeafClusterRenamesOnceUnderNATSServer(t *testing.T) {
	t.Parallel()
	trellis := server.Binary(t)
	_, conns := startEdge(t, referenceBinary, tenantTransform(t), trellis, trellis, trellis)
	expectRenamed(t, conns...)
}

func TestMixedHubServesAnAbandonedPullAlikeForAnyRenameOfAllSubjects(t *testing.T) {
	t.Parallel()
	const mapping = `mappings {">": ">"}`
	const transform = `transforms: [{name: r, on: publish, subjects: ">", driver: rule
		config {rules: [{when: "subject == 'old'", subject: "'new'"}]}}]`
	for name, spoke := range map[string]struct{ program, config string }{
		"mapping of nats-server": {referenceBinary, mapping},
		"mapping":                {server.Binary(t), mapping},
		"transform":              {server.Binary(t), transform},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hub, address := startHub(t, referenceBinary, "jetstream { store_dir: js }", "")
			far := startSpoke(t, spoke.program, spoke.config, "nats://"+address, "")
			nc := natsgo.Connect(t, hub.URL(""))
			expectBothWays(t, nc, natsgo.Connect(t, far.URL("")))
			awaitResponse(t, nc, "$JS.API.STREAM.CREATE.S", `{"name":"S"}`, `"created"`)
			awaitResponse(t, nc, "$JS.API.CONSUMER.CREATE.S.C",
				`{"stream_name":"S","config":{"durable_name":"C","ack_policy":"explicit"}}`, `"created"`)
			if err := nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.C", nats.NewInbox(), []byte("1")); err != nil {
				t.Fatal(err)
			}
			natsgo.Publish(t, nc, "S", "job")
			awaitResponse(t, nc, "$JS.API.CONSUMER.INFO.S.C", "", `"num_ack_pending":1`)
		})
	}
}
