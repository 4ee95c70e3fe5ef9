package jetstream

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/core/contract"
	"github.com/trellismq/trellis/internal/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// A stream that keeps publishes tells all servers to queue their clients' further ones. A server that misses this, or
// runs release 0.11, goes on sending them, and the stream keeps those too.

const (
	// stopRenewal is how often a stream repeats that its store has failed.
	stopRenewal = 500 * time.Millisecond
	// stopLifetime is how long another server goes by that notice. The stream's server may have crashed since.
	stopLifetime = 2 * time.Second
	// resumedTimeout bounds the wait for a server to learn of the end.
	resumedTimeout = time.Second
)

func (s *stream) announceStopped() {
	s.core().Streams().SetStopped(s.Account, s.queueID(), true)
	c := s.js.cluster
	if c == nil {
		return
	}
	for _, server := range c.Transport.Peers() {
		c.Transport.Notify(server, methodStreamStopped, wire.MustMarshal(s.local.ID()))
	}
}

// announceResumed returns when the requests have arrived that other servers have sent past their queues.
func (s *stream) announceResumed(ctx context.Context) {
	s.core().Streams().SetStopped(s.Account, s.queueID(), false)
	c := s.js.cluster
	if c == nil {
		return
	}
	peers := c.Transport.Peers()
	calling, cancel := c.withTimeoutFor(ctx, peers, resumedTimeout)
	defer cancel()
	var calls sync.WaitGroup
	for _, server := range peers {
		calls.Go(func() {
			_, _ = c.calls.streamResumed.Call(calling, server, new(s.local.ID())) // otherwise the notice expires there
		})
	}
	calls.Wait()
	s.core().Peers().Flush(ctx)
}

// stoppedStreams has the streams on other servers whose store has failed. It is safe for concurrent use.
type stoppedStreams struct {
	mu      sync.Mutex // guards the field below, and orders the changes of the leader queues
	notices map[meta.ID]stopNotice
}

type stopNotice struct {
	account string
	at      time.Time
}

// receiveStreamStopped handles methodStreamStopped.
func (c *cluster) receiveStreamStopped(_ string, body []byte) {
	var id meta.ID
	if json.Unmarshal(body, &id) != nil {
		return
	}
	a := c.Meta.Get(id)
	if a == nil { // this server has no queue for it yet, and the notice is repeated
		return
	}
	c.stopped.mu.Lock()
	defer c.stopped.mu.Unlock()
	if c.stopped.notices == nil {
		c.stopped.notices = make(map[meta.ID]stopNotice)
	}
	c.stopped.notices[id] = stopNotice{a.Account, c.js.Clock.Now()}
	contract.Of(c.js.Broker).Streams().SetStopped(a.Account, id.String(), true)
}

// receiveStreamResumed handles the call of announceResumed.
func (c *cluster) receiveStreamResumed(_ context.Context, id *meta.ID) (none struct{}) {
	c.stopped.mu.Lock()
	defer c.stopped.mu.Unlock()
	c.endStopNoticeLocked(*id)
	return none
}

func (c *cluster) expireStopNotices() {
	c.stopped.mu.Lock()
	defer c.stopped.mu.Unlock()
	for id, notice := range c.stopped.notices {
		if c.js.Clock.Now().Sub(notice.at) > stopLifetime {
			c.endStopNoticeLocked(id)
		}
	}
}

func (c *cluster) endStopNoticeLocked(id meta.ID) {
	if notice, found := c.stopped.notices[id]; found {
		delete(c.stopped.notices, id)
		contract.Of(c.js.Broker).Streams().SetStopped(notice.account, id.String(), false)
	}
}
