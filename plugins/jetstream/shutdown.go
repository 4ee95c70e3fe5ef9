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

// handoverGrace is how long step 2 may take before the clients are disconnected. Usually they get their last
// acknowledgements from the new leaders.
const handoverGrace = time.Second

// finishWrites takes steps 1 to 4. withServer says that the whole server shuts down; otherwise it leaves out step 1.
func (js *JetStream) finishWrites(withServer bool) {
	sessions, all := js.Broker.Sessions(), newBacklogs(js)
	asks := withServer && js.transformsAsk() // a service may wait for a PONG before it answers the next request
	js.needs.Store(needsServices)
	if withServer {
		sessions.StopAccepting()
	}
	if withServer && !asks {
		sessions.StopConfirming()
	}
	js.handOverAll(withServer)

	ctx, cancel := context.WithTimeout(js.drainCtx, wiring.BacklogTimeout)
	defer cancel()
	if withServer {
		defer js.disconnectAfter(wiring.ClientGrace, js.servedStreams())()
	}
	if asks {
		all.storeUnlessGrowing(ctx)
	}
	js.needs.Store(needsReplicas)
	if asks {
		js.awaitOtherServers(ctx, needsServices)
		sessions.StopConfirming()
	}
	all.store(ctx)
	js.needs.Store(needsNothing)
	js.awaitOtherServers(ctx, needsReplicas)
}

// handOverAll is LameDuck with the time limits of a shutdown.
func (js *JetStream) handOverAll(withServer bool) {
	if withServer {
		staying := slices.DeleteFunc(js.servedStreams(), func(s *stream) bool { return s.replicated })
		defer js.disconnectAfter(handoverGrace, staying)()
	}
	limit := time.AfterFunc(wiring.BacklogTimeout, js.cancelHandovers)
	defer limit.Stop()
	js.LameDuck()
}

// disconnectAfter calls disconnectClients after a time, unless stop is called before.
func (js *JetStream) disconnectAfter(grace time.Duration, ending []*stream) (stop func()) {
	ctx, cancel := context.WithCancel(js.ctx)
	var disconnection sync.WaitGroup
	disconnection.Go(func() {
		if wait.SleepOn(ctx, js.env.Clock, grace) {
			js.disconnectClients(ending)
		}
	})
	return func() {
		cancel()
		disconnection.Wait()
	}
}

// disconnectClients makes the clients buffer their messages or use another server. It first answers the pull requests
// of the ending streams, and keeps the connections that transforms may need for the backlogs.
func (js *JetStream) disconnectClients(ending []*stream) {
	ctx, cancel := context.WithTimeout(js.ctx, wiring.ClientGrace)
	defer cancel()
	for _, s := range ending {
		s.consumers.AnnounceShutdown(ctx)
	}
	asks := js.transformsAsk()
	for _, c := range js.Broker.Sessions().Conns() {
		internal := c.Type() == auth.InProcess || c.Type() == auth.Module
		needed := asks && slices.ContainsFunc(c.Subscriptions(), mayServeRequests)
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
