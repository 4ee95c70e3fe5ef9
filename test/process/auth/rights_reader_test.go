//go:build integration

package auth

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/poll"
)

const anHour = `"inactive_threshold": 3600000000000`

func TestOthersDoNotFindAReadersConsumerAndReplaceIt(t *testing.T) {
	t.Parallel()
	_, as := startFilled(t, "")
	admin, reader, worker := as("admin"), as("reader"), as("worker")
	reader.create("ORDERS", "push", anHour, "")
	for _, other := range []*holder{admin, worker} {
		same(t, "its info", other.call("CONSUMER.INFO.ORDERS.push", ""), "consumer not found")
	}
	same(t, "the list", <-admin.legacy.ConsumerNames("ORDERS"), "push")
	_, err := admin.js.UpdateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Name: "push"})
	same(t, "an update finds none", errors.Is(err, jetstream.ErrConsumerDoesNotExist), true)
	same(t, "an administrator's deletion", admin.call("CONSUMER.DELETE.ORDERS.push", ""), "")

	reader.create("ORDERS", "push", anHour, "")
	admin.create("ORDERS", "push", anHour, "")
	same(t, "a name that another has taken", reader.call("CONSUMER.DELETE.ORDERS.push", ""), "consumer not found")
	same(t, "for that user", admin.call("CONSUMER.INFO.ORDERS.push", ""), "")
}

func TestAdministratorPausesAndUpdatesAListedConsumerOfAReader(t *testing.T) {
	t.Parallel()
	_, as := startFilled(t, "")
	admin, reader, ctx := as("admin"), as("reader"), t.Context()
	reader.create("ORDERS", "own", anHour, "")
	orders := got(admin.js.Stream(ctx, "ORDERS"))(t)
	config := (<-orders.ListConsumers(ctx).Info()).Config
	config.InactiveThreshold = 2 * time.Hour
	got(orders.UpdateConsumer(ctx, config))(t)
	got(orders.PauseConsumer(ctx, "own", time.Now().Add(time.Hour)))(t)
	info := got(reader.js.Consumer(ctx, "ORDERS", "own"))(t).CachedInfo()
	same(t, "the threshold that the reader sees", info.Config.InactiveThreshold, 2*time.Hour)
	same(t, "paused", info.Paused, true)
}

func TestReadersConsumerGoesOnWhenItsUserGetsAWiderRight(t *testing.T) {
	t.Parallel()
	config := jetStreamIn(t, "") + `authorization { users: [{user: admin, password: p},
		{user: ann, password: p, permissions { streams { EVENTS: %s } }}] }`
	s := start(t, fmt.Sprintf(config, "read"))
	admin, ann, ctx := holderAt(t, s, "admin", ""), holderAt(t, s, "ann", ""), t.Context()
	got(admin.js.CreateStream(ctx, jetstream.StreamConfig{Name: "EVENTS", Subjects: []string{"events"}}))(t)
	ann.create("EVENTS", "own", anHour, "")
	own := got(ann.js.Consumer(ctx, "EVENTS", "own"))(t)
	s.Reload(fmt.Sprintf(config, "consume"))
	got(admin.js.Publish(ctx, "events", nil))(t)
	succeeds(t, got(own.Next())(t).DoubleAck(ctx))
}

func TestDeclarationReplacesAReadersConsumer(t *testing.T) {
	t.Parallel()
	users := jetStreamIn(t, "") + "authorization { users: [" + rightsUsers + "] }\n"
	const declared = `modules { declare { streams: [{name: ORDERS, subjects: "orders.*", consumers: [%s]}] } }`
	s := start(t, users+fmt.Sprintf(declared, ""))
	admin, reader := holderAt(t, s, "admin", ""), holderAt(t, s, "reader", "")
	poll.Until(t, func() error {
		_, err := admin.js.Stream(t.Context(), "ORDERS")
		return err
	})
	reader.create("ORDERS", "billing", anHour, "")
	s.Reload(users + fmt.Sprintf(declared, "{name: billing}"))
	poll.Until(t, func() error {
		billing, err := admin.js.Consumer(t.Context(), "ORDERS", "billing")
		if err == nil {
			same(t, "its durable name", billing.CachedInfo().Config.Durable, "billing")
		}
		return err
	})
	same(t, "the reader's deletion", reader.call("CONSUMER.DELETE.ORDERS.billing", ""), "consumer not found")
}

func TestReaderRetainsNoMessageAndBlocksNoConsumer(t *testing.T) {
	t.Parallel()
	_, as := startFilled(t, `{user: ann, password: p, permissions { streams { EVENTS: read } }}`)
	admin, ann, ctx := as("admin"), as("ann"), t.Context()
	config := jetstream.StreamConfig{
		Name: "EVENTS", Subjects: []string{"events"}, Retention: jetstream.InterestPolicy, MaxConsumers: 2,
	}
	events := got(admin.js.CreateStream(ctx, config))(t)
	stored := func() uint64 { return got(events.Info(ctx))(t).State.Msgs }
	ann.create("EVENTS", "a", `"inactive_threshold": 3600000000001`, "above one hour")
	ann.create("EVENTS", "a", anHour, "")
	ann.create("EVENTS", "b", anHour, "")
	ann.create("EVENTS", "c", anHour, "maximum consumers")
	got(admin.js.Publish(ctx, "events", nil))(t)
	same(t, "messages with only readers", stored(), 0)

	work := got(events.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "work"}))(t)
	same(t, "the consumers", got(events.Info(ctx))(t).State.Consumers, 2)
	for range 3 {
		got(admin.js.Publish(ctx, "events", nil))(t)
	}
	left, err := ann.js.Consumer(ctx, "EVENTS", "a")
	if err != nil {
		left = got(ann.js.Consumer(ctx, "EVENTS", "b"))(t)
	}
	got(left.Next())(t)
	succeeds(t, got(left.Next())(t).DoubleAck(ctx))
	same(t, "messages after the reader's acknowledgement", stored(), 3)
	succeeds(t, got(work.Next())(t).DoubleAck(ctx))
	same(t, "messages after the worker's", stored(), 2)
	succeeds(t, events.DeleteConsumer(ctx, "work"))
	same(t, "messages without the worker", stored(), 0)
	same(t, "the reader's unacknowledged messages", got(left.Info(ctx))(t).NumAckPending, 0)

	config.ConsumerLimits.InactiveThreshold = time.Minute
	got(admin.js.UpdateStream(ctx, config))(t)
}
