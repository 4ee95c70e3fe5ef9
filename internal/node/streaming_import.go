package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/migrate/stan"
	"github.com/trellismq/trellis/internal/streaming"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/store"
)

// importLogInterval is the time between two log lines about the progress of an import.
const importLogInterval = 5 * time.Second

// LegacySource returns where the configuration would have nats-streaming-server keep its data, or nil.
func LegacySource(c *config.Streaming) (stan.Source, error) {
	switch {
	case c.Store == streaming.StoreFile:
		return stan.Dir(c.Dir), nil
	case c.Store == streaming.StoreSQL && c.SQL.Driver != "sqlite": // which that program does not support
		return stan.Database(c.SQL.Driver, c.SQL.Source)
	}
	return nil, nil
}

// LegacyOptions returns how the configuration says to read an old store. The caller sets Log.
func LegacyOptions(c *config.Streaming) stan.Options {
	return stan.Options{
		Key: c.Key(), SkipCRC: !c.File.CRC, CRCPolynomial: uint32(c.File.CRCPolynomial),
		TruncateBadEOF: c.File.TruncateBadEOF,
	}
}

// LegacyTarget returns the target of an import into the store with the streaming role.
func LegacyTarget(c *config.Streaming, plan *store.Plan, e *engine.Engine) stan.Target {
	return stan.Target{
		Engine: e, ClusterID: c.ClusterID, Clustered: c.Clustered,
		ImportOptions: streaming.ImportOptions{Store: plan.Of(store.Streaming), StoreType: streamingStoreType(plan)},
	}
}

// importAtStart imports the store of nats-streaming-server that the configuration names, unless there is none or it
// has been imported. Any other outcome stops the start, so a server never runs empty beside old data.
func (n *Node) importAtStart(ctx context.Context, c *config.Streaming, to stan.Target, log *slog.Logger) error {
	from, err := LegacySource(c)
	if from == nil {
		return err
	}
	defer from.Close()
	o := LegacyOptions(c)
	o.Log = log
	var logged time.Time
	o.Progress = func(p stan.Progress) {
		if p.Messages%1024 == 1 && time.Since(logged) >= importLogInterval {
			logged = time.Now()
			status := fmt.Sprintf("Importing %v: %d%%, channel %q", from, 100*p.Done/max(p.Total, 1), p.Channel)
			log.Info(status)
			if !n.serving.Load() { // a standby imports after the start
				n.progress.report(status)
			}
		}
	}
	switch summary, err := stan.Import(ctx, from, to, o); {
	case err == nil:
		log.Info(fmt.Sprintf("Imported %v (%v)", from, summary))
	case errors.Is(err, stan.ErrImported):
		log.Info(fmt.Sprintf("The data of nats-streaming-server in %v has been imported, and may be removed", from))
	case !errors.Is(err, stan.ErrNoStore):
		return fmt.Errorf("cannot import %v: %w", from, err)
	}
	return nil
}
