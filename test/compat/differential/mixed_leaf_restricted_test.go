package differential

import (
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestMixedLeafRestrictedUserDeliversItsStreams(t *testing.T) {
	t.Parallel()
	const hubConfig = `jetstream { store_dir: store, domain: hub }
	accounts { A { jetstream: enabled, users: [{user: a, password: p}, {user: edge, password: p, permissions: {
	  publish: ["$JSC.R.>", "$JS.M.>", "_INBOX.>", "orders.>", "$KV.B.>"]
	  subscribe: ["$JS.edge.API.>", "$JS.FC.>", "$JS.ACK.>"] }}] } }`
	inBothRoles(t, func(t *testing.T, first, second string) {
		hub, address := startHub(t, first, hubConfig, "")
		spoke := startSpoke(t, second, "jetstream { store_dir: store, domain: edge }", "nats://edge:p@"+address, "")
		ctx, center := t.Context(), natsgo.Connect(t, hub.URL("a:p"))
		local, far := domain(t, natsgo.Connect(t, spoke.URL("")), "edge"), domain(t, center, "edge")
		check := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		check(local.CreateStream(ctx, jetstream.StreamConfig{Name: "S", Subjects: []string{"orders.>"}}))
		check(local.Publish(ctx, "orders.new", nil))
		mirror, err := domain(t, center, "hub").CreateStream(ctx, jetstream.StreamConfig{Name: "M",
			Mirror: &jetstream.StreamSource{Name: "S", Domain: "edge"}})
		check(nil, err)
		awaitMessages(t, mirror, 1)
		check(mirror.GetLastMsgForSubject(ctx, "orders.new"))

		consumer, err := far.CreateConsumer(ctx, "S", jetstream.ConsumerConfig{Durable: "reader"})
		check(nil, err)
		if m, err := consumer.Next(); err != nil || m.Subject() != "orders.new" || m.DoubleAck(ctx) != nil {
			t.Fatalf("fetched %v, %v", m, err)
		}

		bucket, err := local.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "B"})
		check(nil, err)
		check(bucket.PutString(ctx, "key", "value"))
		bucket, err = far.KeyValue(ctx, "B")
		check(nil, err)
		watcher, err := bucket.WatchAll(ctx)
		check(nil, err)
		if entry := natsgo.Await(t, "the entry", watcher.Updates()); entry == nil || entry.Key() != "key" {
			t.Errorf("watched %v", entry)
		}
	})
}

func TestMixedLeafSpokeMayRespond(t *testing.T) {
	t.Parallel()
	hub, address := startHub(t, server.Binary(t), `accounts { A { users: [{user: a, password: p}
	  {user: edge, password: p, permissions: {subscribe: ask, allow_responses: true}}] } }`, "")
	spoke := startSpoke(t, referenceBinary, "", "nats://edge:p@"+address, "")
	echo(t, natsgo.Connect(t, spoke.URL("")), "ask")
	awaitResponse(t, natsgo.Connect(t, hub.URL("a:p")), "ask", "hello", "hello")
}

func TestMixedLeafForwardsIntoAStreamOfTheHub(t *testing.T) {
	t.Parallel()
	hub, address := startHub(t, referenceBinary, `jetstream { store_dir: store, domain: hub }
	accounts { A { jetstream: enabled, users: [{user: a, password: p}
	  {user: edge, password: p, permissions: {publish: "central.>", subscribe: "$FWD.>"}}] } }`, "")
	spoke := startSpoke(t, server.Binary(t), "jetstream { store_dir: store, domain: edge }", "nats://edge:p@"+address, "")
	ctx, local := t.Context(), domain(t, natsgo.Connect(t, spoke.URL("")), "edge")
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	target, err := domain(t, natsgo.Connect(t, hub.URL("a:p")), "hub").CreateStream(ctx,
		jetstream.StreamConfig{Name: "T", Subjects: []string{"central.>"}})
	check(nil, err)
	queue, err := local.CreateStream(ctx,
		jetstream.StreamConfig{Name: "S", Subjects: []string{"alarms.>"}, Retention: jetstream.WorkQueuePolicy})
	check(nil, err)
	check(local.Publish(ctx, "alarms.fire", nil))
	check(queue.CreateConsumer(ctx,
		jetstream.ConsumerConfig{Durable: "up", Metadata: map[string]string{"trellis.forward": "central.>"}}))
	awaitMessages(t, queue, 0)
	check(target.GetLastMsgForSubject(ctx, "central.alarms.fire"))
}
