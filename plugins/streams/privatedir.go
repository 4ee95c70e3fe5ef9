package streams

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/statelock"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// Only one server of a machine can use the default store directory, and test harnesses start several with nothing but
// -js. Each further one gets a private directory in the temporary directory. Its name follows from the server's name or
// else its client address, so that the next start finds it. Servers that have neither are told apart by the order of
// their starts.

// privateDir is a store directory that the server has chosen.
type privateDir struct {
	path  string
	isNew bool // this process has created it
}

// errDirTaken means that a private directory is in use by another server, or is not this user's alone.
var errDirTaken = errors.New("the directory is taken")

// serverIdentity returns what tells a server from others on its machine across restarts, or "".
func serverIdentity(o *config.Options) string {
	switch {
	case o.Identity.Name != "":
		return "name " + o.Identity.Name
	case o.Client.Port >= 0:
		return fmt.Sprintf("address %s %d", o.Client.Host, o.Client.Port)
	}
	return ""
}

// privatePath returns one of the directories for the servers with an identity. They count from 1.
func privatePath(identity string, number int) string {
	return fmt.Sprintf("%s-%d", storedir.Private("jetstream", identity), number)
}

func hasStreams(dir string) bool {
	catalogue, err := os.Stat(filepath.Join(dir, storedir.Catalogue))
	return err == nil && catalogue.Size() > 0
}

// prepareUnconfigured opens the stores in the first of these directories that is free: the server's own if that has
// streams, the default one, and a private one.
func (m *storeManager) prepareUnconfigured(ctx context.Context, next *config.Options) (config.Change, error) {
	identity, shared := serverIdentity(next), store.Directory(next)
	if own := privatePath(identity, 1); identity != "" && hasStreams(own) {
		change, err := m.preparePrivate(ctx, next, own)
		if err == nil {
			m.Logger.Warnf("Using the private directory %q, which has this server's streams. "+
				"Set store_dir to keep them outside the temporary directory", own)
		}
		if !errors.Is(err, errDirTaken) {
			return change, err
		}
	}
	change, err := m.reloader.prepare(ctx, next)
	if !errors.Is(err, storage.ErrLocked) {
		return change, err
	}
	for number := 1; ; number++ {
		change, err := m.preparePrivate(ctx, next, privatePath(identity, number))
		if errors.Is(err, errDirTaken) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("another server uses the default store directory %q: %w", shared, err)
		}
		m.Logger.Warnf("Another server uses the default store directory %q; using the private directory %q. "+
			"Set store_dir to keep streams outside the temporary directory", shared, m.private.path)
		return change, nil
	}
}

// preparePrivate opens the stores in a directory, which it creates if need be.
func (m *storeManager) preparePrivate(ctx context.Context, next *config.Options, path string) (config.Change, error) {
	err := os.Mkdir(path, 0o700)
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("cannot create a private store directory: %w", err)
	}
	dir := privateDir{path: path, isNew: err == nil}
	if !dir.isNew && admin.CheckPrivate(path) != nil { // anyone can predict the name
		return nil, errDirTaken
	}
	change, err := m.prepareIn(ctx, next, dir)
	if errors.Is(err, statelock.ErrInUse) {
		return nil, errDirTaken
	}
	return change, err
}

// prepareTemporary opens the stores in a new directory, which the stop removes.
func (m *storeManager) prepareTemporary(ctx context.Context, next *config.Options) (config.Change, error) {
	path, err := os.MkdirTemp("", "trellis-jetstream-")
	if err != nil {
		return nil, fmt.Errorf("cannot create a private store directory: %w", err)
	}
	return m.prepareIn(ctx, next, privateDir{path: path, isNew: true})
}

func (m *storeManager) prepareIn(ctx context.Context, next *config.Options, dir privateDir) (config.Change, error) {
	next.StoreDir = dir.path
	change, err := m.reloader.prepare(ctx, next)
	if err == nil {
		m.private = dir
		return change, nil
	}
	next.StoreDir = ""
	if dir.isNew {
		err = errors.Join(err, dir.remove())
	}
	return nil, err
}

// remove deletes the directory, unless a server that has started meanwhile uses it.
func (d privateDir) remove() error {
	if free, err := statelock.IsFree(d.path); err == nil && !free {
		return nil
	}
	return os.RemoveAll(d.path)
}
