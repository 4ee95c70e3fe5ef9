package node

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/wiring"
	"github.com/trellismq/trellis/plugins/module"
)

// phase is one step of a shutdown.
type phase struct {
	name string // as in the manual
	run  func(*shutdown, context.Context)
	// newTimer gives this phase and those after it their own time limit.
	newTimer bool
	// clientGrace is how long the phase may take before the clients are disconnected. With 0 they stay.
	clientGrace time.Duration
}

var (
	finishRequests = phase{name: "finish requests", run: (*shutdown).finishRequests}
	stopConfirming = phase{name: "stop confirming", run: (*shutdown).stopConfirming}
	// Clients that stay for a usual handover get their last acknowledgements from the new leaders.
	handOver         = phase{"hand over", ofStreams(wiring.StreamShutdown.HandOver), true, time.Second}
	finishTransforms = phase{
		"finish transforms", ofStreams(wiring.StreamShutdown.FinishTransforms), false, wiring.ClientGrace,
	}
	storeInboxes = phase{"store inboxes", ofStreams(wiring.StreamShutdown.StoreInboxes), false, wiring.ClientGrace}
	awaitPeers   = phase{"await peers", ofStreams(wiring.StreamShutdown.AwaitPeers), false, wiring.ClientGrace}
	closeStreams = phase{name: "close streams", run: (*shutdown).closeStreams}
	sendQueued   = phase{"send queued", (*shutdown).sendQueued, true, wiring.ClientGrace}
	closeStores  = phase{name: "close stores", run: (*shutdown).closeStores}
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

// shutdown is one run of the phases. It holds the control lock.
type shutdown struct {
	node    *Node
	streams wiring.StreamShutdown // nil without JetStream, and once that has stopped
}

// Shutdown stops all components and returns when they have stopped. It may be called more than once.
func (n *Node) Shutdown() {
	n.shutdown.Do(func() {
		n.cancel()
		n.control <- struct{}{} // never released
		s := &shutdown{node: n}
		s.streams, _ = module.Find[wiring.StreamShutdown](n.host)
		began := time.Now()
		for _, p := range s.phases() {
			if p.newTimer {
				began = time.Now()
			}
			s.runPhase(began.Add(wiring.BacklogTimeout), p)
			if p.name == handOver.name {
				began = time.Now()
			}
		}
		n.background.Wait()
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

func (s *shutdown) runPhase(deadline time.Time, p phase) {
	ctx, cancel := context.WithDeadline(s.node.config.DrainContext, deadline)
	defer cancel()
	if p.clientGrace > 0 {
		defer s.disconnectClientsAfter(p.clientGrace)()
	}
	p.run(s, ctx)
}

// ofStreams makes a phase of a method, which is left out without JetStream.
func ofStreams(method func(wiring.StreamShutdown, context.Context)) func(*shutdown, context.Context) {
	return func(s *shutdown, ctx context.Context) {
		if s.streams != nil {
			method(s.streams, ctx)
		}
	}
}

// finishRequests stops the modules that have started after JetStream, since they may need it for their last writes.
func (s *shutdown) finishRequests(context.Context) {
	jetStream := s.node.provided.OwnerOf(reflect.TypeFor[wiring.StreamShutdown]())
	s.stopUntil(func(c *component) bool { return c.isCore() || c == jetStream })
	s.node.broker.Sessions().StopAccepting()
}

func (s *shutdown) stopConfirming(context.Context) { s.node.broker.Sessions().StopConfirming() }

// closeStreams stops JetStream, which declines and counts what it has not stored, and the modules that it needs.
func (s *shutdown) closeStreams(context.Context) {
	s.streams = nil
	s.stopUntil((*component).isCore)
}

func (s *shutdown) sendQueued(ctx context.Context) {
	s.node.broker.Sessions().Dispatcher().DrainPeers(ctx)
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
		s.node.retire(c)
		c.stop()
	}
}
