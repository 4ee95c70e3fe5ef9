package streamlist

import (
	"context"
	"encoding/json"
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/core/mesh/routing"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/logf"
	"github.com/trellismq/trellis/internal/base/wait"
)

const (
	// checkInterval is the time between two looks at the routes, and the least between two requests to one server.
	checkInterval = time.Second
	// firstListTimeout bounds the wait of Await, which looks every firstListPoll.
	firstListTimeout = 5 * time.Second
	firstListPoll    = 10 * time.Millisecond
	// maxUnlistedChecks is how often in a row JetStream may run without a publisher before the lists are dropped.
	maxUnlistedChecks = 10
	// inboxSize bounds the updates that wait, in bytes. All servers may send their lists at once.
	inboxSize = 256 << 20
)

// Config is the configuration of a [Subscriber].
type Config struct {
	Broker *broker.Broker
	Clock  clock.Clock
	Log    logf.Logger
	// Peers returns the servers to which this one has a route.
	Peers func() []routing.Server
	// HasJetStream reports whether this server runs JetStream itself. A reload may change that.
	HasJetStream func() bool
}

// Subscriber gives the core the streams of the cluster, from the time that this server has routes but no JetStream.
// It is safe for concurrent use.
type Subscriber struct {
	config   Config
	ctx      context.Context // ends at Close
	cancel   context.CancelFunc
	waitOver atomic.Bool // a list has been complete, or Await has given up

	mu             wait.Mutex      // guards the fields below
	service        *broker.Service // nil until it has subscribed
	lists          lists
	unlistedChecks int // see maxUnlistedChecks
}

// NewSubscriber starts a subscriber.
func NewSubscriber(c Config) *Subscriber {
	s := &Subscriber{config: c, lists: lists{
		core:     contract.Of(c.Broker).Streams(),
		byServer: make(map[string]*list), locations: make(map[string]leaderqueue.Location),
	}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	go func() {
		for wait.SleepOn(s.ctx, c.Clock, checkInterval) {
			s.requestLists()
			s.dropUnmaintainedLists()
		}
	}()
	return s
}

// Close stops the subscriber. The core keeps the streams, so that no waiting message is acknowledged.
func (s *Subscriber) Close() {
	s.cancel()
	s.mu.Lock()
	service := s.service
	s.mu.Unlock()
	if service != nil {
		service.Close()
	}
}

// Await waits for the first list, if a server can be expected to send one. If none arrives, it waits never again.
func (s *Subscriber) Await() {
	if s.waitOver.Load() || s.config.HasJetStream() {
		return
	}
	deadline := s.config.Clock.Now().Add(firstListTimeout)
	for s.requestLists() && !s.waitOver.Load() && wait.SleepOn(s.ctx, s.config.Clock, firstListPoll) {
		if s.config.Clock.Now().After(deadline) {
			s.giveUpWaiting()
		}
	}
}

func (s *Subscriber) giveUpWaiting() {
	wasOver := s.waitOver.Swap(true)
	if !wasOver {
		s.config.Log.Warnf("No JetStream server has sent its list of streams, so MQTT's acknowledgements do not wait "+
			"for streams. Check that the routes' permissions allow %q.", "$SYS.STREAMS.>")
	}
}

// requestLists asks for the lists that are outdated, and reports whether any server can be expected to send its list.
func (s *Subscriber) requestLists() (isExpected bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.subscribeLocked() {
		return false
	}
	for _, peer := range s.config.Peers() {
		switch {
		case s.publishes(peer):
			isExpected = true
			s.requestLocked(peer.ID)
		case peer.Replicates && !peer.Complete: // the system account may have a connection of its own
			isExpected = true
		}
	}
	return isExpected
}

// subscribeLocked subscribes to updates if this server needs them, and reports whether it is subscribed.
func (s *Subscriber) subscribeLocked() bool {
	b := s.config.Broker
	switch {
	case s.ctx.Err() != nil:
		return false
	case s.service != nil:
		return true
	case s.config.HasJetStream(), b.SystemAccount() == "", len(s.config.Peers()) == 0:
		return false
	}
	service, err := b.NewService(broker.ServiceOptions{Name: "stream list", MaxPending: inboxSize, Handle: s.handle})
	if err != nil { // the server is stopping
		return false
	}
	if err := service.Subscribe(b.SystemAccount(), updateSubject, ""); err != nil {
		s.config.Log.Debugf("Cannot subscribe to the cluster's list of streams: %v", err)
		service.Close()
		return false
	}
	s.service = service
	return true
}

// publishes reports whether a server has a publisher that this one can reach.
func (s *Subscriber) publishes(peer routing.Server) bool {
	b := s.config.Broker
	return peer.Replicates && b.Listens(b.SystemAccount(), listSubject(peer.ID), "")
}

// requestLocked asks a server for its list, if that is outdated.
func (s *Subscriber) requestLocked(server string) {
	now := s.config.Clock.Now()
	l := s.lists.of(server, now)
	if l.state != outdated || now.Sub(l.asked) < checkInterval {
		return
	}
	l.asked = now
	_ = s.service.Publish(s.config.Broker.SystemAccount(), listSubject(server), "", nil, nil) // it is repeated
}

// dropUnmaintainedLists forgets all streams if JetStream now runs only on servers that send no list, such as
// nats-server or an earlier release. A stream that they delete would otherwise hold up its devices for ever.
func (s *Subscriber) dropUnmaintainedLists() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.lists.byServer) == 0 {
		return
	}
	b, peers := s.config.Broker, s.config.Peers()
	servesAPI := func(name string) bool { return b.Listens(name, "$JS.API.>", contract.APIQueue) }
	isServed := servesAPI(account.Default) || servesAPI(b.SystemAccount()) ||
		slices.ContainsFunc(peers, func(peer routing.Server) bool { return peer.JetStream })
	if !isServed || slices.ContainsFunc(peers, s.publishes) {
		s.unlistedChecks = 0
		return
	}
	s.unlistedChecks++
	if s.unlistedChecks >= maxUnlistedChecks {
		s.lists.drop(func(*list) bool { return true })
	}
}

func (s *Subscriber) handle(m *broker.Message) {
	var u update
	isInvalid := func(pattern string) bool { return !subject.ValidSubscription(pattern) }
	if err := json.Unmarshal(m.Body(), &u); err != nil || slices.ContainsFunc(u.Stream.Subjects, isInvalid) {
		s.config.Log.Warnf("Ignoring an invalid message on %q", updateSubject)
		return
	}
	isSender := func(peer routing.Server) bool { return peer.ID == u.Server }
	if !slices.ContainsFunc(s.config.Peers(), isSender) { // a site must not wait for the streams of its hub
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch s.lists.apply(&u, s.config.Clock.Now()) {
	case outdated:
		s.requestLocked(u.Server)
	case complete:
		s.lists.core.UseRemote()
		s.waitOver.Store(true)
	case loading:
	}
}
