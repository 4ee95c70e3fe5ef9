package store

import (
	"context"

	"github.com/trellismq/trellis/core/tenure"
	"github.com/trellismq/trellis/internal/base/panics"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// These calls make a driver talk to whatever its settings name, which may speak another protocol. Neither changes a
// store that is in use, so a panic in a compiled-in driver fails only that call.

func openDriver(
	ctx context.Context, d storage.Driver, settings *option.Settings, h host.Host,
) (_ storage.Store, _ storage.Opening, err error) {
	defer catchPanic(&err)
	return d.Open(ctx, settings, h)
}

func reloadCredentials(
	ctx context.Context, r credentialReloader, settings *option.Settings,
) (commit func(), err error) {
	defer catchPanic(&err)
	return r.ReloadCredentials(ctx, settings)
}

// catchPanic must be deferred directly.
func catchPanic(err *error) {
	cause := recover()
	if cause != nil {
		panics.Count()
		*err = tenure.Caught(cause)
	}
}
