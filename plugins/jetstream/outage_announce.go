package jetstream

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// A stream that keeps publishes tells all servers to queue their clients' further ones. A server that misses this
// goes on sending them, and the stream keeps those too.

const (
	// stopRenewal is how often a stream repeats that its store has failed.
	stopRenewal = 500 * time.Millisecond
	// stopLifetime is how long another server goes by that notice. The stream's server may have crashed since.
	stopLifetime = 2 * time.Second
	// noticeTimeout bounds the wait for a server to have its notices.
	noticeTimeout = time.Second
)

// announce tells all servers whether the stream's store has failed.
func (s *stream) announce(isStopped bool) {
	s.core().Streams().SetStopped(s.Account, s.queueID(), isStopped)
	s.announceToPeers(isStopped)
}

// announceToPeers is announce for the other servers.
func (s *stream) announceToPeers(isStopped bool) {
	c := s.js.cluster
	if c == nil {
		return
	}
	method := methodStreamResumed
	if isStopped {
		method = methodStreamStopped
	}
	for _, server := range c.Transport.Peers() {
		c.Transport.Notify(server, method, wire.MustMarshal(s.local.ID()))
	}
}

// keepAnnouncingStop repeats the notice that the store has failed, until end is called.
func (s *stream) keepAnnouncingStop() (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var renewals sync.WaitGroup
	s.announce(true)
	renewals.Go(func() {
		for awaitRenewal(ctx, s.Clock) {
			s.announce(true)
		}
	})
	return func() {
		cancel()
		renewals.Wait()
	}
}

// awaitRenewal sleeps until the next multiple of stopRenewal, and reports false if ctx ends before. All streams then
// wake together, so that their notices share their writes.
func awaitRenewal(ctx context.Context, c clock.Clock) bool {
	now := c.Now()
	return wait.SleepOn(ctx, c, stopRenewal-now.Sub(now.Truncate(stopRenewal)))
}

// announceResumed returns when the requests have arrived that other servers have sent past their queues.
func (s *stream) announceResumed(ctx context.Context) {
	s.announce(false)
	if c := s.js.cluster; c != nil {
		c.awaitNotices(ctx)
	}
}

// queuePublishesFor has all servers queue the plain publishes for the streams of a shared store that has failed, and
// waits briefly for those that are under way. The streams become stand-ins when they resign.
func (c *cluster) queuePublishesFor(ctx context.Context, store string) (end func()) {
	streams := c.servedIn(store)
	for _, s := range streams {
		s.announce(true)
	}
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout) // a frozen server must not delay the handover for long
	defer cancel()
	c.awaitNotices(ctx)
	for _, s := range streams {
		s.designateStandIn()
	}
	return func() {
		for _, s := range streams {
			if !c.hasStandIn(store, s) { // which goes on announcing the failure
				s.announce(false)
			}
		}
	}
}

// servedIn returns the streams of a shared store that this server serves.
func (c *cluster) servedIn(store string) (streams []*stream) {
	for _, l := range c.localCopies("") {
		if s := l.served.Load(); s != nil && l.Assignment().SharedStore == store {
			streams = append(streams, s)
		}
	}
	return streams
}

// awaitNotices waits until the other servers have the notices so far, and until what they had sent before has arrived.
func (c *cluster) awaitNotices(ctx context.Context) {
	peers := c.Transport.Peers()
	calling, cancel := c.withTimeoutFor(ctx, peers, noticeTimeout)
	defer cancel()
	var calls sync.WaitGroup
	for _, server := range peers {
		calls.Go(func() {
			_, _ = c.calls.clock.Call(calling, server, new(struct{})) // any call follows the notifications
		})
	}
	calls.Wait()
	contract.Of(c.js.Broker).Peers().Flush(ctx)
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

// receiveStreamResumed handles methodStreamResumed.
func (c *cluster) receiveStreamResumed(_ string, body []byte) {
	var id meta.ID
	if json.Unmarshal(body, &id) != nil {
		return
	}
	c.stopped.mu.Lock()
	defer c.stopped.mu.Unlock()
	c.endStopNoticeLocked(id)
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
