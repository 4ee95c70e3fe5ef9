package jetstream

import (
	"context"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/importer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/migration/natsstore"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Importer stores streams from the files of nats-server in an engine that no JetStream uses yet. The server calls it
// while it starts.
type Importer struct {
	// Engine must be open with NoExpiry.
	Engine *engine.Engine
	// Store and MemoryStore name the stores for file and memory streams whose metadata names none.
	Store, MemoryStore string
	// Domain is the server's JetStream domain, or empty.
	Domain string
	// Clustered keeps the configured numbers of replicas. The cluster creates them when it adopts the streams.
	Clustered bool
}

func (im *Importer) defaultStore(storage api.Storage) string {
	if storage == api.MemoryStorage {
		return im.MemoryStore
	}
	return im.Store
}

// StoredStream describes a stream that the engine held when it was opened.
type StoredStream struct {
	ID            [15]byte
	Account, Name string
	Subjects      []string
	Bytes         uint64
	// Complete is false if its import or restore was interrupted.
	Complete bool
	// stream is nil for a replica, and for a stream whose store is not configured.
	stream *engine.Stream
}

// Stored lists the streams that the engine held when it was opened.
func (im *Importer) Stored() (all []*StoredStream) {
	add := func(name engine.Name, s *StoredStream) {
		if s.Account, s.Name = name.Account, name.Stream; name.Kind == frontendKind {
			all = append(all, s)
		}
	}
	for _, e := range im.Engine.Recovered() {
		s := &StoredStream{ID: e.ID(), Bytes: e.State().Bytes, Complete: !incomplete(e), stream: e}
		if config, err := decodeStreamConfig(e.Config()); err == nil {
			s.Subjects = config.Subjects
		}
		add(e.Name(), s)
	}
	for _, r := range im.Engine.Replicas() {
		add(r.Name, &StoredStream{ID: r.ID, Complete: true})
	}
	for _, o := range im.Engine.Offline() {
		add(o.Name, &StoredStream{Complete: true})
	}
	return all
}

// Delete deletes a stream that Stored has listed.
func (im *Importer) Delete(ctx context.Context, s *StoredStream) error {
	if s.stream == nil {
		return api.ErrStreamOffline
	}
	s.stream.Adopt(intake.Offline{})
	return s.stream.Delete(ctx)
}

// Check returns the configuration that a stream would get, or why it or one of its consumers cannot be imported.
func (im *Importer) Check(from *natsstore.Stream) (*api.StreamConfig, error) {
	s, err := importer.Decode(from, im.Clustered)
	if err != nil {
		return nil, err
	}
	_, err = compileConfig(s.Config)
	return s.Config, err
}

// Import copies a stream with its consumers, verifies the copy, and returns its state once its limits apply. partial is
// what an interrupted call with the same id and source has left, or nil. progress is called with the bytes of the
// messages that were copied, and again when they are verified.
func (im *Importer) Import(
	ctx context.Context, id [15]byte, from *natsstore.Stream, partial *StoredStream, progress func(bytes int64),
) (engine.State, error) {
	s, err := importer.Decode(from, im.Clustered)
	if err != nil {
		return engine.State{}, err
	}
	target := importer.Target{
		Engine: im.Engine, ID: id, Name: engine.Name{Kind: frontendKind, Account: from.Account, Stream: from.Name},
		Settings: streamSettings(s.Config, im.defaultStore),
		Domain:   im.Domain, Progress: progress,
	}
	if partial != nil {
		target.Partial = partial.stream
	}
	stored, err := s.Store(ctx, target)
	if err != nil {
		return engine.State{}, err
	}
	// A store may be configured to commit without a sync. Closing a session syncs it.
	session, err := im.Engine.OpenSession(ctx, target.Settings.Store)
	if err != nil {
		return engine.State{}, err
	}
	_, err = session.Close(ctx)
	return stored.State(), err
}
