//go:build simulation

package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// consumer is a durable consumer with its workers, and the record of what they have got.
type consumer struct {
	stream  *stream
	name    string
	wants   func(message) bool
	ordered bool // per key

	mu        sync.Mutex
	latest    map[string]uint64    // by key
	answered  map[uint64]bool      // an acknowledgement was sent
	confirmed map[uint64]time.Time // and when it was confirmed
}

// startConsumer creates a consumer with a random selection. Call it before the first publish.
func (st *stream) startConsumer(d dice, name string) {
	w := st.w
	c := &consumer{
		stream: st, name: st.name + "/" + name, wants: func(message) bool { return true }, ordered: d.chance(0.4),
		latest: make(map[string]uint64), answered: make(map[uint64]bool), confirmed: make(map[uint64]time.Time),
	}
	config := jetstream.ConsumerConfig{Durable: name, AckWait: 2 * time.Second, Metadata: make(map[string]string)}
	if c.ordered {
		config.Metadata["trellis.order_by"] = "subject"
	}
	switch {
	case st.config.Load().Retention == jetstream.WorkQueuePolicy:
	case d.chance(0.3):
		config.Metadata["trellis.filter"] = "json.n % 3 != 0"
		c.wants = func(m message) bool { return m.N%3 != 0 }
	case d.chance(0.3):
		config.FilterSubjects = []string{st.name + ".a", st.name + ".b"}
		c.wants = func(m message) bool { return m.Key != "c" }
	}
	st.consumers = append(st.consumers, c)
	w.logf("consumer %s: %v %v", c.name, config.FilterSubjects, config.Metadata)
	longestPause := pick(d, time.Second, 20*time.Second) // a slow consumer reads from the store
	for range 1 + d.IntN(2) {
		js := w.connect(d)
		w.await("the creation of "+c.name, func() error {
			handle, err := js.CreateConsumer(context.Background(), st.name, config)
			if err == nil {
				go c.work(d, handle, longestPause)
			}
			return err
		})
	}
	st.expectConsumer(name, true)
	w.finally(c.name+" to get its messages", st.unlessForfeited(c.complete))
}

func (c *consumer) work(d dice, handle jetstream.Consumer, longestPause time.Duration) {
	for w := c.stream.w; !c.stream.isForfeited(); time.Sleep(poll) {
		if !w.stopping.Load() {
			d.sleep(longestPause/10, longestPause)
		}
		asked := time.Now()
		batch, err := handle.Fetch(50, jetstream.FetchMaxWait(time.Second))
		if err != nil {
			continue
		}
		var handlers sync.WaitGroup
		for m := range batch.Messages() {
			handlers.Go(func() { c.handle(d, m, asked) })
		}
		handlers.Wait()
	}
}

func (c *consumer) handle(d dice, m jetstream.Msg, asked time.Time) {
	w := c.stream.w
	defer w.activity("consume")()
	meta, err := m.Metadata()
	must(err)
	sequence := meta.Sequence.Stream
	w.tracef("%s gets %d", c.name, sequence)
	err = c.record(sequence, c.stream.received(sequence, m.Subject(), m.Data()), asked)
	if err != nil && !c.stream.isForfeited() {
		w.violate(misdelivered, "%s got %d, but %v", c.name, sequence, err)
	}
	if !w.stopping.Load() && d.chance(0.05) {
		if d.chance(0.5) {
			_ = m.Nak() // otherwise the ack wait ends
		}
		return
	}
	c.mu.Lock()
	c.answered[sequence] = true
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	if m.DoubleAck(ctx) != nil {
		return
	}
	w.tracef("%s has a confirmation for %d", c.name, sequence)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.confirmed[sequence] = time.Now()
}

// record notes a delivery, and returns why it is wrong.
func (c *consumer) record(sequence uint64, m message, asked time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	confirmed, isConfirmed := c.confirmed[sequence]
	previous := c.latest[m.Key]
	c.latest[m.Key] = max(previous, sequence)
	switch {
	case !c.wants(m):
		return errors.New("its filter excludes that")
	case isConfirmed && confirmed.Before(asked):
		return errors.New("its acknowledgement was confirmed before the request")
	case !c.ordered || c.answered[sequence] || previous == 0:
	case sequence < previous:
		return fmt.Errorf("%d of the same key came first", previous)
	case sequence > previous && !c.answered[previous]:
		return fmt.Errorf("%d of the same key is not acknowledged", previous)
	}
	return nil
}

func (c *consumer) complete() error {
	owed := c.stream.owed()
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(owed, func(sequence uint64, m message) bool { return c.answered[sequence] || !c.wants(m) })
	if len(owed) > 0 {
		return fmt.Errorf("it lacks %d messages, from %d", len(owed), slices.Min(slices.Collect(maps.Keys(owed))))
	}
	return nil
}
