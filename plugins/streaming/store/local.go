package store

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Local holds the streams of a server that is not clustered. It is safe for concurrent use.
type Local struct {
	config   Config
	engine   *engine.Engine
	registry *registry.Registry

	mu       sync.Mutex
	channels map[string]*engine.Stream
}

// OpenLocal adopts the NATS Streaming streams of an engine, and creates the registry if there is none. It applies no
// limits.
func OpenLocal(ctx context.Context, e *engine.Engine, config Config) (*Local, error) {
	r, err := OpenRegistry(ctx, e, RegistryName, config)
	if err != nil {
		return nil, err
	}
	l := &Local{config: config, engine: e, registry: r, channels: make(map[string]*engine.Stream)}
	for _, s := range e.Streams() {
		if name := s.Name(); name.Kind == Kind && name.Account == channelAccount {
			s.Adopt(config.Frontend())
			l.channels[string(s.Config())] = s
		}
	}
	if err := l.checkSubscribedChannels(ctx); err != nil {
		return nil, err
	}
	return l, nil
}

// checkSubscribedChannels fails if a channel with subscriptions is in an encrypted store that the engine lacks. The
// server would take the channel for deleted. Such a channel can only be found by its name.
func (l *Local) checkSubscribedChannels(ctx context.Context) error {
	stored, err := l.registry.Load(ctx, "group.*")
	if err != nil {
		return err
	}
	for _, g := range stored.Groups {
		if l.channels[g.Channel] != nil {
			continue
		}
		if err := checkNotOffline(l.engine, ChannelName(g.Channel)); err != nil {
			return err
		}
	}
	return nil
}

// checkNotOffline fails if a stream is in an encrypted store that the engine lacks.
func checkNotOffline(e *engine.Engine, name engine.Name) error {
	if store, offline := e.OfflineEncrypted(name); offline {
		return missingStoreError(store)
	}
	return nil
}

func missingStoreError(store string) error {
	return fmt.Errorf("stan: the NATS Streaming data is in the store %q, which is not configured", store)
}

// OpenRegistry adopts or creates a registry that is not replicated. It fails if NATS Streaming has data in a store
// that the engine lacks, since the server would start empty beside it.
func OpenRegistry(ctx context.Context, e *engine.Engine, name engine.Name, config Config) (*registry.Registry, error) {
	for _, s := range e.Offline() {
		if s.Name.Kind == Kind {
			return nil, missingStoreError(s.Store)
		}
	}
	if err := checkNotOffline(e, name); err != nil {
		return nil, err
	}
	if r := FindRegistry(e, name); r != nil {
		r.Stream().Adopt(config.Frontend())
		return config.NewRegistry(r.Stream()), nil
	}
	s, err := e.Create(ctx, name, registry.Settings(config.Store), nil, config.Frontend())
	if err != nil {
		return nil, fmt.Errorf("stan: creating the registry: %w", err)
	}
	return config.NewRegistry(s), nil
}

// FindRegistry returns a registry that is not replicated for reading, or nil.
func FindRegistry(e *engine.Engine, name engine.Name) *registry.Registry {
	for _, s := range e.Streams() {
		if s.Name() == name {
			return registry.New(s, clock.System())
		}
	}
	return nil
}

// ApplyLimits gives all channels the configured limits, and moves the streams that are in another store.
func (l *Local) ApplyLimits(ctx context.Context) error {
	if s := l.registry.Stream(); s.Settings().Store != l.config.Store {
		if err := s.Update(ctx, registry.Settings(l.config.Store), s.Config()); err != nil {
			return fmt.Errorf("stan: moving the registry: %w", err)
		}
	}
	for name, s := range l.Streams() {
		if err := l.config.ApplyLimits(ctx, name, s); err != nil {
			return fmt.Errorf("stan: applying the limits of channel %q: %w", name, err)
		}
	}
	return nil
}

// Registry returns the registry.
func (l *Local) Registry() *registry.Registry { return l.registry }

// Channels is Streams.
func (l *Local) Channels(context.Context) (map[string]*engine.Stream, error) { return l.Streams(), nil }

// Streams returns the streams of the channels by name.
func (l *Local) Streams() map[string]*engine.Stream {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.channels)
}

// Create makes the stream of a new channel, and returns when it is durable.
func (l *Local) Create(ctx context.Context, channel string) (*engine.Stream, error) {
	if err := checkNotOffline(l.engine, ChannelName(channel)); err != nil {
		return nil, err
	}
	s, err := l.engine.Create(ctx, ChannelName(channel), l.config.Settings(channel), []byte(channel), l.config.Frontend())
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.channels[channel] = s
	return s, nil
}

// Delete removes the stream of a channel, and returns when that is durable.
func (l *Local) Delete(ctx context.Context, channel string) error {
	l.mu.Lock()
	s := l.channels[channel]
	l.mu.Unlock()
	if s == nil {
		return nil
	}
	if err := s.Delete(ctx); err != nil && !errors.Is(err, engine.ErrDeleted) {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.channels, channel)
	return nil
}
