//go:build integration

package released

import (
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// The workload has two phases with a clean restart between them, so a killed file store has both a checkpoint and a
// journal to replay. The checks in formats_test.go apply to the fixtures of every format: add to the workload, but
// keep what it writes today.

// century stands for every duration that must not run out while a fixture is in use.
const century = 100 * 365 * 24 * time.Hour

// orders is the number of messages published to ORDERS in each phase.
const orders = 30

func orderPayload(n int) string { return strings.Repeat(fmt.Sprintf("order %d;", n), 70) }

var objectData = strings.Repeat("0123456789", 500)

func (c *client) publishOrders(first int) {
	for n := first; n < first+orders; n++ {
		c.publish(fmt.Sprintf("orders.%d", n%3), orderPayload(n), "Nats-Msg-Id", fmt.Sprint("id-", n), "Region", "süd")
	}
}

func (c *client) createStream(config jetstream.StreamConfig) jetstream.Stream {
	c.t.Helper()
	return must(c.js.CreateStream(c.t.Context(), config))(c.t)
}

func (c *client) createConsumer(stream string, config jetstream.ConsumerConfig) jetstream.Consumer {
	c.t.Helper()
	return must(c.js.CreateConsumer(c.t.Context(), stream, config))(c.t)
}

func writeFirstPhase(shop, bank *client, sealed bool) {
	t, ctx := shop.t, shop.t.Context()
	stream := shop.createStream(jetstream.StreamConfig{
		Name: "ORDERS", Subjects: []string{"orders.*"}, Duplicates: century, Metadata: map[string]string{"owner": "sales"},
	})
	shop.publishOrders(1)
	check(t, stream.DeleteMsg(ctx, 20))
	check(t, stream.SecureDeleteMsg(ctx, 21))

	// "patient" never redelivers by itself. It ends with 2 and 4 pending, and with 4 delivered twice.
	patient := shop.createConsumer("ORDERS", jetstream.ConsumerConfig{Durable: "patient", AckWait: century})
	check(t, shop.next(patient, 1, 1).DoubleAck(ctx))
	shop.next(patient, 2, 1)
	check(t, shop.next(patient, 3, 1).DoubleAck(ctx))
	shop.createConsumer("ORDERS", jetstream.ConsumerConfig{Durable: "removed"})

	shop.createStream(jetstream.StreamConfig{Name: "MIRROR", Mirror: &jetstream.StreamSource{Name: "ORDERS"}})
	shop.createStream(jetstream.StreamConfig{
		Name: "SOURCED", Sources: []*jetstream.StreamSource{{Name: "ORDERS", FilterSubject: "orders.0"}},
	})
	shop.createStream(jetstream.StreamConfig{Name: "REMOVED"})
	shop.publish("REMOVED", "gone")

	settings := must(shop.js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "settings", History: 3}))(t)
	for _, value := range []string{"red", "green", "blue"} {
		must(settings.PutString(ctx, "colour", value))(t)
	}
	must(settings.PutString(ctx, "deleted", "x"))(t)
	must(settings.PutString(ctx, "purged", "x"))(t)

	// The other account has a stream of the same name.
	bank.createStream(jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.*"}})
	bank.publish("orders.1", "\x00\xff binary \r\n")
	bank.publish("orders.1", "")
	if !sealed { // encrypted data would make the archive large
		bank.publish("orders.large", strings.Repeat("written past the journal ", 12_000))
	}
	bank.createStream(jetstream.StreamConfig{Name: "FINAL"})
	bank.publish("FINAL", "last word")
	must(bank.js.UpdateStream(ctx, jetstream.StreamConfig{Name: "FINAL", Sealed: true}))(t)
}

func writeSecondPhase(shop, bank *client, sealed bool) {
	t, ctx := shop.t, shop.t.Context()
	shop.publishOrders(orders + 1)
	shop.awaitLast("MIRROR", orderPayload(2*orders))
	shop.awaitLast("SOURCED", orderPayload(2*orders))
	check(t, shop.stream("ORDERS").DeleteMsg(ctx, 40))
	check(t, shop.js.DeleteStream(ctx, "REMOVED"))
	check(t, shop.js.DeleteConsumer(ctx, "ORDERS", "removed"))

	patient := shop.consumer("ORDERS", "patient")
	check(t, shop.next(patient, 4, 1).Nak())
	shop.next(patient, 4, 2)
	check(t, shop.next(patient, 5, 1).DoubleAck(ctx))
	// "hasty" has message 1 pending with a deadline that passes while the server is down.
	shop.next(shop.createConsumer("ORDERS", jetstream.ConsumerConfig{Durable: "hasty", AckWait: time.Second}), 1, 1)
	shop.createConsumer("ORDERS", jetstream.ConsumerConfig{
		Durable: "filtered", FilterSubjects: []string{"orders.1", "orders.2"},
		DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: 31,
	})

	settings := must(shop.js.KeyValue(ctx, "settings"))(t)
	must(settings.PutString(ctx, "colour", "black"))(t)
	check(t, settings.Delete(ctx, "deleted"))
	check(t, settings.Purge(ctx, "purged"))

	files := must(shop.js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "files"}))(t)
	must(files.PutString(ctx, "removed", "x"))(t)
	meta := jetstream.ObjectMeta{Name: "digits", Opts: &jetstream.ObjectMetaOptions{ChunkSize: 2048}}
	must(files.Put(ctx, meta, strings.NewReader(objectData)))(t)
	check(t, files.Delete(ctx, "removed"))

	writeRetentionCases(bank)
	if !sealed {
		bank.publish("orders.large", strings.Repeat("referred to by the journal ", 12_000))
	}
}

// writeRetentionCases covers purges, a work queue, a counter, a message TTL and a schedule that is not due.
func writeRetentionCases(c *client) {
	t, ctx := c.t, c.t.Context()
	purged := c.createStream(jetstream.StreamConfig{Name: "PURGED"})
	c.publish("PURGED", "one")
	c.publish("PURGED", "two")
	check(t, purged.Purge(ctx))

	c.createStream(jetstream.StreamConfig{Name: "JOBS", Retention: jetstream.WorkQueuePolicy})
	for _, job := range []string{"pending", "done", "waiting"} {
		c.publish("JOBS", job)
	}
	worker := c.createConsumer("JOBS", jetstream.ConsumerConfig{Durable: "worker", AckWait: century})
	c.next(worker, 1, 1)
	check(t, c.next(worker, 2, 1).DoubleAck(ctx))

	c.createStream(jetstream.StreamConfig{Name: "COUNTER", AllowMsgCounter: true})
	c.publish("COUNTER", "", "Nats-Incr", "+40")

	c.createStream(jetstream.StreamConfig{
		Name: "TIMED", Subjects: []string{"timed.*"}, AllowMsgSchedules: true, AllowMsgTTL: true,
	})
	c.publish("timed.ttl", "lives long", "Nats-TTL", century.String())
	c.publish("timed.plan", "far", "Nats-Schedule", "@at 2200-01-01T00:00:00Z", "Nats-Schedule-Target", "timed.out")
}

// dueStream has a schedule that becomes due while the server is down. It changes at the next start, so it is not part
// of the recorded contents.
const dueStream = "DUE"

func writeDueSchedule(c *client, due time.Time) {
	c.createStream(jetstream.StreamConfig{Name: dueStream, Subjects: []string{"due.*"}, AllowMsgSchedules: true})
	c.publish("due.plan", "overdue", "Nats-Schedule", "@at "+due.UTC().Format(time.RFC3339Nano),
		"Nats-Schedule-Target", "due.out")
}
