package sql

import (
	"fmt"
	"strings"

	"github.com/trellismq/trellis/sdk/option"
)

// preflight parses the connection string, as Open does. It connects to nothing.
func preflight(s *option.Settings) error {
	if _, err := dialects[databaseOption.Get(s)].connector(strings.TrimSpace(dsnOption.Get(s))); err != nil {
		return fmt.Errorf("dsn: %w", err)
	}
	return nil
}
