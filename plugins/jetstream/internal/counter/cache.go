package counter

import (
	"context"
	"errors"
	"math/big"
	"sync"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// generationSize is how many counters one generation of the cache holds.
	generationSize = 1 << 16
	// preloadAttempts bounds the reads of a counter that other routes keep incrementing.
	preloadAttempts = 10
)

var errChanged = api.ErrStreamStoreFailed.With("the counter was purged or deleted meanwhile")

// Stream is what counters need from their stream.
type Stream interface {
	Engine() *engine.Stream
	// CheckSize returns an error if the stream cannot store a message with a header and a body of these sizes.
	CheckSize(header, body int) error
	// Go runs a task in the background. Its context ends when JetStream closes.
	Go(task func(context.Context))
}

// Cache holds the recently used totals of one stream and implements [engine.Deriver]. It is safe for concurrent use.
type Cache struct {
	env    *env.Stream
	stream Stream

	mu      sync.Mutex
	current map[string]total // by subject
	old     map[string]total // the previous generation, which messages in flight may still need
}

// NewCache returns an empty cache.
func NewCache(e *env.Stream, stream Stream) *Cache { return &Cache{env: e, stream: stream} }

// Attach makes the engine compute the body of a message, or rejects the message if it has no increment.
func (c *Cache) Attach(m *engine.Message, increment []byte) {
	if len(increment) > 0 {
		m.Deriver = c
	} else if m.Refusals[engine.AfterDuplicates] == nil {
		m.Refusals[engine.AfterDuplicates] = api.ErrMessageIncrMissing
	}
}

// preload makes sure that the cache has the current total of a subject.
func (c *Cache) preload(ctx context.Context, name []byte) error {
	stream := c.stream.Engine()
	for range preloadAttempts {
		if !c.lacks(name) {
			return nil
		}
		var page storage.Frame
		_, err := stream.Get(ctx, &engine.Lookup{Select: engine.Latest, Filters: []string{string(name)}}, &page)
		switch {
		case err == nil:
			c.put(name, parseTotal(&page.Records[0]))
		case !errors.Is(err, engine.ErrNotFound):
			return err
		}
	}
	return nil
}

// lacks reports whether a subject has a total that is not cached.
func (c *Cache) lacks(name []byte) bool {
	last := c.stream.Engine().LastOf(name)
	return last != 0 && c.get(name, last).seq != last
}

// prefetch reads the totals that a batch needs together. It stops at a failure, which preload then finds.
func (c *Cache) prefetch(ctx context.Context, b *engine.Batch) {
	var lookups []*engine.Lookup
	for i := range b.Messages {
		if m := &b.Messages[i]; m.Deriver != nil && c.lacks(m.Subject) {
			lookups = append(lookups, &engine.Lookup{Select: engine.Latest, Filters: []string{string(m.Subject)}})
		}
	}
	if len(lookups) < 2 {
		return
	}
	ctx = storage.WithDownloadHook(ctx, func(<-chan struct{}) error { return errDownloading })
	stream := c.stream.Engine()
	group := engine.NewGetGroup(stream, lookups)
	var page storage.Frame
	for i := range lookups {
		if _, err := group.Get(ctx, i, &page); err != nil {
			return
		}
		if m := &page.Records[0]; stream.LastOf(m.Subject) == m.Seq && c.lacks(m.Subject) {
			c.put(m.Subject, parseTotal(m))
		}
	}
}

// Derive implements [engine.Deriver]. It replaces the message's body with the new total.
func (c *Cache) Derive(m *engine.Message, last, seq uint64) error {
	before := total{value: new(big.Int)}
	if last != 0 {
		switch before = c.get(m.Subject, last); {
		case before.seq != last:
			return errChanged
		case before.invalid:
			return api.ErrMessageCounterBroken
		}
	}
	increment, ok := new(big.Int).SetString(subject.View(header.Get(m.Header, wire.HeaderIncrement)), 10)
	if !ok {
		return api.ErrMessageIncrInvalid
	}
	if before.previous != nil && before.seq <= c.stream.Engine().State().Last {
		before.previous = nil // before is committed, so no rejection leads back beyond it
	}
	after, block := total{seq: seq, sources: before.sources, previous: &before}, m.Header
	if source, found := header.Lookup(block, wire.HeaderStreamSource); found {
		if increment, after.sources, ok = before.sources.update(source, m); !ok {
			return api.ErrMessageCounterBroken
		}
		block = header.AppendReplaced(nil, block, wire.HeaderIncrement, increment.String())
	}
	after.value = new(big.Int).Add(before.value, increment)
	if len(after.sources) > 0 {
		w := header.New(nil)
		w.Copy(block, func(name []byte) bool { return string(name) == wire.HeaderCounterSources })
		w.AddBytes(wire.HeaderCounterSources, wire.MustMarshal(after.sources))
		block = w.End()
	}
	text := wire.MustMarshal(&body{after.value.String()})
	if err := c.stream.CheckSize(len(block), len(text)); err != nil {
		return err
	}
	m.Header, m.Body = block, text
	c.put(m.Subject, after)
	return nil
}

// Forget implements [engine.Deriver]. There is nothing to undo: Derive selects a total by the sequence of the stored
// message, and so skips those of rejected messages.
func (c *Cache) Forget([]byte) {}

// get returns the total that a subject had at a sequence, or the zero total if that is not cached.
func (c *Cache) get(name []byte, seq uint64) total {
	c.mu.Lock()
	defer c.mu.Unlock()
	t, ok := c.current[string(name)]
	if !ok {
		if t, ok = c.old[string(name)]; ok {
			c.putLocked(name, t)
		}
	}
	return t.at(seq)
}

func (c *Cache) put(name []byte, t total) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.putLocked(name, t)
}

func (c *Cache) putLocked(name []byte, t total) {
	if c.current == nil || len(c.current) >= generationSize {
		c.old, c.current = c.current, make(map[string]total)
	}
	c.current[string(name)] = t
}
