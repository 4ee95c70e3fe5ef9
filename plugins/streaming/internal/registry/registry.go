package registry

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

const (
	// deletionKey is the subject of the messages that remove another key, and of those that only mark a point in time.
	deletionKey = "deleted"
	// retryInterval is the time until a failed write is repeated.
	retryInterval = time.Second
)

// Settings returns the settings of a registry's stream.
func Settings(store string) engine.Settings { return engine.Settings{Store: store, MaxPerSubject: 1} }

// Registry reads and writes the records in a stream. It is safe for concurrent use. Writes take effect in the order of
// the calls. One that fails is repeated until it succeeds, is superseded, or is abandoned.
type Registry struct {
	stream *engine.Stream
	clock  clock.Clock

	mu          sync.Mutex
	unsaved     map[string]*write  // the latest write of each key, until it is committed
	cancelRetry context.CancelFunc // nil unless a retry is scheduled
}

type write struct {
	key   string
	value []byte // nil: delete
}

// New returns the registry in a stream whose frontend passes settled batches to their tags.
func New(stream *engine.Stream, c clock.Clock) *Registry {
	return &Registry{stream: stream, clock: c, unsaved: make(map[string]*write)}
}

// Stream returns the registry's stream.
func (r *Registry) Stream() *engine.Stream { return r.stream }

// Put begins to write a record. It does not keep the record.
func (r *Registry) Put(record Record) { r.submit(&write{record.key(), encode(record)}, nil) }

// Delete begins to remove a record.
func (r *Registry) Delete(record Record) { r.submit(&write{key: record.key()}, nil) }

// Save is Put, and calls done with the result. done runs on another goroutine, and delays later results.
func (r *Registry) Save(record Record, done func(error)) {
	r.submit(&write{record.key(), encode(record)}, done)
}

// Remove is Delete, and calls done like Save.
func (r *Registry) Remove(record Record, done func(error)) { r.submit(&write{key: record.key()}, done) }

// Sync returns when the earlier writes have completed. It makes a write of its own, so an error also tells that the
// store cannot be written.
func (r *Registry) Sync(ctx context.Context) error {
	result := make(chan error, 1)
	r.submit(&write{key: deletionKey, value: []byte{}}, func(err error) { result <- err })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Forget stops repeating a failed write of a record.
func (r *Registry) Forget(record Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.unsaved, record.key())
}

// Abandon stops repeating the writes that have failed or are under way.
func (r *Registry) Abandon() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.unsaved)
	r.cancelRetryLocked()
}

func (r *Registry) submit(w *write, done func(error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if w.key != deletionKey {
		r.unsaved[w.key] = w
	}
	r.appendLocked(w, done)
}

func (r *Registry) appendLocked(w *write, done func(error)) {
	m := engine.Message{Subject: []byte(w.key), Body: w.value, Tag: &completion{r, w, done}}
	if w.value == nil {
		m.Subject, m.Replaces = []byte(deletionKey), m.Subject
	}
	r.stream.Append(&engine.Batch{Messages: []engine.Message{m}})
}

// completion is the tag of a write's message.
type completion struct {
	registry *Registry
	write    *write
	done     func(error)
}

// Settled receives the batch of the write.
func (c *completion) Settled(b *engine.Batch) {
	r, err := c.registry, b.Messages[0].Outcome.Err
	r.mu.Lock()
	switch {
	case r.unsaved[c.write.key] != c.write:
	case err == nil:
		delete(r.unsaved, c.write.key)
	case r.cancelRetry == nil:
		ctx, cancel := context.WithCancel(context.Background())
		r.cancelRetry = cancel
		go r.retry(ctx)
	}
	r.mu.Unlock()
	if c.done != nil {
		c.done(err)
	}
}

// retry repeats the unsaved writes after retryInterval.
func (r *Registry) retry(ctx context.Context) {
	if !wait.SleepOn(ctx, r.clock, retryInterval) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cancelRetryLocked()
	for _, w := range r.unsaved {
		r.appendLocked(w, nil)
	}
}

func (r *Registry) cancelRetryLocked() {
	if r.cancelRetry != nil {
		r.cancelRetry()
		r.cancelRetry = nil
	}
}

// Write saves records, and returns when they are committed.
func (r *Registry) Write(ctx context.Context, records ...Record) (first error) {
	results := make(chan error, len(records))
	for _, record := range records {
		r.Save(record, func(err error) { results <- err })
	}
	for range records {
		select {
		case err := <-results:
			first = cmp.Or(first, err)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return first
}
