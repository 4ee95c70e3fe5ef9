package jetstream

import (
	"context"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/hold"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// maxShutdownStall is how long a shutdown waits for a store that commits nothing.
const maxShutdownStall = 5 * time.Second

// StoreInboxes also begins to probe the stores, so that AwaitPeers knows at once which of them are silent.
func (sh *shutdown) StoreInboxes(ctx context.Context) {
	sh.finishProbes = sh.closeSilentStores(ctx, sh.needsNoStore.Load)
	if c := sh.js.cluster; c != nil {
		c.passOnUnstored(ctx)
	}
	sh.drainInboxes(ctx)
}

// closeSilentStores calls Stores.CloseSilent. That goes on after a second signal has cancelled ctx, since a silent
// store would otherwise delay the exit for longer than without the signal.
func (sh *shutdown) closeSilentStores(ctx context.Context, mayClose func() bool) (finish func()) {
	if sh.stores == nil {
		return func() {}
	}
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	finishProbes := sh.stores.CloseSilent(ctx, func(string) bool { return mayClose() })
	return func() {
		finishProbes()
		cancel()
	}
}

// mayHoldPlain reports whether a plain publish is, or may be, among the messages that are not stored.
func (sh *shutdown) mayHoldPlain() bool {
	for s, d := range sh.inboxes {
		if !d.submitted || s.holdsPlain() {
			return true
		}
	}
	return false
}

// holdsPlain reports whether a publish or an acknowledgement without a reply subject is on its way to the store.
func (s *stream) holdsPlain() bool {
	return s.publisher.window.HoldsPlain() || engine.HoldsPlainAck(s.engine)
}

// drainInboxes waits for a mark in each inbox rather than for empty ones, as unconfirmed messages may keep arriving.
func (sh *shutdown) drainInboxes(ctx context.Context) {
	sh.needs.Store(needsReplicas)
	core := contract.Of(sh.js.Broker)
	sh.withdraw(ctx)
	sh.js.awaitReplays(ctx) // the queues follow them
	core.Streams().DrainQueues(ctx)
	for range sh.longestChain() {
		core.Peers().Drain(ctx, len(sh.inboxes) > 0)
		sh.mark()
		for !sh.poll() && wait.SleepOn(ctx, sh.js.env.Clock, drainPoll) {
		}
		sh.js.awaitFailedStores(ctx)
		sh.js.awaitReplays(ctx)
		sh.js.flushPublications(ctx)
		if ctx.Err() != nil || !sh.receivedMore() {
			return
		}
	}
}

// storeUnlessGrowing waits until the messages in the inboxes are committed. It returns early if the clients that stay
// connected publish faster than the streams store.
func (sh *shutdown) storeUnlessGrowing(ctx context.Context) {
	clock := sh.js.env.Clock
	disconnected := clock.Now().Add(2 * wiring.ClientGrace)
	sh.withdraw(ctx)
	sh.mark()
	initial := sh.pendingBytes()
	for !sh.poll() && wait.SleepOn(ctx, clock, drainPoll) {
		pending := sh.pendingBytes()
		if clock.Now().Before(disconnected) {
			initial = max(initial, pending)
		}
		if pending > initial+initial/2 {
			return
		}
	}
}

// withdraw adds the streams that are not known yet, and has routes and gateways send them no further messages.
func (sh *shutdown) withdraw(ctx context.Context) {
	core := contract.Of(sh.js.Broker)
	known := len(sh.inboxes)
	for _, s := range sh.js.servedStreams() {
		account := core.ActiveAccount(s.Account)
		if account != nil && sh.inboxes[s] == nil {
			sh.inboxes[s] = newInboxDrain(s, maxShutdownStall)
			account.Withdraw(s.service, s.Config().Subjects)
		}
	}
	if len(sh.inboxes) > known && sh.js.cluster != nil {
		core.Peers().Drain(ctx, true)
		wait.SleepOn(ctx, sh.js.env.Clock, hold.SettleTime)
	}
}

// longestChain returns how many inboxes a message can pass: its own, that of its rejected copy or of a publication,
// and one for each stream that republishes.
func (sh *shutdown) longestChain() int {
	length := 2
	for s := range sh.inboxes {
		if s.Config().Republish != nil {
			length++
		}
	}
	return length
}

func (sh *shutdown) mark() {
	for _, d := range sh.inboxes {
		d.mark()
	}
}

// poll reports whether each stream has reached its mark or is stalled.
func (sh *shutdown) poll() bool {
	finished := true
	for _, d := range sh.inboxes {
		finished = d.poll() != drainMoving && finished
	}
	return finished
}

// awaitFailedStores waits while plain publishes are kept for a store that has failed, or lost its owner, only just now.
func (js *JetStream) awaitFailedStores(ctx context.Context) {
	streams := js.servedStreams()
	isRecent := func(s *stream) bool { return s.publisher.outages.beganWithin(maxShutdownStall) }
	mayReturn := func() bool {
		return slices.ContainsFunc(streams, isRecent) || js.cluster != nil && js.cluster.hasLeftWithin(maxShutdownStall)
	}
	for mayReturn() && wait.SleepOn(ctx, js.env.Clock, 10*drainPoll) {
	}
}

// awaitReplays waits while streams store the plain publishes that they have kept during an outage.
func (js *JetStream) awaitReplays(ctx context.Context) {
	streams := js.servedStreams()
	isReplaying := func(s *stream) bool { return s.publisher.outages.replayedWithin(maxShutdownStall) }
	for slices.ContainsFunc(streams, isReplaying) && wait.SleepOn(ctx, js.env.Clock, 10*drainPoll) {
	}
}

// publicationFlusher is the part of the server's transforms that sends their publications.
type publicationFlusher interface {
	Flush(context.Context)
}

// flushPublications waits until what the ingest transforms have published has reached the inboxes.
func (js *JetStream) flushPublications(ctx context.Context) {
	transforms, ok := js.env.Transforms.(publicationFlusher)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxShutdownStall)
	defer cancel()
	transforms.Flush(ctx)
}

func (sh *shutdown) receivedMore() bool {
	for s, d := range sh.inboxes {
		if received, _ := s.service.Target().Sent(); received > d.lastMessage {
			return true
		}
	}
	return false
}

func (sh *shutdown) pendingBytes() (total int64) {
	for s := range sh.inboxes {
		total += s.service.Target().Pending()
	}
	return total
}
