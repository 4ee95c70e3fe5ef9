//go:build integration

package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	trafficStream = "ORDERS"
	// The publisher's own delays, which are part of a measured pause.
	publishInterval = 20 * time.Millisecond
	publishTimeout  = 500 * time.Millisecond
	reconnectWait   = 100 * time.Millisecond
)

// numberedOrder is the payload of a message.
type numberedOrder struct {
	Number uint64 `json:"number"`
	Card   string `json:"card"`
}

// traffic publishes numbered orders one after the other, and repeats each with its ID until it is acknowledged.
type traffic struct {
	term *terminal
	js   jetstream.JetStream
	// stop returns when nothing is published any more. The last order may be stored without an acknowledgement.
	stop func()

	acknowledged atomic.Uint64
	longestPause atomic.Int64 // between two acknowledgements, as a time.Duration
}

// connect returns a client that never gives up.
func (term *terminal) connect(url string, options ...nats.Option) jetstream.JetStream {
	term.t.Helper()
	options = slices.Concat(options, []nats.Option{
		nats.MaxReconnects(-1), nats.ReconnectWait(reconnectWait), nats.ReconnectJitter(0, 0),
	})
	var js jetstream.JetStream
	term.until(func() error {
		nc, err := nats.Connect(url, options...)
		if err != nil {
			return err
		}
		term.t.Cleanup(nc.Close)
		js, err = jetstream.New(nc)
		return err
	})
	return js
}

// startTraffic creates the stream, and returns once orders are acknowledged.
func (term *terminal) startTraffic(js jetstream.JetStream, replicas int) *traffic {
	term.t.Helper()
	term.until(func() error {
		_, err := js.CreateStream(term.t.Context(), jetstream.StreamConfig{
			Name: trafficStream, Subjects: []string{"orders.>"}, Replicas: replicas, Duplicates: time.Hour,
		})
		return err
	})
	ctx, cancel := context.WithCancel(term.t.Context())
	var publisher sync.WaitGroup
	tr := &traffic{term: term, js: js}
	tr.stop = func() {
		cancel()
		publisher.Wait()
	}
	publisher.Go(func() { tr.publish(ctx) })
	term.t.Cleanup(tr.stop)
	tr.awaitProgress()
	return tr
}

func (tr *traffic) publish(ctx context.Context) {
	for last := time.Now(); ctx.Err() == nil; time.Sleep(publishInterval) {
		number := tr.acknowledged.Load() + 1
		payload := fmt.Appendf(nil, `{"number":%d,"card":"4111"}`, number)
		attempt, cancel := context.WithTimeout(ctx, publishTimeout)
		_, err := tr.js.Publish(attempt, "orders.new", payload,
			jetstream.WithMsgID(strconv.FormatUint(number, 10)), jetstream.WithRetryAttempts(0))
		cancel()
		if err == nil {
			tr.longestPause.Store(max(tr.longestPause.Load(), int64(time.Since(last))))
			last = time.Now()
			tr.acknowledged.Store(number)
		}
	}
}

// awaitProgress waits for the acknowledgements of some more orders.
func (tr *traffic) awaitProgress() {
	tr.term.t.Helper()
	wanted := tr.acknowledged.Load() + 10
	tr.term.until(func() error {
		if got := tr.acknowledged.Load(); got < wanted {
			return fmt.Errorf("no order after %d is acknowledged", got)
		}
		return nil
	})
}

// finish checks that the stream still takes orders, and that it has each acknowledged one once. It returns them.
func (tr *traffic) finish() []numberedOrder {
	tr.term.t.Helper()
	tr.awaitProgress()
	tr.stop()
	return tr.term.expectOrders(tr.js, tr.acknowledged.Load())
}

// expectOrders checks that the stream has the orders from 1 to at least last, each once and in their order.
func (term *terminal) expectOrders(js jetstream.JetStream, last uint64) (orders []numberedOrder) {
	term.t.Helper()
	term.until(func() (err error) {
		orders, err = readOrders(term.t, js)
		return err
	})
	for i, order := range orders {
		if order.Number != uint64(i+1) {
			term.t.Fatalf("message %d of the stream is order %d", i+1, order.Number)
		}
	}
	if uint64(len(orders)) < last {
		term.t.Fatalf("the stream has %d orders, but %d were acknowledged", len(orders), last)
	}
	return orders
}

func readOrders(t *testing.T, js jetstream.JetStream) (orders []numberedOrder, err error) {
	consumer, err := js.CreateConsumer(t.Context(), trafficStream,
		jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy})
	if err != nil {
		return nil, err
	}
	stored := int(consumer.CachedInfo().NumPending)
	if stored == 0 {
		return nil, nil
	}
	batch, err := consumer.Fetch(stored)
	if err != nil {
		return nil, err
	}
	for message := range batch.Messages() {
		var order numberedOrder
		if err := json.Unmarshal(message.Data(), &order); err != nil {
			return nil, err
		}
		orders = append(orders, order)
	}
	if len(orders) < stored {
		return nil, fmt.Errorf("read %d of %d orders: %w", len(orders), stored, batch.Error())
	}
	return orders, nil
}
