package jetstream

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/internal/streams/streamhost"
	"github.com/trellismq/trellis/plugins/jetstream/api"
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
	}
	err = s.engine.Update(ctx, settings, document)
	if missing, ok := errors.AsType[*streamhost.NoStoreError](err); ok {
		return api.ErrStreamUpdate.With(missing)
	}
	if err != nil {
		return err
	}
	s.account.replaceConfig(s, compiled)
	s.recallHeaders(old, c)
	return s.start()
}
