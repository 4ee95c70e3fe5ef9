//go:build simulation

package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/nats-io/nats.go/jetstream"
)

var _ = register(&features, feature{
	name: "bucket", share: 0.3, start: startBucket,
	covers: []string{"source plugins/jetstream/internal/directget/service.go"},
})

// swap is an update of a key that expects the revision of an earlier value. Every value is written once.
type swap struct{ key, from, to string }

// bucket records the history of a key-value bucket. Gets may be stale, so they are not part of it, but they reveal
// which of the updates without a response have taken effect: no update can succeed those before a get has.
type bucket struct {
	*stream

	mu         sync.Mutex
	values     int
	answered   []porcupine.Operation
	unanswered map[string]porcupine.Operation // by the new value
	revisions  map[uint64]string
}

var bucketKeys = []string{"a", "b"}

func startBucket(w *world, d dice) {
	config := jetstream.KeyValueConfig{
		Bucket: "B", Replicas: w.replicas(d), History: pick[uint8](d, 1, 5), Metadata: w.anyStore(d),
	}
	open := func() (kv jetstream.KeyValue) {
		js := w.connect(d)
		w.await("the bucket", func() (err error) {
			kv, err = js.CreateKeyValue(context.Background(), config)
			return err
		})
		return kv
	}
	clients := []jetstream.KeyValue{open(), open(), open()}
	var info jetstream.StreamInfo
	w.await("the bucket's info", func() error { return w.request("STREAM.INFO.KV_B", "", &info) })
	b := &bucket{
		stream: w.adopt(info.Config), unanswered: make(map[string]porcupine.Operation),
		revisions: make(map[uint64]string),
	}
	for i, kv := range clients {
		w.repeat(fmt.Sprint("bucket ", i), poll, 2*time.Second, func(d dice) {
			_ = b.swap(d, kv, pick(d, bucketKeys...)) // it may fail during faults
		})
	}
	for _, key := range bucketKeys {
		w.finally("an update of "+key, b.unlessForfeited(func() error { return b.swap(d, clients[0], key) }))
	}
	w.finally("the bucket's history", b.unlessForfeited(b.check))
}

func (b *bucket) swap(d dice, kv jetstream.KeyValue, key string) error {
	defer b.w.activity("key-value")()
	var revision uint64
	input := swap{key: key}
	switch entry, err := kv.Get(context.Background(), key); {
	case err == nil:
		input.from = string(entry.Value())
		revision = entry.Revision()
		b.observe(revision, input.from)
	case !errors.Is(err, jetstream.ErrKeyNotFound):
		return err
	}
	d.sleep(time.Millisecond, time.Second)
	value := b.begin(input)
	revision, err := kv.Update(context.Background(), key, []byte(value), revision)
	b.w.tracef("update of %s from %q to %q: %d, %v", key, input.from, value, revision, err)
	if err == nil {
		b.observe(revision, value)
	} else if errors.Is(err, jetstream.ErrKeyExists) {
		b.refused(value)
	}
	return err
}

func (b *bucket) begin(input swap) (value string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.values++
	input.to = fmt.Sprint("v", b.values)
	b.unanswered[input.to] = porcupine.Operation{Input: input, Call: time.Now().UnixNano()}
	return input.to
}

// observe records that a value is stored.
func (b *bucket) observe(revision uint64, value string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	first := b.endLocked(value, true)
	if known := b.revisions[revision]; (known != "" || !first) && known != value && !b.isForfeited() {
		b.w.violate(notLinearizable, "revision %d has the value %q, but had %q", revision, value, known)
	}
	b.revisions[revision] = value
}

func (b *bucket) refused(value string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.endLocked(value, false) && !b.isForfeited() {
		b.w.violate(notLinearizable, "%q was refused, but is stored", value)
	}
}

func (b *bucket) endLocked(value string, stored bool) (wasOpen bool) {
	op, wasOpen := b.unanswered[value]
	if wasOpen {
		delete(b.unanswered, value)
		op.Output = stored
		op.Return = time.Now().UnixNano()
		b.answered = append(b.answered, op)
	}
	return wasOpen
}

var swapModel = porcupine.Model{
	Init: func() any { return "" },
	Step: func(state, input, stored any) (bool, any) {
		s := input.(swap)
		if stored.(bool) {
			return state == s.from, s.to
		}
		return state != s.from, state
	},
}

func (b *bucket) check() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, key := range bucketKeys {
		ofOtherKey := func(op porcupine.Operation) bool { return op.Input.(swap).key != key }
		if !porcupine.CheckOperations(swapModel, slices.DeleteFunc(slices.Clone(b.answered), ofOtherKey)) {
			b.w.violate(notLinearizable, "the updates of key %s", key)
		}
	}
	return nil
}
