package roster

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// Names is a set of consumer names.
type Names map[string]bool

// restoreWorkers is how many consumers are restored at a time, so that they share commits.
const restoreWorkers = 256

func versionOf(ctx context.Context, stream *engine.Stream) (uint64, error) {
	offset, err := stream.SourceOffset(ctx, wire.RosterOffset)
	return offset.Seq, err
}

func setVersion(ctx context.Context, stream *engine.Stream, version uint64) error {
	return stream.SetSourceOffsets(ctx, []engine.SourceOffset{{Name: wire.RosterOffset, Seq: version}})
}

// definitionOf returns what the meta group should have of a consumer, or nil.
func definitionOf(e *engine.Consumer) []byte {
	if definition := consumer.Definition(e); len(definition) <= meta.MaxDefinition {
		return definition
	}
	return nil
}

// Behind reports whether a stream is known to need [Restore]. One that accepts no writes now cannot tell; its
// [Recorder] finds out later.
func Behind(ctx context.Context, m *meta.Cluster, stream *engine.Stream) bool {
	recorded := m.ConsumerVersion(stream.ID()).Number
	if recorded == 0 {
		return false
	}
	version, err := versionOf(ctx, stream)
	return err == nil && version < recorded
}

// Protected returns the consumers of a stream that differ from their records, and that [Restore] must keep: all after
// an operator's restore, and otherwise those whose correction could remove messages.
func Protected(m *meta.Cluster, stream *engine.Stream) Names {
	restored := m.Restored().Has(stream.ID())
	needsInterest := stream.Settings().Retention == engine.Interest && stream.State().Messages > 0
	protected := make(Names)
	for _, e := range stream.Consumers() {
		stored, recorded := definitionOf(e), m.Consumer(stream.ID(), e.Name())
		if stored == nil || bytes.Equal(stored, recorded) {
			continue
		}
		if restored || needsInterest && !consumer.SameInterest(stored, recorded) {
			protected[e.Name()] = true
		}
	}
	if stream.Settings().Retention == engine.WorkQueue && !m.Restored().IsRewound(stream.ID()) {
		releaseCompetitors(m, stream, protected)
	}
	return protected
}

// releaseCompetitors takes those consumers out of protected that would share the jobs of a work queue with one that
// [Restore] takes from the record. The record proves that they were deleted or given other filters, and applying that
// removes no job.
func releaseCompetitors(m *meta.Cluster, stream *engine.Stream, protected Names) {
	definitions, _ := m.Consumers(stream.ID())
	var applied []*api.ConsumerConfig
	for name, definition := range definitions {
		if !protected[name] {
			applied = append(applied, configOf(definition))
		}
	}
	for released := true; released; { // the recorded filters of a released consumer may compete with further ones
		released = false
		for name := range protected {
			old := configOf(definitionOf(stream.Consumer(name)))
			if old.Direct || old.Sourcing || old.CheckUnique(slices.Values(applied)) == nil {
				continue
			}
			delete(protected, name)
			if definition := definitions[name]; definition != nil {
				applied = append(applied, configOf(definition))
				released = true
			}
		}
	}
}

func configOf(definition []byte) *api.ConsumerConfig {
	config, _ := consumer.DecodeDefinition(definition)
	return config
}

// Discarded returns the recorded consumers that [Restore] must not create, because an operator has taken the stream
// back to a backup that lacks them.
func Discarded(m *meta.Cluster, stream *engine.Stream) Names {
	if !m.Restored().IsRewound(stream.ID()) {
		return nil
	}
	discarded := make(Names)
	definitions, _ := m.Consumers(stream.ID())
	for name := range definitions {
		if stream.Consumer(name) == nil {
			discarded[name] = true
		}
	}
	return discarded
}

// Restore gives a stream that is behind, and not served, its recorded consumers, and returns their number. It leaves
// those in keep as they are. After a failure the stream is still behind.
func Restore(ctx context.Context, m *meta.Cluster, stream *engine.Stream, keep Names) (int, error) {
	definitions, recorded := m.Consumers(stream.ID())
	version, err := versionOf(ctx, stream)
	if err != nil {
		return 0, err
	}
	for name := range keep {
		delete(definitions, name)
	}
	if err := defineAll(ctx, stream, definitions); err != nil {
		return 0, err
	}
	// Without a version, the stream may have been served by a release that records nothing.
	absentMeansDeleted := version > 0 && !recorded.Partial
	for _, e := range stream.Consumers() {
		absent := definitions[e.Name()] == nil && definitionOf(e) != nil && !keep[e.Name()]
		if !absent || !absentMeansDeleted {
			continue
		}
		if err := e.Delete(ctx); err != nil {
			return 0, err
		}
	}
	return len(definitions), setVersion(ctx, stream, recorded.Number)
}

func defineAll(ctx context.Context, stream *engine.Stream, definitions map[string][]byte) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var running sync.WaitGroup
	slots := make(chan struct{}, restoreWorkers)
	for name, definition := range definitions {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		running.Go(func() {
			defer func() { <-slots }()
			if err := consumer.Define(ctx, stream, name, definition); err != nil {
				cancel(fmt.Errorf("consumer %q: %w", name, err))
			}
		})
	}
	running.Wait()
	return context.Cause(ctx)
}
