package jetstream

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/internal/core/delivery"
	"github.com/trellismq/trellis/internal/core/session"
	"github.com/trellismq/trellis/internal/wiring"
	"github.com/trellismq/trellis/sdk/auth"
)

// A shutdown stores every publish that a PONG has confirmed. After the leaderships are handed over, it has four steps:
//
//  1. The streams withdraw their interest, so that other servers queue their clients' messages.
//  2. The server stops confirming publishes. What it has confirmed is then in an inbox or a queue.
//  3. The streams store that. All stay subscribed until the last has finished, because they may feed each other.
//  4. The streams decline the rest, with a response or a drop count.
//
// It holds no publisher: a hold would also stop republished messages, and the services that transforms ask.

// storeBacklogs takes steps 1 to 3. withServer says that the whole server shuts down; otherwise it leaves out step 2.
func (js *JetStream) storeBacklogs(withServer bool) {
	var disconnection sync.WaitGroup
	defer disconnection.Wait()
	ctx, cancel := context.WithTimeout(js.drainCtx, wiring.BacklogTimeout)
	defer cancel()
	sessions, all := js.Broker.Sessions(), newBacklogs(js)
	if withServer {
		sessions.StopAccepting()
		disconnection.Go(func() {
			if wait.SleepOn(ctx, js.env.Clock, wiring.ClientGrace) {
				js.disconnectClients(ctx)
			}
		})
		if js.transformsAsk() { // a service may wait for a PONG before it answers the next request
			all.storeUnlessGrowing(ctx)
		}
		sessions.StopConfirming()
	}
	all.store(ctx)
}

// disconnectClients makes the clients buffer their messages or use another server. It keeps the connections that
// transforms may need for the backlogs.
func (js *JetStream) disconnectClients(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, wiring.ClientGrace)
	defer cancel()
	for _, s := range js.servedStreams() {
		s.consumers.AnnounceShutdown(ctx)
	}
	needsServices := js.transformsAsk()
	for _, c := range js.Broker.Sessions().Conns() {
		internal := c.Type() == auth.InProcess || c.Type() == auth.Module
		needed := needsServices && slices.ContainsFunc(c.Subscriptions(), mayServeRequests)
		if !internal && !needed {
			c.Close(session.ServerShutdown)
		}
	}
}

// transformsAsk reports whether a transform of an account with streams may send requests.
func (js *JetStream) transformsAsk() bool {
	asks := func(t *config.Transform) bool { return t.Grants != nil && len(t.Grants.Ask) > 0 }
	return slices.ContainsFunc(js.enabledAccounts(), func(a *account) bool {
		return slices.ContainsFunc(js.transformsOf(a.name), asks)
	})
}

func mayServeRequests(sub *delivery.Subscription) bool {
	return !strings.HasPrefix(sub.Subject(), "_INBOX.")
}

func (js *JetStream) servedStreams() (streams []*stream) {
	for _, a := range js.enabledAccounts() {
		streams = append(streams, a.sortedStreams()...)
	}
	return streams
}

// declineBacklogs is step 4 on a single server. In a cluster, each stream takes it when it resigns.
func (js *JetStream) declineBacklogs() {
	var streams sync.WaitGroup
	for _, s := range js.servedStreams() {
		s.unsubscribeSubjects()
		if s.service.Target().Pending() > 0 {
			streams.Go(s.declineBacklog)
		}
	}
	streams.Wait()
}

// declineBacklog ends the stream's writes. Each message in the inbox gets a response or a drop count.
func (s *stream) declineBacklog() {
	s.upstreams.Close()
	s.publisher.window.Close()
	s.awaitEmptyInbox(context.Background())
}
