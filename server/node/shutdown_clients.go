package node

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/sdk/auth"
)

// disconnectClientsAfter calls disconnectClients after a time, unless stop is called before.
func (s *shutdown) disconnectClientsAfter(grace time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var disconnection sync.WaitGroup
	disconnection.Go(func() {
		if wait.SleepOn(ctx, s.node.clock, grace) {
			s.disconnectClients()
		}
	})
	return func() {
		cancel()
		disconnection.Wait()
	}
}

// disconnectClients makes the clients buffer their messages or use another server. It keeps the connections that
// transforms may need for the inboxes, and those within the process, which have no other server.
func (s *shutdown) disconnectClients() {
	if s.streams != nil {
		ctx, cancel := context.WithTimeout(context.Background(), wiring.ClientGrace)
		defer cancel()
		s.streams.EndPulls(ctx) // first, so that the clients still get the status
	}
	isNeeded := neededBy(s.streams)
	for _, c := range s.node.broker.Sessions().Conns() {
		internal := c.Type() == auth.InProcess || c.Type() == auth.Module
		if !internal && !isNeeded(c) {
			c.Close(session.ServerShutdown)
		}
	}
}

// neededBy returns a function that reports whether a transform may need a client's response. streams may be nil.
func neededBy(streams streamShutdown) func(*session.Conn) bool {
	asks := streams != nil && streams.AsksServices()
	return func(c *session.Conn) bool { return asks && mayServeRequests(c) }
}

func mayServeRequests(c *session.Conn) bool {
	for _, sub := range c.Subscriptions() {
		if !strings.HasPrefix(sub.Subject(), "_INBOX.") {
			return true
		}
	}
	return false
}
