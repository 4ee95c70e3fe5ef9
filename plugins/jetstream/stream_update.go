package jetstream

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/mirror"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// update applies a resolved configuration and stores it as document. The caller holds account.changeMu, or in a cluster
// localCopy.serviceMu.
func (s *stream) update(ctx context.Context, c *api.StreamConfig, document []byte) error {
	compiled, err := compileConfig(c)
	if err != nil {
		return err
	}
	s.migration.mu.Lock()
	defer s.migration.mu.Unlock()
	settings, err := s.updatedSettings(c)
	if err != nil {
		return err
	}
	old, store := s.Config(), s.engine.Settings().Store
	sameStore := c.Metadata[metakey.Store] == old.Metadata[metakey.Store] && c.Storage == old.Storage
	if sameStore || s.local.controllerMoves() {
		settings.Store = "" // it stays, also after a migration; a changed default applies only to new streams
	} else if err := s.js.checkDurability(ctx, c, store, settings.Store); err != nil {
		return err
	} else if err := s.js.checkRoomForMove(s.engine, c); err != nil {
		return api.ErrStreamUpdate.With(err)
	}
	err = s.commitUpdate(ctx, old, c, &nextConfig{compiled, document}, settings)
	if missing, ok := errors.AsType[*streamhost.NoStoreError](err); ok {
		return api.ErrStreamUpdate.With(missing)
	}
	if err != nil {
		return err
	}
	return s.followUpdate(old, c)
}

// followUpdate brings what runs for the stream in line with c, which has replaced old.
func (s *stream) followUpdate(old, c *api.StreamConfig) error {
	s.account.reindex(s, old)
	s.recallHeaders(old, c)
	s.js.releaseExternalConsumers(s.Account, old, c)
	if err := s.start(); err != nil {
		return err
	}
	if c.AllowSchedules && !old.AllowSchedules && !s.migration.closed.Load() { // it may have copied some
		s.scheduler.Recover(time.Unix(0, s.engine.State().LastTime))
	}
	return nil
}

// commitUpdate stores the configuration c in place of old. The sources and then the consumers prepare for it first. A
// failure undoes that in the opposite order.
func (s *stream) commitUpdate(
	ctx context.Context, old, c *api.StreamConfig, next *nextConfig, settings engine.Settings,
) error {
	sources, err := s.upstreams.BeginReplacement(ctx, c)
	if err != nil {
		return err
	}
	if c.Retention == old.Retention || s.migration.closed.Load() { // the consumers stay as they are
		if err := s.commitConfig(ctx, next, settings); err != nil {
			return sources.Abort(err)
		}
		return nil
	}
	retention, err := s.consumers.BeginRetentionChange(ctx, c, s.downstreamRequests())
	if err != nil {
		return sources.Abort(err)
	}
	if err := s.commitConfig(ctx, next, settings); err != nil {
		retention.Abort(ctx)
		return sources.Abort(err)
	}
	retention.Finish(ctx)
	return nil
}

// downstreamRequests returns the consumers that the mirrors and sources in the stream's account ask it for.
func (s *stream) downstreamRequests() (requests []*api.ConsumerConfig) {
	for _, c := range s.account.streamConfigs() {
		for _, u := range c.Origins() {
			if u.Name != s.Name || u.External != nil && u.External.APIPrefix != "" || u.Consumer != nil {
				continue
			}
			downstream := s.js.env.ForStream(s.Account, c.Name)
			request, err := mirror.RequestedConsumer(downstream, u, u == c.Mirror, c.Sources)
			if err == nil { // otherwise the downstream cannot make it either
				requests = append(requests, request)
			}
		}
	}
	return requests
}

// nextConfig is the configuration of an update, with the document that the engine stores for it.
type nextConfig struct {
	compiled *compiledConfig
	document []byte
}

// commitConfig gives the engine new settings. The configuration changes at the same moment, in [stream.Updated], since
// the engine calls the frontend while it applies them. After a failure the stream has its old configuration.
func (s *stream) commitConfig(ctx context.Context, next *nextConfig, settings engine.Settings) error {
	old := s.config.Load()
	s.next.Store(next)
	err := s.engine.Update(ctx, settings, next.document)
	s.next.Store(nil)
	if err != nil {
		s.config.Store(old)
		return err
	}
	s.config.Store(next.compiled)
	return nil
}

// Updated publishes the configuration of an update. It runs with the engine's stream locked.
func (s *stream) Updated(document []byte) {
	if next := s.next.Load(); next != nil && bytes.Equal(next.document, document) {
		s.config.Store(next.compiled)
	}
}
