package webhooks_test

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/vnet"
)

// startWithBacklog stores messages on one key, and then creates the consumer of an endpoint.
func startWithBacklog(t *testing.T, r *receiver, config jetstream.ConsumerConfig, sizes ...int) *site {
	s := startSite(t, 1, endpoints(r.endpoint("billing", "concurrency: 2")))
	for _, size := range sizes {
		_, err := s.js.Publish(t.Context(), "orders.key", []byte(strings.Repeat("x", size)))
		check(t, err)
	}
	config.Durable = "billing"
	s.create(config)
	return s
}

func repeated(size, count int) []int { return slices.Repeat([]int{size}, count) }

// takes is a receiver that needs some time for each request, and never answers those after a number.
func takes(d time.Duration, answered int32) func(http.ResponseWriter, request) {
	var requests atomic.Int32
	return func(_ http.ResponseWriter, got request) {
		if requests.Add(1) > answered {
			<-got.Context().Done()
		}
		time.Sleep(d)
	}
}

func TestOnlyAFastReceiverHasMessagesFetchedAhead(t *testing.T) {
	const answered = 20
	for name, c := range map[string]struct {
		takes       time.Duration
		config      jetstream.ConsumerConfig
		size        int // of the messages after those that are answered
		least, most int // messages that the server holds
	}{
		"fast":            {takes: time.Millisecond, least: 12, most: 42},
		"slow":            {takes: 50 * time.Millisecond, least: 2, most: 2},
		"one delivery":    {config: jetstream.ConsumerConfig{MaxDeliver: 1}, least: 2, most: 2},
		"max_ack_pending": {config: jetstream.ConsumerConfig{MaxAckPending: 40}, least: 5, most: 10},
		"large messages":  {size: 512 << 10, least: 2, most: 18},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				r := newReceiver(t).start(takes(c.takes, answered))
				s := startWithBacklog(t, r, c.config, append(repeated(1, answered), repeated(c.size, 50)...)...)
				r.await(answered + 2)
				time.Sleep(time.Second)
				consumer, err := s.js.Consumer(t.Context(), "ORDERS", "billing")
				check(t, err)
				if held := consumer.CachedInfo().NumAckPending; held < c.least || held > c.most {
					t.Errorf("the server holds %d messages, want %d to %d", held, c.least, c.most)
				}
			})
		})
	}
}

func TestNoMessageWaitsForABurstOfAcknowledgementsOrAnEndedPull(t *testing.T) {
	const messages, each = 100, 200 * time.Microsecond
	for name, config := range map[string]jetstream.ConsumerConfig{
		"plain":              {},
		"order_by":           {Metadata: map[string]string{"trellis.order_by": "subject"}},
		"max_ack_pending 1":  {MaxAckPending: 1},
		"max_ack_pending 24": {MaxAckPending: 24},
		"max_batch":          {MaxRequestBatch: 5},
		"max_bytes":          {MaxRequestMaxBytes: 3000},
		"a small max_bytes":  {MaxRequestMaxBytes: 100},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				r := newReceiver(t).start(takes(each, messages))
				s := startWithBacklog(t, r, config, repeated(500, messages)...)
				requests := r.await(messages)
				for i := 1; i < messages; i++ {
					if gap := requests[i].at.Sub(requests[i-1].at); gap > 5*time.Millisecond {
						t.Fatalf("request %d came after %v", i, gap)
					}
				}
				s.expectDeliveries("billing", messages)
			})
		})
	}
}
