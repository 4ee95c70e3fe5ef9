package sql

import (
	"fmt"
	"strings"
	"sync"

	"github.com/trellismq/trellis/sdk/option"
)

// preflight parses the connection string, as Open does. It connects to nothing.
func preflight(s *option.Settings) error {
	from := source{dsn: strings.TrimSpace(dsnOption.Get(s)), notes: new(sync.Map)}
	if _, err := dialects[databaseOption.Get(s)].connector(from); err != nil {
		return fmt.Errorf("dsn: %w", err)
	}
	return nil
}
