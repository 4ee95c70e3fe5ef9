package directget

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// inlineDirectGet enables the fast path that serves a get for the last message of a literal subject on the requester's
// goroutine, which saves waking the service goroutine. If the store is slow or fails, the service goroutine serves it.
var inlineDirectGet = fastpath.Enabled("inline-direct-get")

// QueueGroup lets a stream and its mirrors share the requests.
const QueueGroup = "_sys_"

// Tags of the two subscriptions.
const (
	tagGet     uint32 = iota // the body says what to get
	tagGetLast               // the subject of the request ends with the subject whose last message to get
)

// Service serves direct gets from one stream. It has its own broker service, so publishers never wait for readers.
type Service struct {
	env       *env.Stream
	stream    *engine.Stream
	replica   Replica // zero unless the stream is one
	service   *broker.Service
	ctx       context.Context // canceled by Close
	cancel    context.CancelFunc
	impatient context.Context // ctx for reads on shared goroutines; see errWouldWait
	detached  detachedGets
	groups    groupQueue
	responder responder      // of the service goroutine
	deadline  sharedDeadline // of inline gets

	workingSince atomic.Int64 // Unix nanoseconds; 0 while the service goroutine is idle

	handled atomic.Int64 // requests so far, including inline gets
	awaited int64        // requests that had arrived when a follower last waited; owned by the service goroutine
}

// Start serves the direct gets addressed to the stream called name. That is the stream's own name or, for a mirror,
// the name of its upstream.
func Start(e *env.Stream, stream *engine.Stream, name string) (*Service, error) {
	return start(&Service{env: e, stream: stream}, name)
}

// Replica tells a service about the replica that it reads.
type Replica struct {
	Leads func() bool
	// MayBeDeposed reports that a leader has reason to doubt its role.
	MayBeDeposed func() bool
	// WaitReadable waits briefly until a follower has applied the messages that it has received.
	WaitReadable func(context.Context)
}

// StartOnReplica is Start for a replica of a stream.
func StartOnReplica(e *env.Stream, stream *engine.Stream, name string, r Replica) (*Service, error) {
	return start(&Service{env: e, stream: stream, replica: r}, name)
}

// following reports whether the service reads a replica that may lag.
func (s *Service) following() bool { return s.replica.Leads != nil && !s.replica.Leads() }

func start(s *Service, name string) (*Service, error) {
	e := s.env
	s.responder.Service = s
	options := broker.ServiceOptions{
		Name: "direct gets of " + e.Name, Handle: s.responder.handle, Drained: s.drained,
	}
	if inlineDirectGet {
		options.Try = s.tryInline
	}
	var err error
	if s.service, err = e.Broker.NewService(options); err != nil {
		return nil, err
	}
	service := contract.ServiceOf(s.service)
	service.SendForOthers()
	if name == e.Name { // a mirror lags behind its upstream, and delivery tells the two apart by this call
		service.TakeAllWhile(s.takesAll)
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.impatient = impatient(s.ctx)
	err = errors.Join(
		s.service.SubscribeTagged(tagGet, e.Account, wire.DirectGetPrefix+name, QueueGroup),
		s.service.SubscribeTagged(tagGetLast, e.Account, wire.DirectGetPrefix+name+".>", QueueGroup))
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func (s *Service) drained() {
	s.responder.finish()
	s.startGroup()
	s.workingSince.Store(0)
}

// Close stops serving and interrupts reads in progress.
func (s *Service) Close() {
	s.cancel()
	s.service.Close()
	s.groups.done.Wait()
	s.detached.done.Wait()
}

// inlineResponders are the responders of inline gets, any number of which may run at once.
var inlineResponders = sync.Pool{New: func() any { return new(responder) }}

// tryInline serves a request on the requester's goroutine if it can, and reports whether it did.
func (s *Service) tryInline(m *broker.Message) bool {
	if m.Tag != tagGetLast || len(m.Reply) == 0 || len(m.Payload) > 0 || subject.HasWildcard(subject.View(m.Subject)) ||
		s.following() {
		return false
	}
	if s.groups.running.Load() > 0 { // it would overtake them
		return false
	}
	r := inlineResponders.Get().(*responder)
	defer inlineResponders.Put(r)
	r.Service, r.inline = s, m
	q := engine.Lookup{Select: engine.Latest, Filters: []string{subject.View(wantedSubject(m.Subject))}, Now: true}
	served := r.getOne(s.deadline.context(s.impatient, time.Now()), m.Reply, &q, false)
	r.finish()
	r.Service, r.inline = nil, nil
	if served {
		s.handled.Add(1)
	}
	return served
}

// inlineTimeout is the least time that an inline get may wait for a local store; the most is twice that.
const inlineTimeout = 5 * time.Millisecond

// sharedDeadline gives one context to all inline gets that start at about the same time. A timer for each would cost
// more than most of the gets.
type sharedDeadline struct {
	mu      sync.Mutex
	ctx     context.Context
	cancel  context.CancelFunc // never called: the context ends by itself or with its parent
	created time.Time
}

// context returns a context that ends after one to two times inlineTimeout. parent must be the same in every call,
// and now is real time, as contexts use.
func (d *sharedDeadline) context(parent context.Context, now time.Time) context.Context {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ctx == nil || now.Sub(d.created) >= inlineTimeout {
		d.ctx, d.cancel = context.WithTimeout(parent, 2*inlineTimeout)
		d.created = now
	}
	return d.ctx
}
