package postgres

import (
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

var table = option.NewTable(rowstore.DSN, rowstore.DSNFile, rowstore.Prefix, rowstore.TakeOver,
	rowstore.Sync, rowstore.TrustDurability, rowstore.Readers, rowstore.Timeout, rowstore.Pending).
	Check(rowstore.CheckDurabilityOptions).Preflight(preflight)
