package sqlite

import (
	"time"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

var (
	fileOption = option.Text("file").Required().
			Doc("Database file; created if it is missing. Its directory must exist.").
			Check(func(n *option.Node, file string) {
			if file == "" {
				n.Errorf("%s must name a file", n.Key)
			}
		})
	intervalOption = option.Duration("sync_interval").Default(time.Second).
			Doc("How often the database is synced with sync: interval.").
			Check(func(n *option.Node, interval time.Duration) {
			if interval <= 0 {
				n.Errorf("%s must be positive", n.Key)
			}
		})

	table = option.NewTable(fileOption, rowstore.Sync, intervalOption, rowstore.Readers, rowstore.Timeout,
		rowstore.Pending).Preflight(preflight)
)
