package jetstream

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/hold"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/batch"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
)

// A planned change of leader has four steps:
//
//  1. All servers hold the stream's publishes, pull requests and acknowledgements. The hubs of a leaf cluster go
//     first, because a held leaf node connection would keep their last messages from the leader. A leaf cluster
//     that the stream enters or leaves precedes them, for the same reason.
//  2. The leader withdraws its interest, which stops servers that know no holds, and stores what is in flight.
//  3. The Raft group transfers the leadership.
//  4. Once the successor listens, the servers release what they hold, and the waiting pull requests are forwarded.
//     So are the acknowledgements of servers that hold none, until those servers know the successor.

const (
	// maxDrain bounds the waits of step 2 except that for the inbox, and maxDrainStall each that makes no progress.
	maxDrain, maxDrainStall = 10 * time.Second, 2 * time.Second
	// drainPoll is the polling interval of those waits.
	drainPoll = 2 * time.Millisecond
	// maxDrainRounds ends step 2 although messages keep arriving from sources that are not held.
	maxDrainRounds = 3
)

// transferState coordinates the planned changes of one copy's leadership with the API.
type transferState struct {
	mu      wait.Mutex  // held during a transfer, and during a report of the waiting pull requests
	running atomic.Bool // a transfer holds mu
	// requests counts the running API requests that would fail if the leadership ended.
	requests atomic.Int64
	// batches is set while the stream is reopened on this server. localCopy.serviceMu guards what it points to.
	batches atomic.Pointer[batch.Parked]
}

func (t *transferState) begin(ctx context.Context) error {
	locked := t.mu.LockContext(ctx)
	if !locked {
		return ctx.Err()
	}
	t.running.Store(true)
	return nil
}

func (t *transferState) end() {
	t.running.Store(false)
	t.mu.Unlock()
}

// await returns when the running transfer, if there is one, has ended.
func (t *transferState) await() {
	t.mu.Lock()
	defer t.mu.Unlock()
}

// transfer passes the leadership to a successor without losing a message.
func (l *localCopy) transfer(ctx context.Context, r *replica.Replica, successor string) error {
	return l.transferFor(ctx, r, successor, "")
}

// transferFor is transfer for the step-down of a consumer, whose clients expect to be told of it.
func (l *localCopy) transferFor(ctx context.Context, r *replica.Replica, successor, consumer string) error {
	if err := l.transfers.begin(ctx); err != nil {
		return err
	}
	defer l.transfers.end()
	s := l.leader()
	if s == nil || successor == l.cluster.name {
		return l.transferGroup(ctx, r, successor)
	}
	if err := r.Group().CheckTransfer(ctx, successor); err != nil { // before any client has to wait
		return err
	}
	finish := l.interrupt(ctx, s, successor, consumer)
	defer finish()
	if err := l.transferGroup(ctx, r, successor); err != nil {
		return err
	}
	l.awaitResignation(s)
	return nil
}

// TransferTo implements controller.Graceful.
func (l *localCopy) TransferTo(ctx context.Context, server string) error {
	r := l.Replica()
	if r == nil {
		return consensus.ErrNotLeader
	}
	return l.transfer(ctx, r, server)
}

// Quiesce implements controller.Graceful. The reopened stream takes the place of the successor.
func (l *localCopy) Quiesce(ctx context.Context) (reopened func()) {
	s := l.leader()
	if s == nil {
		return func() {}
	}
	if err := l.transfers.begin(ctx); err != nil {
		return func() {}
	}
	finish := l.interrupt(ctx, s, l.cluster.name, "")
	l.transfers.batches.Store(new(batch.Parked))
	return func() {
		go func() { // LameDuck, and so Close, waits for it
			defer l.transfers.end()
			finish()
			l.transfers.batches.Store(nil)
		}()
	}
}

// interrupt takes steps 1 and 2, and returns step 4. The pull requests of the named consumer are not forwarded.
func (l *localCopy) interrupt(ctx context.Context, s *stream, successor, consumer string) (finish func()) {
	spokes := l.cluster.spokesOfMove(successor)
	releaseSpokes := l.holdSpokes(ctx, s, spokes)
	releaseHubs := l.holdHubs(ctx, s, successor, spokes)
	releaseCluster := l.cluster.holdMessages(s.holdRequest())
	release := func() {
		releaseCluster()
		releaseHubs()
		releaseSpokes()
	}
	restoreInterest := l.cluster.drain(ctx, s)
	l.awaitRequests(ctx, s)
	relay, err := s.consumers.StartRelay()
	if err != nil { // the broker or the account is gone
		return release
	}
	s.unsubscribeSubjects()
	s.publisher.gate.beginHandover()
	s.awaitStored(ctx)
	l.relayPulls(ctx, relay, consumer)
	return func() {
		l.resume(s, restoreInterest)
		l.awaitLeader(s.js.ctx)
		release()
		s.core().Peers().Flush(s.js.ctx) // the relay needs the successor's interest
		s.flushHubs()
		relay.Forward()
		l.awaitLeaderKnown(s)
		relay.Close()
	}
}

// transferGroup is step 3. A server that is about to stop gives it less time.
func (l *localCopy) transferGroup(ctx context.Context, r *replica.Replica, successor string) error {
	if !l.cluster.leaving.Load() {
		return r.Transfer(ctx, successor)
	}
	ctx, cancel := l.cluster.withTimeoutFor(ctx, []string{successor}, handOverTimeout)
	defer cancel()
	return r.Transfer(ctx, successor)
}

// awaitResignation waits until a frontend is closed, which follows the end of its leadership asynchronously.
func (l *localCopy) awaitResignation(s *stream) {
	ctx, cancel := context.WithTimeout(s.js.ctx, maxDrain)
	defer cancel()
	for l.served.Load() == s && ctx.Err() == nil {
		wait.SleepOn(ctx, s.Clock, drainPoll)
	}
}

// resume serves a stream again if its leadership has not ended, as after a failed transfer.
func (l *localCopy) resume(s *stream, restoreInterest func()) {
	l.serviceMu.Lock()
	defer l.serviceMu.Unlock()
	if l.leader() != s {
		return
	}
	restoreInterest()
	s.consumers.Resume()
	if err := s.start(); err != nil {
		l.env.Log.Error("Failed to resume a stream after a failed step-down", "error", err)
	}
}

// awaitLeader waits until the leader has the subscriptions of the stream and its consumers.
func (l *localCopy) awaitLeader(ctx context.Context) {
	ctx, cancel := l.cluster.withTimeoutFor(ctx, l.Assignment().Holders(), handOverTimeout)
	defer cancel()
	if _, _, err := l.cluster.awaitStream(ctx, l.Assignment()); err != nil {
		l.env.Log.Debug("A stream has no leader after a step-down", "error", err)
	}
}

// awaitLeaderKnown waits until all servers have the leader's subscriptions, and until the acknowledgements that they
// had sent without them have arrived here.
func (l *localCopy) awaitLeaderKnown(s *stream) {
	ctx, cancel := l.cluster.withTimeoutFor(s.js.ctx, l.Assignment().Holders(), handOverTimeout)
	defer cancel()
	_, err := l.cluster.askLeader(ctx, l.Assignment(), "READY", readyRequest{Flush: true}, new(api.StreamResponse))
	if err != nil {
		l.env.Log.Debug("The leader of a stream has not confirmed that all servers know it", "error", err)
	}
	s.core().Peers().Flush(s.js.ctx)
}

func (s *stream) core() contract.Core { return contract.Of(s.Broker) }

// flushHubs waits for the acknowledgements that a hub has sent to this server alone, before it learnt that the others
// want them. Only the relay takes those to the successor.
func (s *stream) flushHubs() {
	if account := s.core().ActiveAccount(s.Account); account != nil {
		account.FlushHubs(s.js.ctx)
	}
}

// holdRequest returns a new request to hold the stream's messages.
func (s *stream) holdRequest() hold.Request {
	return s.core().Streams().WithImports(hold.Request{
		ID: nuid.Next(), Account: s.Account, Subjects: slices.Concat(s.Config().Subjects, s.consumers.Patterns()),
	})
}

// holdMessages asks all servers, including this one, to hold some messages until release is called.
func (c *cluster) holdMessages(requests ...hold.Request) (release func()) {
	sendAll := func() {
		for _, r := range requests {
			c.sendHold(r)
		}
	}
	sendAll()
	ctx, cancel := context.WithCancel(c.js.ctx)
	var renewals sync.WaitGroup
	renewals.Go(func() {
		for wait.SleepOn(ctx, c.js.Clock, hold.Renewal) {
			sendAll()
		}
	})
	return func() {
		cancel()
		renewals.Wait()
		for _, r := range requests {
			c.sendHold(hold.Request{ID: r.ID, Release: true})
		}
	}
}

func (c *cluster) sendHold(r hold.Request) {
	err := c.js.env.Service.Publish(c.js.Broker.SystemAccount(), hold.Subject, "", nil, wire.MustMarshal(r))
	if err != nil {
		c.js.Log.Debug("Failed to send a request to hold messages", "error", err)
	}
}

// drain withdraws the interest of some streams, and handles the messages that are in flight.
func (c *cluster) drain(ctx context.Context, streams ...*stream) (restoreInterest func()) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.js.shutdown.handoverCtx, cancel)()
	core := contract.Of(c.js.Broker)
	core.Peers().Flush(ctx) // a server must have the hold before it loses the interest
	var restores []func()
	var inboxes []*inboxDrain
	for _, s := range streams {
		account := core.ActiveAccount(s.Account)
		if account == nil { // it has been removed
			continue
		}
		// The messages that wait for export or import transforms still need the subscriptions.
		s.awaitZero(ctx, contract.ServiceOf(s.service).Deferred, maxDrainStall)
		subjects := slices.Concat(s.Config().Subjects, s.consumers.PullSubjects())
		restores = append(restores, account.Withdraw(s.service, subjects))
		inboxes = append(inboxes, newInboxDrain(s, maxDrainStall))
	}
	for round := 0; round < maxDrainRounds && len(inboxes) > 0; round++ {
		inboxes = c.drainOnce(ctx, inboxes)
	}
	return func() {
		for _, restore := range restores {
			restore()
		}
	}
}

// drainOnce handles the messages that are on their way to some inboxes. It returns the inboxes that have got further
// ones meanwhile, except those that have stalled.
func (c *cluster) drainOnce(ctx context.Context, inboxes []*inboxDrain) (busy []*inboxDrain) {
	before := make([]int64, len(inboxes))
	for i, inbox := range inboxes {
		before[i], _ = inbox.stream.service.Target().Sent()
	}
	wait.SleepOn(ctx, c.js.Clock, hold.SettleTime)
	contract.Of(c.js.Broker).Peers().Flush(ctx)
	for i, inbox := range inboxes {
		inbox.mark()
		emptied := inbox.await(ctx)
		if after, _ := inbox.stream.service.Target().Sent(); after != before[i] && emptied {
			busy = append(busy, inbox)
		}
	}
	return busy
}

// awaitRequests waits for the API requests that would fail if the leadership ended.
func (l *localCopy) awaitRequests(ctx context.Context, s *stream) {
	ctx, cancel := context.WithTimeout(ctx, maxDrain)
	defer cancel()
	s.awaitZero(ctx, l.transfers.requests.Load, maxDrainStall)
}

// awaitStored suspends the consumers, and waits until the messages that the stream has received are committed.
func (s *stream) awaitStored(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxDrainStall)
	defer cancel()
	s.awaitEmptyInbox(ctx)
	s.consumers.Suspend(ctx)
	committed := make(chan struct{})
	go func() { // ends with the leadership at the latest
		defer close(committed)
		s.publisher.window.Wait()
	}()
	select {
	case <-committed:
	case <-ctx.Done():
	}
}

// awaitEmptyInbox waits until the stream has handled the messages in its inbox, for as long as that shrinks.
func (s *stream) awaitEmptyInbox(ctx context.Context) {
	const maxStall = 500 * time.Millisecond
	s.awaitZero(ctx, s.service.Target().Pending, maxStall)
}

// awaitZero reports whether a count falls to zero. It gives up when the count has reached no new low for maxStall.
func (s *stream) awaitZero(ctx context.Context, count func() int64, maxStall time.Duration) bool {
	lowest, fellAt := count(), s.Clock.Now()
	for lowest > 0 && s.Clock.Now().Sub(fellAt) < maxStall && wait.SleepOn(ctx, s.Clock, drainPoll) {
		if n := count(); n < lowest {
			lowest = n
			fellAt = s.Clock.Now()
		}
	}
	return lowest == 0
}

func (s *stream) unsubscribeSubjects() {
	for _, subject := range s.Config().Subjects {
		_ = s.service.Unsubscribe(s.Account, subject, "") // fails only if the account or the service is gone
	}
}
