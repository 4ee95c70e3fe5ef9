package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/document"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/mirror"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/migration/natsstore"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Stream is a stream of nats-server with its decoded configurations.
type Stream struct {
	Config    *api.StreamConfig
	from      *natsstore.Stream
	consumers map[string]*consumer.Imported
}

// Decode decodes the configurations of a stream and its consumers. Unless clustered is set, they get one replica.
func Decode(from *natsstore.Stream, clustered bool) (*Stream, error) {
	var file struct {
		Created time.Time
		api.StreamConfig
	}
	if err := document.Decode(from.Config, &file); err != nil {
		return nil, err
	}
	config := &file.StreamConfig
	if err := document.CheckLevel(config.Metadata); err != nil {
		return nil, err
	}
	if !clustered {
		config.Replicas = 1
	}
	if config.Mirror != nil { // old versions stored this, and later ones drop it
		config.Subjects = nil
	}
	if err := config.Complete(&api.StreamRules{Stream: func(string) *api.StreamConfig { return nil }}); err != nil {
		return nil, err
	}
	s := &Stream{Config: config, from: from, consumers: make(map[string]*consumer.Imported)}
	for _, c := range from.Consumers {
		decoded, err := consumer.DecodeImported(c, config)
		if err != nil {
			return nil, fmt.Errorf("consumer %q: %w", c.Name, err)
		}
		if decoded != nil {
			s.consumers[c.Name] = decoded
		}
	}
	return s, nil
}

// Target says where a stream is stored.
type Target struct {
	// Engine must be open with NoExpiry.
	Engine   *engine.Engine
	ID       [15]byte
	Name     engine.Name
	Settings engine.Settings
	Domain   string // the server's JetStream domain, or empty
	// Partial is what an interrupted call with the same source has left, or nil.
	Partial *engine.Stream
	// Progress is called with the bytes of the messages that were copied, and again when they are verified.
	Progress func(bytes int64)
}

// Store copies the stream, verifies it and completes it.
func (s *Stream) Store(ctx context.Context, t Target) (*engine.Stream, error) {
	w := newWriter(s, t.Progress)
	if t.Partial != nil {
		w.to = t.Partial
		w.to.Adopt(w)
		err := s.fill(ctx, w, t)
		if !errors.Is(err, errDiffers) {
			return w.to, err
		}
		// It was interrupted within the last steps, which remove messages.
		if err := w.to.Delete(ctx); err != nil {
			return nil, err
		}
	}
	var err error
	if w.to, err = t.Engine.CreateWithID(ctx, t.ID, t.Name, s.loadingSettings(t.Settings), nil, w); err != nil {
		return nil, err
	}
	return w.to, s.fill(ctx, w, t)
}

// loadingSettings returns the settings with which the stream is created.
func (s *Stream) loadingSettings(set engine.Settings) engine.Settings {
	set = intake.Load.Settings(set)
	state := s.from.State
	set.Created, set.FirstSequence = s.from.Created, state.First
	if state.Messages == 0 && state.Last > 0 && state.LastTime != 0 {
		set.FirstSequence = state.Last // for the placeholder that carries the time
	}
	return set
}

func (s *Stream) fill(ctx context.Context, w *writer, t Target) error {
	if err := w.copyMessages(ctx); err != nil {
		return err
	}
	if err := w.restoreEnd(ctx); err != nil {
		return err
	}
	if err := verify(ctx, s.from, w.to, t.Progress); err != nil {
		return err
	}
	if err := s.storeConsumers(ctx, w.to); err != nil {
		return err
	}
	if err := s.storeSourceOffsets(ctx, w.to, t.Domain); err != nil {
		return err
	}
	return w.to.Update(ctx, t.Settings, wire.MustMarshal(s.Config))
}

func (s *Stream) storeConsumers(ctx context.Context, to *engine.Stream) error {
	for _, earlier := range to.Consumers() {
		if err := earlier.Delete(ctx); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.consumers)) {
		if err := s.consumers[name].Store(ctx, to); err != nil {
			return fmt.Errorf("consumer %q: %w", name, err)
		}
	}
	return nil
}

func (s *Stream) storeSourceOffsets(ctx context.Context, to *engine.Stream, domain string) error {
	offsets, err := mirror.ImportedConsumers(s.Config, s.from.Account, domain)
	if err != nil {
		return err
	}
	for name, o := range s.from.Sources {
		offsets = append(offsets, engine.SourceOffset{Name: name, Identity: o.Identity, Seq: o.Seq})
	}
	if len(offsets) == 0 {
		return nil
	}
	return to.SetSourceOffsets(ctx, offsets)
}
