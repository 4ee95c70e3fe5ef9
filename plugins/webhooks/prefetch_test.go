package webhooks_test

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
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

// takes is a receiver that needs some time for each request, and never answers those after a number. stuck is closed
// at the second of those.
func takes(d time.Duration, answered int32) (_ func(http.ResponseWriter, request), stuck chan struct{}) {
	var requests atomic.Int32
	stuck = make(chan struct{})
	return func(_ http.ResponseWriter, got request) {
		n := requests.Add(1)
		if n == answered+2 {
			close(stuck)
		}
		if n > answered {
			<-got.Context().Done()
		}
		time.Sleep(d)
	}, stuck
}

func (s *site) info(name string) *jetstream.ConsumerInfo {
	consumer, err := s.js.Consumer(s.t.Context(), "ORDERS", name)
	check(s.t, err)
	return consumer.CachedInfo()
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
		"ten deliveries":  {config: jetstream.ConsumerConfig{MaxDeliver: 10}, least: 12, most: 50},
		"slow":            {takes: 50 * time.Millisecond, least: 2, most: 2},
		"one delivery":    {config: jetstream.ConsumerConfig{MaxDeliver: 1}, least: 2, most: 2},
		"nine deliveries": {config: jetstream.ConsumerConfig{MaxDeliver: 9}, least: 2, most: 2},
		"max_ack_pending": {config: jetstream.ConsumerConfig{MaxAckPending: 40}, least: 5, most: 10},
		"large messages":  {size: 512 << 10, least: 2, most: 18},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				handle, stuck := takes(c.takes, answered)
				r := newReceiver(t).start(handle)
				s := startWithBacklog(t, r, c.config, append(repeated(1, answered), repeated(c.size, 50)...)...)
				<-stuck
				time.Sleep(10 * time.Millisecond)
				if held := s.info("billing").NumAckPending; held < c.least || held > c.most {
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
				handle, _ := takes(each, messages)
				r := newReceiver(t).start(handle)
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

func TestMessagesFetchedAheadOfAReceiverThatSlowsDownAreGivenBack(t *testing.T) {
	const fast, messages, kept = 20, 200, 10
	sizes := make([]int, messages) // each is its message's sequence
	for i := range sizes {
		sizes[i] = i + 1
	}
	for name, slow := range map[string]func(http.ResponseWriter){
		"slow": func(http.ResponseWriter) { time.Sleep(500 * time.Millisecond) },
		"down": func(w http.ResponseWriter) { w.WriteHeader(http.StatusServiceUnavailable) },
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				var requests atomic.Int32
				var recovered atomic.Bool
				r := newReceiver(t).start(func(w http.ResponseWriter, _ request) {
					if requests.Add(1) > fast && !recovered.Load() {
						slow(w)
					}
				})
				s := startWithBacklog(t, r, jetstream.ConsumerConfig{MaxDeliver: 10}, sizes...)
				r.await(fast + 1)
				time.Sleep(time.Second)
				stream, err := s.js.Stream(t.Context(), "ORDERS")
				check(t, err)
				check(t, stream.Purge(t.Context(), jetstream.WithPurgeKeep(kept)))
				before := len(r.all())
				recovered.Store(true)
				s.awaitDone("billing")
				time.Sleep(time.Minute)
				// The last messages are given back first, so an open pull request may have got them early.
				all, surplus := r.all(), len(r.all())-before
				for seq := messages - kept + 1; seq <= messages; seq++ {
					isIt := func(got request) bool { return len(got.body) == seq }
					if slices.ContainsFunc(all[before:], isIt) {
						surplus--
					} else if name == "down" || !slices.ContainsFunc(all, isIt) {
						t.Errorf("message %d was kept, and has not arrived", seq)
					}
				}
				if surplus > 4 {
					t.Errorf("%d requests for purged messages, or repeats, have followed the purge", surplus)
				}
				if n := s.info("billing").NumRedelivered; n > 0 {
					t.Errorf("%d messages count as redelivered", n)
				}
			})
		})
	}
}

func TestMessagesThatWaitedForASlowResponseKeepTheirOrder(t *testing.T) {
	const messages = 300
	for _, concurrency := range []int{1, 2, 8} {
		for _, stall := range []time.Duration{80 * time.Millisecond, 150 * time.Millisecond, 350 * time.Millisecond} {
			t.Run(fmt.Sprint(concurrency, " slots for ", stall), func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) {
					var requests atomic.Int32
					r := newReceiver(t).start(func(http.ResponseWriter, request) {
						if int(requests.Add(1))%100 >= 100-concurrency {
							time.Sleep(stall)
						}
						time.Sleep(time.Millisecond)
					})
					s := startSite(t, 1, endpoints(r.endpoint("billing", fmt.Sprint("concurrency: ", concurrency))))
					for i := range messages {
						_, err := s.js.Publish(t.Context(), "orders.key", fmt.Append(nil, i))
						check(t, err)
					}
					s.create(jetstream.ConsumerConfig{Durable: "billing"})
					highest := 0
					for _, got := range r.await(messages) {
						n, err := strconv.Atoi(got.body)
						check(t, err)
						if highest-n >= 2*concurrency-1 {
							t.Fatalf("message %d came after %d", n, highest)
						}
						highest = max(highest, n)
					}
				})
			})
		}
	}
}
