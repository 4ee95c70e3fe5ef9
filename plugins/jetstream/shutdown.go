package jetstream

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/internal/core/delivery"
	"github.com/trellismq/trellis/internal/core/session"
	"github.com/trellismq/trellis/internal/wiring"
	"github.com/trellismq/trellis/sdk/auth"
)

// A shutdown stores every publish that a PONG has confirmed. It has five steps:
//
//  1. The server stops confirming publishes. What it has confirmed is then in an inbox or a queue. If transforms ask
//     services, this waits for step 3.
//  2. Replicated streams are handed over. The others withdraw their interest, so that other servers queue for them.
//  3. The streams store their inboxes. All stay subscribed until the last has finished, as they may feed each other.
//  4. The replicas stay while other servers of their streams take steps 1 to 3, for which those need a majority.
//  5. The streams decline the rest, with a response or a drop count.
//
// Step 3 holds no publisher: a hold would also stop republished messages, and the services that transforms ask.

// replicaPoll is how often a stopping server asks whether the others still need it; replicaTimeout bounds each call.
const replicaPoll, replicaTimeout = 20 * time.Millisecond, 500 * time.Millisecond

// finishWrites takes steps 1 to 4. withServer says that the whole server shuts down; otherwise it leaves out step 1.
func (js *JetStream) finishWrites(withServer bool) {
	js.finishing.Store(true)
	if withServer && !js.transformsAsk() {
		js.Broker.Sessions().StopConfirming()
	}
	js.LameDuck()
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
	js.finishing.Store(false)
	if js.cluster != nil {
		js.cluster.awaitStoppingReplicas(ctx)
	}
}

// awaitStoppingReplicas is step 4.
func (c *cluster) awaitStoppingReplicas(ctx context.Context) {
	sharesStream := make(map[string]bool)
	for _, l := range c.localCopies("") {
		for _, server := range l.Assignment().Members {
			sharesStream[server] = server != c.name
		}
	}
	var waits sync.WaitGroup
	for _, server := range c.Meta.Servers() {
		if server.Online && sharesStream[server.Name] {
			waits.Go(func() {
				for c.isFinishing(ctx, server.Name) && wait.SleepOn(ctx, c.js.Clock, replicaPoll) {
				}
			})
		}
	}
	waits.Wait()
}

// isFinishing reports whether another server answers that it is in steps 1 to 3.
func (c *cluster) isFinishing(ctx context.Context, server string) bool {
	ctx, cancel := context.WithTimeout(ctx, replicaTimeout)
	defer cancel()
	finishing, err := c.calls.finishing.Call(ctx, server, &struct{}{})
	return err == nil && finishing
}

func (c *cluster) reportFinishing(context.Context, *struct{}) bool { return c.js.finishing.Load() }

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

// declineBacklogs is step 5 on a single server. In a cluster, each stream takes it when it resigns.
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
