package streaming

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/migration/stan"
	"github.com/trellismq/trellis/plugins/module/wiring"
)

// importAtStart imports the store of nats-streaming-server that the configuration names, unless there is none or it
// has been imported. Any other outcome stops the start, so a server never runs empty beside old data.
func (s *service) importAtStart(ctx context.Context, c *config.Streaming, to stan.Target, log *slog.Logger) error {
	from, err := stan.ConfiguredSource(c)
	if from == nil {
		return err
	}
	defer from.Close()
	o := stan.ConfiguredOptions(c)
	o.Log = log
	var logged time.Time
	o.Progress = func(p stan.Progress) {
		if p.Messages%1024 == 1 && time.Since(logged) >= wiring.ProgressInterval {
			logged = time.Now()
			status := fmt.Sprintf("Importing %v: %d%%, channel %q", from, 100*p.Done/max(p.Total, 1), p.Channel)
			log.Info(status)
			if !s.Serving() { // a standby imports after the start
				s.ReportProgress(status)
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
