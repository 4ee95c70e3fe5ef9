package mysql

import (
	"fmt"

	"github.com/trellismq/trellis/internal/base/mysqldsn"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// preflight reads and parses the connection string, as Open does. It connects to nothing.
func preflight(s *option.Settings) error {
	dsn, err := rowstore.ConnectionString(s)
	if err != nil {
		return err
	}
	if _, err := mysqldsn.Parse(dsn); err != nil {
		return fmt.Errorf("dsn: %w", err)
	}
	return nil
}
