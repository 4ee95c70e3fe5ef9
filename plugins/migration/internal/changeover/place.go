package changeover

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream"
)

// Place has this server's imported streams assigned to their servers, waits until the others have done the same, and
// lets clients in. It returns when it has also balanced the leaders.
func (m *Member) Place(ctx context.Context, js *jetstream.JetStream) error {
	own := &m.plan.record.Cluster
	if !own.Placing {
		return nil
	}
	token := tokenOf(partial, []byte(own.Agreement))
	pending := slices.Clone(own.Streams)
	for {
		statuses := m.exchange.poll(ctx)
		over := m.anyAgrees(statuses, finished) || anyDecided(statuses, token)
		pending = slices.DeleteFunc(pending, func(s recordedStream) bool {
			done, err := js.PlaceImported(ctx, s.imported(), over)
			if err != nil {
				m.warn(fmt.Sprintf("Stream %q stays on this server with one replica for now: %v", s.Key, err))
			}
			return done
		})
		lagging := m.lagging(statuses, placed)
		if len(pending) == 0 {
			m.enter(placed)
			if over || len(lagging) == 0 {
				break
			}
		}
		m.wait("%s to bring their streams into the cluster. If a server is lost, restart another with %s",
			strings.Join(lagging, ", "), m.plan.adding(token))
		if !wait.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
	var streams []jetstream.ImportedStream
	for _, s := range own.Streams {
		streams = append(streams, s.imported())
	}
	*own = clusterRecord{Agreement: own.Agreement, Imports: own.Imports}
	if err := m.plan.record.write(m.plan.Dir); err != nil {
		return err
	}
	m.enter(finished)
	m.log.Info("The import of nats-server's cluster is complete")
	js.BalanceImported(ctx, streams)
	return nil
}

func (s *recordedStream) imported() jetstream.ImportedStream {
	return jetstream.ImportedStream{ID: s.ID, Servers: s.Servers}
}
