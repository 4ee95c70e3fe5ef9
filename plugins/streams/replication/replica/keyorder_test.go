package replica_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

const keyedConsumer = "keyed"

// byClient selects messages on keyed.CLIENT.N. The client is the key, and every third message is skipped.
type byClient struct{}

func parseKeyed(subject []byte) (client, n int) {
	_, _ = fmt.Sscanf(string(subject), "keyed.%d.%d", &client, &n) // the consumer has no other subjects
	return client, n
}

func isSkipped(n int) bool { return n%3 == 2 }

func (byClient) Keyed() bool { return true }

func (s byClient) Select(ctx context.Context, records []storage.Record, verdicts []engine.Verdict) (int, error) {
	return len(records), s.SetKeys(ctx, records, verdicts)
}

func (byClient) SetKeys(_ context.Context, records []storage.Record, verdicts []engine.Verdict) error {
	for i := range records {
		client, n := parseKeyed(records[i].Subject)
		verdicts[i] = engine.Verdict{Key: uint64(client + 1), Skip: isSkipped(n)}
	}
	return nil
}

// keyOrder checks the deliveries of the keyed consumer. Each client publishes its messages one after the other, so the
// stream has them in the order of N.
type keyOrder struct {
	reporter
	mu   sync.Mutex
	keys map[int]*keyProgress
}

type keyProgress struct {
	published    int  // the messages below are in the stream
	current      int  // the last one delivered, or -1
	acknowledged bool // an acknowledgement of current was sent
}

func newKeyOrder(r reporter) *keyOrder { return &keyOrder{reporter: r, keys: map[int]*keyProgress{}} }

func (o *keyOrder) keyLocked(client int) *keyProgress {
	if o.keys[client] == nil {
		o.keys[client] = &keyProgress{current: -1, acknowledged: true}
	}
	return o.keys[client]
}

func nextSelected(n int) int {
	if isSkipped(n + 1) {
		return n + 2
	}
	return n + 1
}

func (o *keyOrder) published(client, n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.keyLocked(client).published = n + 1
}

func (o *keyOrder) delivered(client, n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	k := o.keyLocked(client)
	switch {
	case isSkipped(n):
		o.Violate("message %d of key %d does not match the filter", n, client)
	case n == k.current:
		return
	case n < k.current:
		o.Violate("message %d of key %d came after its successor %d", n, client, k.current)
	case !k.acknowledged:
		o.Violate("message %d of key %d came while %d was unacknowledged", n, client, k.current)
	case n != nextSelected(k.current):
		o.Violate("message %d of key %d has overtaken %d", n, client, nextSelected(k.current))
	}
	k.current, k.acknowledged = n, false
}

func (o *keyOrder) acknowledging(client, n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if k := o.keyLocked(client); k.current == n {
		k.acknowledged = true
	}
}

// check must follow the consumer's last delivery.
func (o *keyOrder) check() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for client, k := range o.keys {
		if next := nextSelected(k.current); next < k.published {
			o.Violate("message %d of key %d was never delivered", next, client)
		}
	}
}

// startKeyed adds a consumer with a filter and order per key, and its clients.
func (w *workload) startKeyed() {
	w.leader().addConsumer(keyedConsumer, engine.ConsumerSettings{
		Filters: []string{"keyed.>"}, AckWait: ackWait, Selective: true,
	})
	for client := range 2 {
		w.clients.Go(func() { w.publishKeyed(client) })
	}
	w.clients.Go(func() { w.repeat(func(s *server) { w.consumeKeyed(s, true) }) })
}

func (w *workload) publishKeyed(client int) {
	n := 0
	w.repeat(func(s *server) {
		m := message(fmt.Sprintf("keyed.%d.%d", client, n), "")
		m.ID = m.Subject
		if s.request(m).Err == nil {
			w.keyOrder.published(client, n)
			n++
		}
	})
}

// consumeKeyed is consume for the keyed consumer. It reports whether that has finished.
func (w *workload) consumeKeyed(s *server, careless bool) (finished bool) {
	c := s.stream().Consumer(keyedConsumer)
	if c == nil {
		return false
	}
	deliveries, err := s.fetch(c, 1+w.chance.IntN(4))
	if err != nil { // a new leader has no selector yet
		c.SetSelector(byClient{})
		return false
	}
	for i := range deliveries {
		w.keyOrder.delivered(parseKeyed(deliveries[i].Subject))
	}
	for _, d := range deliveries {
		ack := engine.Acknowledgement{Seq: d.Seq, Position: d.Position}
		switch choice := w.chance.IntN(6); {
		case careless && choice == 0:
			continue
		case careless && choice == 1:
			ack.Kind = engine.Nak
		default:
			w.keyOrder.acknowledging(parseKeyed(d.Subject))
		}
		c.Acknowledge(ack, nil)
	}
	state := c.State()
	return state.Pending == 0 && state.Remaining == 0
}

func (w *workload) finishKeyed() {
	w.await("the keyed consumer to finish", func() bool {
		s := w.leader()
		for range 50 {
			if w.consumeKeyed(s, false) {
				return s.barrier() == nil
			}
		}
		return false
	})
	w.keyOrder.check()
}

func TestKeyOrderCheckFindsAnomalies(t *testing.T) {
	t.Parallel()
	for want, anomaly := range map[string]func(*keyOrder){
		"":                    func(o *keyOrder) { o.delivered(0, 1) },
		"does not match":      func(o *keyOrder) { o.delivered(0, 2) },
		"after its successor": func(o *keyOrder) { o.delivered(0, 0) },
		"was unacknowledged":  func(o *keyOrder) { o.delivered(0, 3) },
		"has overtaken":       func(o *keyOrder) { o.delivered(1, 1) },
		"never delivered":     func(o *keyOrder) { o.published(0, 3) },
	} {
		var found findings
		o := newKeyOrder(&found)
		o.published(0, 2)
		o.delivered(0, 0)
		o.acknowledging(0, 0)
		o.delivered(0, 1)
		anomaly(o)
		o.check()
		if got := strings.Join(found, "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("found %q, want %q", got, want)
		}
	}
}
