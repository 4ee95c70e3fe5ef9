package probe

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/readonly"
	"github.com/trellismq/trellis/storage-drivers/memory"
)

// BatchBytes is what the driver states in its Opening.
const BatchBytes = 4321

// Driver opens stores that are crowded when the backlog exceeds the limit. None exists before it is opened.
type Driver struct{ memory.Driver }

var (
	userOption = option.Text("user").AlwaysReloads().Doc("A credential.")
	table      = option.NewTable(userOption)
)

// Describe implements storage.Driver.
func (Driver) Describe() storage.Description {
	return storage.Description{Name: "probe", Options: table}
}

// Open implements storage.Driver.
func (d Driver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	if storage.ExistingRequired(ctx) {
		return nil, storage.Opening{}, storage.ErrNoStore
	}
	if readonly.ProbeRequested(ctx) {
		return nil, storage.Opening{}, storage.ErrLocked // any error that tells it from a plain request
	}
	if readonly.Requested(ctx) {
		return nil, storage.Opening{}, readonly.ErrRequested
	}
	defaults := d.Driver.Describe().Options.Read(option.NewNode("", option.Position{}, nil, new(option.Report)))
	inner, opening, err := d.Driver.Open(ctx, defaults, h)
	s := &store{Store: inner, space: storage.SpaceFrom(ctx)}
	s.user.Store(userOption.Get(settings))
	opening.BatchBytes = BatchBytes
	opening.Gauge = func() bool { return s.space.Backlog() > s.space.Limit() }
	return s, opening, err
}

type store struct {
	storage.Store
	space storage.Space
	user  atomic.Value
}

// Read fails with storage.ErrRemote and a report.
func (s *store) Read(ctx context.Context, _ *storage.Query, _ *storage.Frame) error {
	cache := "used"
	if pass := storage.UncachedPass(ctx); pass != nil {
		cache = "bypassed"
		pass.Do(func() { cache = "dropped" })
	}
	return fmt.Errorf("%w: user=%s limit=%d waste=%d cache=%s",
		storage.ErrRemote, s.user.Load(), s.space.Limit(), s.space.MaxWaste, cache)
}

// ReloadCredentials accepts any user.
func (s *store) ReloadCredentials(_ context.Context, settings *option.Settings) (commit func(), err error) {
	return func() { s.user.Store(userOption.Get(settings)) }, nil
}
