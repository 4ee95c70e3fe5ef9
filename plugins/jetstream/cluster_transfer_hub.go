package jetstream

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/hold"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// maxHubWait bounds the wait for the hubs to confirm a hold.
const maxHubWait = 2 * time.Second

// holdHubs has the hubs hold the stream's publishes and pull requests until release is called. On return, the leader
// has received its copies of the earlier ones, and the successor has passed over its own. Acknowledgements need no
// hold, because the relay forwards them. spokes are those of a move.
func (l *localCopy) holdHubs(ctx context.Context, s *stream, successor string, spokes []string) (release func()) {
	account := s.core().ActiveAccount(s.Account)
	if account == nil || !account.HasHub() && len(spokes) == 0 {
		return func() {}
	}
	request := &hold.Request{
		ID: nuid.Next(), Account: s.Account,
		Subjects: append(slices.Clone(s.Config().Subjects), wire.PullPrefix+s.Name+".*"),
	}
	ctx, cancel := context.WithTimeout(ctx, maxHubWait)
	defer cancel()
	var calls sync.WaitGroup
	for _, server := range slices.Compact([]string{l.cluster.name, successor}) {
		calls.Go(func() {
			if _, err := l.cluster.calls.holdAtHubs.Call(ctx, server, request); err != nil {
				s.Log.Warn("The next leader has not confirmed that its hub holds messages, so some may be lost",
					"server", server, "error", err)
			}
		})
	}
	calls.Wait()
	return func() { l.cluster.sendHold(hold.Request{ID: request.ID, Release: true}) }
}

// holdAtHubs is one server's part of holdHubs.
func (c *cluster) holdAtHubs(ctx context.Context, r *hold.Request) struct{} {
	if err := contract.Of(c.js.Broker).Streams().HoldAtHubs(ctx, *r); err != nil {
		c.js.Log.Warn("A hub does not hold messages while a stream changes its leader, so some may be lost",
			"account", r.Account, "error", err)
	}
	return struct{}{}
}
