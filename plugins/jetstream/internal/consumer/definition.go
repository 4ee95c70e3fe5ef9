package consumer

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Definition returns what [Define] needs to create a consumer again. It returns nil if e is nil, and for ordered
// consumers and the hidden ones of mirrors and sources, whose clients replace them.
func Definition(e *engine.Consumer) []byte {
	if e == nil {
		return nil
	}
	if settings := e.Settings(); settings.Volatile || settings.Ordered {
		return nil
	}
	return e.Config()
}

// DecodeDefinition returns the configuration and creation time in a definition. The configuration is empty if a later
// version has written it.
func DecodeDefinition(definition []byte) (*api.ConsumerConfig, time.Time) {
	stored, err := decodeStoredConfig(definition)
	if err != nil {
		stored = new(storedConfig)
	}
	return &stored.Config, stored.Created
}

// IsDurable reports whether a definition, which may be nil, is that of a durable consumer.
func IsDurable(definition []byte) bool {
	stored, err := decodeStoredConfig(definition)
	return err == nil && stored.Config.Durable != ""
}

// SameInterest reports whether two definitions, which may be nil, are of one consumer with the same filters.
func SameInterest(first, second []byte) bool {
	a, firstErr := decodeStoredConfig(first)
	b, secondErr := decodeStoredConfig(second)
	if firstErr != nil || secondErr != nil || !a.Created.Equal(b.Created) {
		return false
	}
	return a.Config.FilterSubject == b.Config.FilterSubject &&
		slices.Equal(a.Config.FilterSubjects, b.Config.FilterSubjects)
}

// Define creates or updates a consumer of a stream that is not served. Limits do not apply, since the consumer has
// passed them before.
func Define(ctx context.Context, stream *engine.Stream, name string, definition []byte) error {
	existing := stream.Consumer(name)
	if bytes.Equal(Definition(existing), definition) {
		return nil
	}
	stored, err := decodeStoredConfig(definition)
	if err != nil { // a later version has written it, so it will be offline, and retain all messages
		stored = new(storedConfig)
	}
	settings := storedSettings(&stored.Config)
	settings.Selective = stored.Author != nil
	if existing != nil {
		old, err := decodeStoredConfig(existing.Config())
		if err != nil || old.Created.Equal(stored.Created) {
			return existing.Update(ctx, settings, definition)
		}
		if err := existing.Delete(ctx); err != nil { // an earlier consumer of that name
			return err
		}
	}
	switch settings.Start {
	case engine.StartAtSequence: // the stream may have begun its sequences again
		settings.StartSeq = min(settings.StartSeq, stream.State().Last+1)
	case engine.StartWithNew:
		settings.Start = engine.StartAtTime
		settings.StartTime = stored.Created
	}
	_, err = stream.AddConsumer(ctx, name, settings, definition)
	return err
}
