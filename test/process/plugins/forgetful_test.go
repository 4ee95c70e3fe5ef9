//go:build integration

package plugins

import (
	"context"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
)

// forgetful is another version of the file driver, which does not see the last record of what the first has left.
type forgetful struct{ file.Driver }

// Open implements storage.Driver.
func (f forgetful) Open(ctx context.Context, settings *option.Settings, h host.Host) (storage.Store, storage.Opening, error) {
	s, opening, err := f.Driver.Open(ctx, settings, h)
	opening.Previous.Records--
	return s, opening, err
}
