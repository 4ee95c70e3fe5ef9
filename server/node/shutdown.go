package node

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
)

// phase is one step of a shutdown.
type phase struct {
	name string // as in the manual
	run  func(*shutdown, context.Context)
	// reserve is how long before the deadline its context ends. That time is left for the later phases.
	reserve time.Duration
	// clientGrace is how long the phase may take before the clients are disconnected. With 0 they stay.
	clientGrace time.Duration
}

const (
	// inboxReserve is shared by the phases that wait for the inboxes, so that each can use what the others leave.
	inboxReserve = 30 * time.Second
	// handOverGrace lets clients stay for a usual handover, so that the new leaders send their last acknowledgements.
	handOverGrace = time.Second
	shortGrace    = wiring.ClientGrace
)

var (
	finishRequests   = phase{"finish requests", (*shutdown).finishRequests, 65 * time.Second, 0}
	stopConfirming   = phase{"stop confirming", (*shutdown).stopConfirming, 65 * time.Second, 0}
	handOver         = phase{"hand over", ofStreams(streamShutdown.HandOver), 45 * time.Second, handOverGrace}
	finishTransforms = phase{"finish transforms", ofStreams(streamShutdown.FinishTransforms), inboxReserve, shortGrace}
	storeInboxes     = phase{"store inboxes", ofStreams(streamShutdown.StoreInboxes), inboxReserve, shortGrace}
	awaitPeers       = phase{"await peers", ofStreams(streamShutdown.AwaitPeers), inboxReserve, shortGrace}
	closeStreams     = phase{"close streams", (*shutdown).closeStreams, 20 * time.Second, 0}
	sendQueued       = phase{"send queued", (*shutdown).sendQueued, 15 * time.Second, shortGrace}
	closeStores      = phase{"close stores", (*shutdown).closeStores, overtime, 0}
)

var (
	// usualPhases stop the confirmations first. The confirmed messages are then a fixed set, which the others save.
	usualPhases = []phase{
		finishRequests, stopConfirming, handOver, storeInboxes, awaitPeers, closeStreams, sendQueued, closeStores,
	}
	// askingPhases are for transforms that ask services. A service may flush before it responds, so confirmations
	// continue until the transforms have finished the messages that they already have.
	askingPhases = []phase{
		finishRequests, handOver, finishTransforms, stopConfirming, storeInboxes, awaitPeers,
		closeStreams, sendQueued, closeStores,
	}
)

const (
	// overtime is how long a step may take to return after its context has ended.
	overtime = 5 * time.Second
	// clientEventTime is how long the disconnect events may delay the first phase.
	clientEventTime = 5 * time.Second
	// includedDrainTime is how much of a component's DrainTime the deadline includes. It suits a default webhook.
	includedDrainTime = 15 * time.Second
)

// shutdown is one run of the phases.
type shutdown struct {
	node     *Node
	deadline time.Time
	reserve  time.Duration  // of the current phase
	streams  streamShutdown // nil without JetStream, and once that has stopped
}

type streamShutdown = wiring.StreamShutdown

// Shutdown stops all components and returns when they have stopped, or after [wiring.ShutdownTimeout]. It may be called
// more than once.
func (n *Node) Shutdown() {
	n.shutdown.Do(func() {
		n.cancel()
		s := &shutdown{node: n, deadline: time.Now().Add(wiring.ShutdownTimeout)}
		lock := func() { n.control <- struct{}{} } // never released
		if !s.await("a start, a reload or lame duck mode", s.deadline, lock) {
			return
		}
		s.streams, _ = module.Find[streamShutdown](n.host)
		for _, p := range s.phases() {
			s.runPhase(p)
		}
		s.await("a module's goroutine", s.deadline, n.background.Wait)
	})
}

func (s *shutdown) phases() []phase {
	switch {
	case s.node.broker == nil: // the start has failed early
		return []phase{closeStores}
	case s.streams != nil && s.streams.AsksServices():
		return askingPhases
	}
	return usualPhases
}

func (s *shutdown) runPhase(p phase) {
	s.node.log.Debugf("Shutdown phase: %s", p.name)
	s.reserve = p.reserve
	ctx, cancel := context.WithDeadline(s.node.config.DrainContext, s.phaseEnd())
	defer cancel()
	if p.clientGrace > 0 {
		defer s.disconnectClientsAfter(p.clientGrace)()
	}
	p.run(s, ctx)
}

func (s *shutdown) phaseEnd() time.Time { return s.deadline.Add(-s.reserve) }

// await runs a step, and reports whether it has returned by a time. If not, the step is left running and the server
// fails, so that one stuck driver or module cannot keep the other data from being saved.
func (s *shutdown) await(name string, limit time.Time, step func()) bool {
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		step()
	}()
	timeout := time.NewTimer(max(time.Until(limit), time.Second)) // an earlier step may have used up the time
	defer timeout.Stop()
	select {
	case <-returned:
		return true
	case <-timeout.C:
		s.node.fail(fmt.Errorf("the shutdown no longer waits for %s, which has not ended in time", name))
		return false
	}
}

// ofStreams makes a phase of a method, which is left out without JetStream.
func ofStreams(method func(streamShutdown, context.Context)) func(*shutdown, context.Context) {
	return func(s *shutdown, ctx context.Context) {
		if streams := s.streams; streams != nil {
			s.await("JetStream", s.phaseEnd().Add(overtime), func() { method(streams, ctx) })
		}
	}
}

// finishRequests stops the modules that have started after JetStream, since they may need it for their last writes.
func (s *shutdown) finishRequests(ctx context.Context) {
	s.reportClients(ctx)
	s.sendPublications(ctx)
	jetStream := s.node.provided.OwnerOf(reflect.TypeFor[streamShutdown]())
	s.stopUntil(func(c *component) bool { return c.isCore() || c == jetStream })
	s.node.broker.Sessions().StopAccepting()
	if w := s.node.webSockets.Load(); w != nil {
		w.close()
	}
}

// reportClients publishes the disconnect events while transforms, MQTT and streams can still take them.
func (s *shutdown) reportClients(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, clientEventTime)
	defer cancel()
	s.node.broker.Sessions().ReportShutdown(ctx)
}

func (s *shutdown) stopConfirming(ctx context.Context) {
	s.node.broker.Sessions().StopConfirming()
	s.sendPublications(ctx)
}

// sendPublications waits a short time for the messages that transforms have published, while their receivers still run.
func (s *shutdown) sendPublications(ctx context.Context) {
	if s.node.transforms == nil { // the start has failed
		return
	}
	ctx, cancel := context.WithTimeout(ctx, overtime)
	defer cancel()
	s.node.transforms.Flush(ctx)
}

// closeStreams stops JetStream, which declines and counts what it has not stored, and the modules that it needs.
func (s *shutdown) closeStreams(context.Context) {
	s.streams = nil
	contract.Of(s.node.broker).Transforms().CancelIngest() // first: a source waits for its call before it closes
	s.stopUntil((*component).isCore)
}

func (s *shutdown) sendQueued(ctx context.Context) {
	contract.Of(s.node.broker).Peers().Drain(ctx, false)
}

// closeStores stops the rest: the connections, the transforms and the stores.
func (s *shutdown) closeStores(context.Context) { s.stopUntil(func(*component) bool { return false }) }

// stopUntil stops the started components in reverse order, until it meets one that stays.
func (s *shutdown) stopUntil(stays func(*component) bool) {
	for _, c := range slices.Backward(s.node.components) {
		if !c.started {
			continue
		}
		if stays(c) {
			return
		}
		s.stop(c)
	}
}

func (s *shutdown) stop(c *component) {
	began := time.Now()
	ctx, cancel := s.node.retire(c, min(wiring.StopTimeout, time.Until(s.phaseEnd())))
	defer cancel()
	if c.Stop == nil {
		return
	}
	limit, _ := ctx.Deadline()
	if limit.Before(s.phaseEnd()) {
		limit = s.phaseEnd()
	}
	s.await(c.Name, limit.Add(overtime), func() { c.Stop(ctx) })
	if c.DrainTime != nil { // an operator who sets a long timeout wants those requests to finish
		s.deadline = s.deadline.Add(max(time.Since(began)-includedDrainTime, 0))
	}
}
