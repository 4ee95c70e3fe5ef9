package jwt

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// store supplies account JWTs. All methods are safe for concurrent use.
type store interface {
	// load returns the JWT of an account. The error is auth.ErrUnknownAccount when
	// there is none.
	load(ctx context.Context, key string) (string, error)
	// save stores a decoded JWT. inUse reports whether the account is loaded. The error wraps errOutdated if a
	// later JWT or deletion rules it out.
	save(d *document, by auth.Origin, inUse bool) (auth.Saved, error)
	// list and remove return errors.ErrUnsupported if the store keeps no JWTs.
	list() ([]auth.Kept, error)
	remove(key string, by *deletion) (removed bool, err error)
	checkDelete() error // returns an error if deleting is disabled
	// shared reports whether other servers may have JWTs that this one lacks.
	shared() bool
	// awaitsSystem reports whether the system account may start without a JWT.
	awaitsSystem() bool
	close() error
}

// openStore opens the configured store and adds the preloaded JWTs.
func openStore(ctx context.Context, settings *option.Settings, h host.Host, t *trust) (store, error) {
	r, preload := resolverOption.Get(settings), preloadOption.Get(settings)
	if r == nil || typeOption.Get(r) == memoryResolver {
		return memory(preload), nil
	}
	if typeOption.Get(r) == urlResolver {
		return openWeb(ctx, r, h)
	}
	d, err := openDirectory(r, h, t)
	if err != nil {
		return nil, err
	}
	for key, text := range preload {
		saved, err := t.readDocument(text)
		if err == nil && saved.key != key {
			err = errWrongAccount
		}
		if err == nil {
			err = d.preload(saved)
		}
		if err != nil {
			return nil, fmt.Errorf("resolver_preload of %s: %w", key, err)
		}
	}
	return d, nil
}
