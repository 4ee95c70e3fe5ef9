package jetstream

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// shutdown implements [wiring.StreamShutdown]. Only EndPulls and AsksServices run beside its other methods.
//
// All streams stay subscribed until the last has stored its inbox, because they may feed each other. No publisher is
// held meanwhile: a hold would also stop republished messages, and the services that transforms ask.
type shutdown struct {
	js         *JetStream
	stores     *store.Stores           // nil outside a server
	inboxes    map[*stream]*inboxDrain // of the streams that have withdrawn their interest
	needs      atomic.Int32            // from other servers: needsNothing, needsReplicas or needsServices
	handedOver atomic.Bool

	finishProbes func()      // set by StoreInboxes; see store.Stores.CloseSilent
	needsNoStore atomic.Bool // a silent store may be closed: no plain publish and no other server waits for it

	handoverCtx     context.Context // ends when handovers must no longer wait for inboxes
	cancelHandovers context.CancelFunc
}

func newShutdown(js *JetStream) *shutdown {
	sh := &shutdown{js: js, inboxes: make(map[*stream]*inboxDrain), finishProbes: func() {}}
	sh.handoverCtx, sh.cancelHandovers = context.WithCancel(context.Background())
	return sh
}

// reloadTimeout bounds each phase when JetStream stops in a server that keeps running.
const reloadTimeout = 30 * time.Second

// maxStoreRestart covers the restart of a database, and the time for which other servers then avoid it (unusableFor).
const maxStoreRestart = 15 * time.Second

// runAlone runs the phases that concern only JetStream.
func (sh *shutdown) runAlone() {
	for _, phase := range []func(context.Context){sh.handOver, sh.drainInboxes, sh.awaitPeers} {
		ctx, cancel := context.WithTimeout(context.Background(), reloadTimeout)
		phase(ctx)
		cancel()
	}
}

// begun reports whether the server has run the phases. It may have given up on the handover.
func (sh *shutdown) begun() bool { return sh.handedOver.Load() || sh.handoverCtx.Err() != nil }

func (sh *shutdown) AsksServices() bool {
	asks := func(t *config.Transform) bool { return t.Grants != nil && len(t.Grants.Ask) > 0 }
	return slices.ContainsFunc(sh.js.enabledAccounts(), func(a *account) bool {
		return slices.ContainsFunc(sh.js.transformsOf(a.name), asks)
	})
}

// HandOver also closes a silent store that holds it up, unless a plain publish may be waiting.
func (sh *shutdown) HandOver(ctx context.Context) {
	if sh.js.cluster != nil {
		streams := sh.js.servedStreams()
		mayHoldPlain := func(s *stream) bool { return s.holdsPlain() || s.service.Target().Pending() > 0 }
		defer sh.closeSilentStores(ctx, func() bool {
			return !sh.handedOver.Load() && !slices.ContainsFunc(streams, mayHoldPlain)
		})()
	}
	sh.handOver(ctx)
	if sh.js.cluster == nil {
		return
	}
	sh.awaitNextOwners(ctx)
	// On another server, a client's later messages would overtake those in the queues.
	contract.Of(sh.js.Broker).Streams().AwaitReplays(ctx)
}

// awaitNextOwners waits until other servers serve the streams of this one's shared stores, since their stand-ins and
// holds end with this server. A load may take the whole phase. While there is none, the wait ends after maxRelief, or
// after maxWaitForOpening if publishes would be lost.
func (sh *shutdown) awaitNextOwners(ctx context.Context) {
	if sh.stores == nil {
		return
	}
	c, clock, stores := sh.js.cluster, sh.js.env.Clock, sh.stores.Shared()
	loadingAt, ledAt := clock.Now(), clock.Now()
	for c.standIns.running.Load() > 0 && c.hasStayingPeer() && ctx.Err() == nil {
		now := clock.Now()
		if c.Meta.Leader() != "" {
			ledAt = now
		}
		isOffered := slices.ContainsFunc(stores, c.hasSuccessorFor) // no server offers a store that it has failed to use
		switch {
		case isOffered && slices.ContainsFunc(stores, c.isAboutToBeRelieved): // also during an election
			loadingAt = now
		case now.Sub(ledAt) > handOverTimeout: // longer than this server's own step-down as the meta leader
			return
		case c.hasLeftPublishes() && now.Sub(loadingAt) <= c.maxWaitForOpening(): // the database may be restarting
		case !isOffered, now.Sub(loadingAt) > maxRelief:
			return
		}
		wait.SleepOn(ctx, clock, 5*drainPoll)
	}
}

func (sh *shutdown) handOver(ctx context.Context) {
	sh.needs.Store(needsServices)
	defer context.AfterFunc(ctx, sh.cancelHandovers)()
	sh.js.LameDuck()
	sh.handedOver.Store(true)
}

func (sh *shutdown) FinishTransforms(ctx context.Context) {
	sh.storeUnlessGrowing(ctx)
	sh.needs.Store(needsReplicas)
	sh.awaitOtherServers(ctx, needsServices) // their transforms may ask this server's clients
}

// AwaitPeers then closes the silent stores, unless they may yet store a message whose publisher would not send it
// again.
func (sh *shutdown) AwaitPeers(ctx context.Context) {
	sh.awaitPeers(ctx)
	sh.needsNoStore.Store(!sh.mayHoldPlain())
	sh.finishProbes()
}

func (sh *shutdown) awaitPeers(ctx context.Context) {
	sh.needs.Store(needsNothing)
	sh.awaitOtherServers(ctx, needsReplicas)
}

func (sh *shutdown) EndPulls(ctx context.Context) {
	for _, s := range sh.js.servedStreams() {
		mayGetSuccessor := s.replicated && !sh.handedOver.Load()
		if !mayGetSuccessor {
			s.consumers.AnnounceShutdown(ctx)
		}
	}
}

func (js *JetStream) servedStreams() (streams []*stream) {
	for _, a := range js.enabledAccounts() {
		streams = append(streams, a.sortedStreams()...)
	}
	return streams
}

// declineInboxes ends the writes of a single server. In a cluster, each stream ends its own when it resigns.
func (js *JetStream) declineInboxes() {
	var streams sync.WaitGroup
	for _, s := range js.servedStreams() {
		s.unsubscribeSubjects()
		if s.service.Target().Pending() > 0 {
			streams.Go(s.declineInbox)
		}
	}
	streams.Wait()
}

// declineInbox ends the stream's writes. The messages in the inbox go to publisher.decline.
func (s *stream) declineInbox() {
	s.endWrites()
	s.awaitEmptyInbox(context.Background())
}

// applyQueuedAcks ends the stream's writes, and waits until the consumers have the acknowledgements that are now in the
// inbox. It does not wait for an empty inbox, as more of them may keep arriving.
func (s *stream) applyQueuedAcks() {
	s.endWrites()
	inbox := newInboxDrain(s, maxDrainStall)
	inbox.mark()
	for inbox.poll() == drainMoving && !inbox.submitted {
		wait.SleepOn(context.Background(), s.Clock, drainPoll)
	}
}

func (s *stream) endWrites() {
	s.upstreams.Close()
	s.publisher.window.Close()
}
