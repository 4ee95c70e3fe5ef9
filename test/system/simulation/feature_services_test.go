//go:build simulation

package simulation

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/host"
)

var _ = register(&features, feature{
	name: "host services", share: 0.2, start: startHostServices,
	covers: []string{
		"grant ask", "grant kv", "grant kv_memory", "grant counters",
		"source core/broker/requester/requester.go", "source plugins/host/hostservice/feed.go",
		"source plugins/host/hostservice/watcher.go",
	},
	config: func(w *world, c *configuration) {
		hook := pick(w.dice("hook of services"), "publish", "ingest")
		c.transforms = append(c.transforms, `{ name: price, driver: price, subjects: "PRICED.*", on: `+hook+`,
  except: "$MQTT.>", accounts: APP, grants { ask: "quotes", kv: RATES, kv_memory: 4KB, counters: true } }`)
	},
})

var _ = register(&scripts, script{name: "price", waits: true, handle: price})

// price replaces the card with what the host services say: whether the quote is about this message, whether a counter
// has grown, and the rate.
func price(c call) error {
	m, services := parseMessage(c.Payload), host.ServicesOf(c.host)
	quote, asking := c.host.Ask(c.ctx, host.Request{Subject: "quotes", Body: []byte(m.ID)})
	rate, _, reading := services.Lookup(c.ctx, "RATES", "rate")
	before, first := services.Increment(c.ctx, m.ID, 1, time.Minute)
	after, second := services.Increment(c.ctx, m.ID, 1, time.Minute)
	if err := errors.Join(asking, reading, first, second); err != nil {
		return err
	}
	c.setCard(fmt.Sprintf("%t %t rate 0%s", string(quote) == "for "+m.ID, after > before, rate))
	return nil
}

// rates writes ever higher numbers into a bucket.
type rates struct {
	*stream
	kv     jetstream.KeyValue
	latest atomic.Int64
}

func startHostServices(w *world, d dice) {
	_, err := w.connect(d).Conn().Subscribe("quotes", func(m *nats.Msg) {
		_ = m.Respond(append([]byte("for "), m.Data...)) // it fails while the client reconnects
	})
	must(err)
	r := newRates(w, d)
	w.await("the first rate", r.raise)
	time.Sleep(10 * time.Second) // every server loads the new bucket
	w.repeat("rates", time.Second, 5*time.Second, func(dice) {
		_ = r.raise() // it may fail during faults
	})
	st := w.addStream(d, jetstream.StreamConfig{Name: "PRICED"})
	st.transformed = r.allows
	st.startPublisher(d)
	st.startReplays(d)
	w.finally("a transform to see a new rate", r.unlessForfeited(func() error {
		if err := r.raise(); err != nil {
			return err
		}
		return retry(10*time.Second, func() error { return r.appliesTo(st, st.newMessage(d)) })
	}))
}

func newRates(w *world, d dice) *rates {
	r, js := new(rates), w.connect(d)
	config := jetstream.KeyValueConfig{Bucket: "RATES", Replicas: w.replicas(d), Metadata: w.anyStore(d)}
	w.await("the bucket of rates", func() (err error) {
		r.kv, err = js.CreateKeyValue(context.Background(), config)
		return err
	})
	var info jetstream.StreamInfo
	w.await("the info of the rates", func() error { return w.request("STREAM.INFO.KV_RATES", "", &info) })
	r.stream = w.adopt(info.Config)
	return r
}

func (r *rates) raise() error {
	_, err := r.kv.PutString(context.Background(), "rate", strconv.FormatInt(r.latest.Add(1), 10))
	return err
}

// rateOn returns the rate on a card, which is 0 if the key was not found.
func rateOn(card string) (rate int64, err error) {
	_, err = fmt.Sscanf(card, "true true rate %d", &rate)
	return rate, err
}

// allows reports whether a card has the right quote, and a rate that was written.
func (r *rates) allows(_ time.Time, card string) bool {
	rate, err := rateOn(card)
	return err == nil && rate <= r.latest.Load() && (rate > 0 || r.w.lostMajority.Load())
}

// appliesTo publishes a message, and fails unless it gets the latest rate.
func (r *rates) appliesTo(st *stream, m message) error {
	if err := st.publish(r.w.admin, m); err != nil {
		return err
	}
	last, err := st.last(m.Key)
	if rate, _ := rateOn(last.Card); err == nil && rate != r.latest.Load() { // last has checked the card
		return fmt.Errorf("%s has the rate %d, not %d", last.ID, rate, r.latest.Load())
	}
	return err
}
