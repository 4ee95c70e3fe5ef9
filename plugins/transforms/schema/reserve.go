package schema

import (
	"context"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/option"
)

// Reserve takes the memory of a tenant's schema from its budget, while it compiles the schema on trial.
func (Driver) Reserve(_ context.Context, config *option.Value, lease *budget.Lease) error {
	settings := option.NewTable(options...).Read(option.NewNode("config", config.Pos, config, new(option.Report)))
	if settings.Has(fileKey) || !settings.Has(schemaKey) {
		return nil
	}
	s := newSource(settings)
	s.lease = lease
	_, err := compile(s)
	return err
}
