package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// storesOwner opens the configured stores. If no directory is configured and another server holds the default one, it
// uses a private directory: test harnesses start several servers with nothing but -js.
type storesOwner struct{ *server }

// Prepare implements config.Owner. It sets next.StoreDir when it falls back to a private directory.
func (s storesOwner) Prepare(ctx context.Context, old, next *config.Options) (config.Change, error) {
	change, err := s.stores.Prepare(ctx, old, next)
	if !errors.Is(err, storage.ErrLocked) || next.Storage != nil || hasStoreDir(next) {
		return change, err
	}
	shared := store.Directory(next)
	dir, dirErr := os.MkdirTemp("", "trellis-jetstream-")
	if dirErr != nil {
		return nil, fmt.Errorf("%w, and no private directory can be made: %w", err, dirErr)
	}
	next.StoreDir = dir
	if change, err = s.stores.Prepare(ctx, old, next); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	s.privateDir = dir
	s.log.Warnf("Another server uses the default store directory %q; using the private directory %q, "+
		"which the next start will not find. Set store_dir to keep streams", shared, dir)
	return change, nil
}

func hasStoreDir(o *config.Options) bool {
	return o.StoreDir != "" || o.JetStream != nil && o.JetStream.StoreDir != ""
}

// keepPrivateDir carries the private directory over to options that were read again.
func (s *server) keepPrivateDir(next *config.Options) {
	if next != nil && !hasStoreDir(next) {
		next.StoreDir = s.privateDir
	}
}

// privateDirCleanup is called while the stores are open, and its result after they have closed. That removes the
// private directory unless it holds a stream.
func (s *server) privateDirCleanup() func() {
	if s.privateDir == "" {
		return func() {}
	}
	statuses := s.stores.Statuses()
	empty := len(statuses) > 0 && !slices.ContainsFunc(statuses, func(st store.Status) bool { return st.Logs > 0 })
	return func() {
		if !empty {
			s.log.Noticef("Streams remain in the private directory %q", s.privateDir)
		} else if err := os.RemoveAll(s.privateDir); err != nil {
			s.log.Warnf("Cannot remove the private store directory: %v", err)
		}
	}
}
