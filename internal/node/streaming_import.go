package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/streaming"
	"github.com/trellismq/trellis/plugins/engine"
)

// importAtStart refuses a directory that holds a store of nats-streaming-server.
func importAtStart(_ context.Context, _ *engine.Engine, c *config.Streaming, _ streaming.Options) error {
	if _, err := os.Stat(filepath.Join(c.Dir, "server.dat")); err == nil && c.Store == streaming.StoreFile {
		return fmt.Errorf("%s holds a store of nats-streaming-server, which this version cannot import", c.Dir)
	}
	return nil
}
