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
	"github.com/trellismq/trellis/sdk/auth"
)

// maxShutdownDrain bounds how long a shutdown stores the messages that it has accepted, and maxShutdownStall how long
// it waits for an inbox that does not shrink.
const maxShutdownDrain, maxShutdownStall = 30 * time.Second, 5 * time.Second

// clientGrace is how long a shutdown stores backlogs before it disconnects the clients.
const clientGrace = 100 * time.Millisecond

// storeBacklogs passes on the messages that wait for a leader, and stores those in the inboxes of this server's
// streams. Their publishers have moved on.
func (js *JetStream) storeBacklogs(withServer bool) {
	var disconnection sync.WaitGroup
	defer disconnection.Wait()
	ctx, cancel := context.WithTimeout(js.ctx, maxShutdownDrain)
	defer cancel()
	if withServer {
		disconnection.Go(func() {
			if wait.SleepOn(ctx, js.env.Clock, clientGrace) {
				js.disconnectClients()
			}
		})
	}
	js.Broker.Sessions().Dispatcher().DrainLeaderQueues(ctx)
	var streams sync.WaitGroup
	for _, a := range js.enabledAccounts() {
		for _, s := range a.sortedStreams() {
			if s.service.Target().Pending() > 0 {
				streams.Go(func() { s.storeBacklog(ctx) })
			}
		}
	}
	streams.Wait()
}

// disconnectClients makes the clients buffer their messages or use another server, because this one would lose them.
// It keeps the connections that transforms may need for the backlogs.
func (js *JetStream) disconnectClients() {
	sessions, needsServices := js.Broker.Sessions(), js.transformsAsk()
	sessions.StopAccepting()
	for _, c := range sessions.Conns() {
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

// storeBacklog holds the stream's publishers while it empties the inbox, and then takes no further messages.
func (s *stream) storeBacklog(ctx context.Context) {
	release := s.holdMessages()
	defer release()
	s.drain(ctx, maxShutdownStall)
	s.unsubscribeSubjects()
}
