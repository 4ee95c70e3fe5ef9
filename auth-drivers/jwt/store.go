package jwt

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// store is where account JWTs come from. All methods are safe for concurrent use.
type store interface {
	// load returns the JWT of an account. The error is auth.ErrUnknownAccount when
	// there is none.
	load(ctx context.Context, key string) (string, error)
	// save takes over a JWT that can be read; inUse says whether somebody needs it now.
	save(d *document, by auth.Origin, inUse bool) (auth.Saved, error)
	// list and remove are errors.ErrUnsupported where nothing is kept.
	list() ([]auth.Kept, error)
	remove(key string) error
	deletes() error // why nothing is deleted at all, nil when it is
	// shared reports whether other servers may have what this one has not.
	shared() bool
	// awaitsSystem reports whether the system account may begin without a JWT.
	awaitsSystem() bool
	close() error
}

// openStore opens the store that the settings name, with the preloaded JWTs in it.
func openStore(ctx context.Context, settings *option.Settings, h host.Host) (store, error) {
	r, preload := resolverOption.Get(settings), preloadOption.Get(settings)
	if r == nil || typeOption.Get(r) == memoryResolver {
		return memory(preload), nil
	}
	if typeOption.Get(r) == urlResolver {
		return openWeb(ctx, r)
	}
	d, err := openDirectory(r, h)
	if err != nil {
		return nil, err
	}
	for key, text := range preload {
		saved, err := readDocument(text)
		if err == nil && saved.key != key {
			err = errOther
		}
		if err == nil {
			_, err = d.save(saved, auth.Copied, true) // what was pushed since then stays
		}
		if err != nil {
			return nil, fmt.Errorf("resolver_preload of %s: %w", key, err)
		}
	}
	return d, nil
}
