package ratelimit

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/option"
)

// bucketMemory is the memory of a bucket with a short key and its entry in the table, in bytes.
const bucketMemory = 128

// Reserve takes the memory of max_keys buckets from a tenant's configured budget. A tenant that shares the server's
// memory pays for each bucket while it exists.
func (Driver) Reserve(ctx context.Context, config *option.Value, lease *budget.Lease) error {
	if budget.From[budget.Payer](ctx).SharesServer() {
		return nil
	}
	var report option.Report
	settings := table.Read(option.NewNode("config", config.Pos, config, &report))
	if len(report.Errors) > 0 || perOption.Get(settings) == perAccount {
		return nil
	}
	perKey := int64(bucketMemory)
	if perOption.Get(settings) == perSubject {
		perKey += maxKeySize
	}
	err := lease.Take(maxKeysOption.Get(settings) * perKey)
	if err != nil {
		return fmt.Errorf("max_keys: %w", err)
	}
	return nil
}
