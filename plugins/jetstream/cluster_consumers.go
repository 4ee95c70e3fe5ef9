package jetstream

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/roster"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
)

// This file connects a stream to the meta group's record of its consumers; see package roster.

// restoreConsumersLocked gives a stream that has lost data its recorded consumers, before it is served.
func (l *localCopy) restoreConsumersLocked() error {
	c, e := l.cluster, l.Stream()
	if !roster.Behind(c.js.ctx, c.Meta, e) {
		return nil
	}
	if l.Replica() == nil {
		e.Adopt(controller.Offline{})
	}
	keep := roster.Protected(c.Meta, e)
	for name := range keep {
		l.env.Log.Warn("Keeping a consumer of an older copy of the stream; delete or update it again if needed",
			"consumer", name)
	}
	for name := range roster.Discarded(c.Meta, e) {
		l.env.Log.Warn("Deleting a consumer that the restored backup of the stream lacks", "consumer", name)
		keep[name] = true
	}
	maps.Copy(keep, l.unrecorded)
	count, err := roster.Restore(c.js.ctx, c.Meta, e, keep)
	if err != nil {
		return fmt.Errorf("restoring the stream's consumers: %w", err)
	}
	l.unrecorded = nil
	c.Meta.Restored().Forget(l.ID())
	l.env.Log.Info("Restored the consumers of a stream from the cluster's record", "consumers", count)
	return nil
}

// restoreNoteLifetime is how long a restored stream must have had a leader before its consumers count as recorded.
const restoreNoteLifetime = time.Minute

// expireRestoreNote forgets a restore that this server did not have to act on, so that no later old copy passes for it.
func (l *localCopy) expireRestoreNote() {
	m := l.cluster.Meta
	if !m.Restored().Has(l.ID()) {
		return
	}
	switch since := l.ledSince.Load(); {
	case l.LeaderName() == "" || !m.Current():
		l.ledSince.Store(nil)
	case since == nil:
		l.ledSince.Store(new(time.Now()))
	case time.Since(*since) > restoreNoteLifetime:
		m.Restored().Forget(l.ID())
	}
}

// tickRecorder retries the recording, and restarts the service of a stream that turns out to be behind.
func (l *localCopy) tickRecorder() {
	l.expireRestoreNote()
	s := l.leader()
	if s == nil {
		return
	}
	s.recorder.Tick()
	if s.recorder.Behind() {
		l.Wake()
	}
}

// flushRecorders records the latest changes of consumers before the server stops.
func (c *cluster) flushRecorders() {
	var flushes sync.WaitGroup
	for _, l := range c.localCopies("") {
		if s := l.leader(); s != nil && s.recorder.Available() {
			flushes.Go(func() { _ = s.recorder.Flush(c.js.ctx) }) // the stream's next leader tries again
		}
	}
	flushes.Wait()
}

func (s *stream) consumerChanged(name string) {
	if s.recorder != nil {
		s.recorder.Changed(name)
	}
}

// needsRecord reports whether a restart can leave only the record of the stream's consumers. Responses then wait for
// the record. s may be nil.
func (s *stream) needsRecord() bool {
	return s != nil && s.recorder != nil && s.Config().Storage == api.MemoryStorage
}

// awaitRecord follows the creation or update of a consumer, which stands even if it cannot be recorded now.
func (s *stream) awaitRecord(ctx context.Context, config *api.ConsumerConfig) {
	if config.Durable == "" || !s.needsRecord() || !s.recorder.Available() {
		return
	}
	if err := s.recorder.Flush(ctx); err != nil {
		s.Log.Debug("A consumer is not yet recorded by the cluster", "consumer", config.Durable, "error", err)
	}
}

// deleteConsumer deletes a consumer, and does not confirm that while a restart could bring a durable one back.
func (s *stream) deleteConsumer(ctx context.Context, name string) error {
	if !s.needsRecord() {
		return s.consumers.Delete(ctx, name)
	}
	durable := consumer.IsDurable(consumer.Definition(s.engine.Consumer(name)))
	err := s.consumers.Delete(ctx, name)
	recorded := consumer.IsDurable(s.js.cluster.Meta.Consumer(s.engine.ID(), name))
	mayBeInFlight := durable && s.recorder.Available()
	if !recorded && !mayBeInFlight {
		return err
	}
	if flushing := s.recorder.Flush(ctx); flushing != nil {
		return wire.ErrOutcomeUnknown
	}
	return err
}
