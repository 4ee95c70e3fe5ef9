package jetstream

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

// What a server that shuts down still needs from the others for its inboxes. Each includes those before it. A server
// waits only for a need that it no longer has itself, so two never wait for each other.
const (
	needsNothing int32 = iota // also while it is not shutting down
	needsReplicas
	needsServices // that its transforms ask
)

// needsPoll is how often a stopping server asks the others what they need, and needsTimeout bounds each call.
const needsPoll, needsTimeout = 20 * time.Millisecond, 500 * time.Millisecond

// awaitOtherServers waits while a server that shuts down too has a need which this one may meet.
func (sh *shutdown) awaitOtherServers(ctx context.Context, need int32) {
	c := sh.js.cluster
	if c == nil {
		return
	}
	sharesStream := make(map[string]bool)
	for _, l := range c.localCopies("") {
		for _, server := range l.Assignment().Members {
			sharesStream[server] = true
		}
	}
	var waits sync.WaitGroup
	for _, server := range c.Meta.Servers() {
		mayAskHere := need == needsServices && server.Cluster == c.clusterName()
		concerned := mayAskHere || sharesStream[server.Name]
		if concerned && server.Online && server.Name != c.name && !c.Node.Down(server.Name) {
			waits.Go(func() {
				for c.needsOf(ctx, server.Name) >= need && wait.SleepOn(ctx, sh.js.Clock, needsPoll) {
				}
			})
		}
	}
	waits.Wait()
}

// needsOf asks another server. One that does not answer is gone, frozen or of a release that stores no inboxes.
func (c *cluster) needsOf(ctx context.Context, server string) int32 {
	ctx, cancel := context.WithTimeout(ctx, needsTimeout)
	defer cancel()
	needs, err := c.calls.shutdownNeeds.Call(ctx, server, &struct{}{})
	if err != nil {
		return needsNothing
	}
	return needs
}

// reportNeeds also covers lame duck mode, during which a server without clients may already be shutting down.
func (c *cluster) reportNeeds(context.Context, *struct{}) int32 {
	sh := c.js.shutdown
	hasInbox := func(s *stream) bool { return s.service.Target().Pending() > 0 }
	if c.Node.Leaving() && !sh.handedOver.Load() && slices.ContainsFunc(c.js.servedStreams(), hasInbox) {
		return needsServices
	}
	return sh.needs.Load()
}
