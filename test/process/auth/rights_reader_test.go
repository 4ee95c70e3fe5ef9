//go:build integration

package auth

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

const anHour = `"inactive_threshold": 3600000000000`

func TestOthersDoNotFindAReadersConsumerAndReplaceIt(t *testing.T) {
	t.Parallel()
	_, as := startFilled(t, "")
	admin, reader, worker := as("admin"), as("reader"), as("worker")
	reader.create("ORDERS", "push", anHour, "")
	for _, other := range []*holder{admin, worker} {
		same(t, "its info", other.call("CONSUMER.INFO.ORDERS.push", ""), "consumer not found")
		_, err := other.Request("$JS.API.CONSUMER.MSG.NEXT.ORDERS.push", nil, server.Patience)
		same(t, "a pull request finds no responders", errors.Is(err, nats.ErrNoResponders), true)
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
