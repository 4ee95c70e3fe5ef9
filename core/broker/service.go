package broker

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/internal/base/runqueue"
)

// messages pools the arguments of inline handlers.
var messages = sync.Pool{New: func() any { return new(Message) }}

// ServiceOptions describe a [Service]. Every message is valid only during the call that receives it.
type ServiceOptions struct {
	Name string
	// MaxPending bounds the inbox in bytes; default 16 MiB. When it is full, requests are refused. Clients with
	// other messages wait for as long as the service makes progress, as all do at the server's memory budget.
	MaxPending int64
	// Refusal is the response to a refused request; default status 503.
	Refusal Refusal
	// NoEcho keeps the service from receiving its own messages.
	NoEcho bool
	// ReachesServices, if set, says on which subjects the service's messages may reach services of this broker, such as
	// streams. It protects those from a service that sends where its clients ask. Its answers must not change.
	ReachesServices func(subject []byte) bool
	// EverywhereQueue is the queue group of SubscribeEverywhere. If it is set, servers without such a subscription
	// send their messages to one of the servers that have it.
	EverywhereQueue string
	// Handle receives one message after the other, on the service's own goroutine.
	Handle func(m *Message)
	// NonBlocking promises that Handle and Drained neither block nor send. They then run on the publisher's goroutine
	// whenever they are not running already, which saves a copy and a goroutine. The order of messages stays the same.
	NonBlocking bool
	// Try, if set, is offered a client's single message while the inbox is empty, which saves waking the service.
	// It runs on the client's goroutine, must not block, and may overlap with itself and with Handle. If it returns
	// false, Handle gets the message.
	Try func(m *Message) bool
	// Drained, if set, is called on the service's goroutine after Handle has received a batch of messages.
	Drained func()
	// Trace, if set, is called for each traced message on the publisher's goroutine. It returns what a stream would
	// do with the message, or nil, and must change nothing. The service then gets no trace-only messages, and gets
	// other traced messages with tracing disabled in their header.
	Trace func(m *Message) *StreamTrace
}

// Refusal is the header block and body of a response.
type Refusal struct{ Header, Body []byte }

const defaultInboxSize = 16 << 20

var overloaded = Refusal{Header: []byte("NATS/1.0 503 Service Overloaded\r\n\r\n")}

// Service is an in-process client. It subscribes and publishes in any account, and receives messages through a
// bounded inbox. All methods are safe for concurrent use.
type Service struct {
	endpoint
	options ServiceOptions
	inbox   inbox
	refused atomic.Int64
}

// NewService adds a service. Close removes it.
func (b *Broker) NewService(o ServiceOptions) (*Service, error) {
	setDefault(&o.MaxPending, defaultInboxSize)
	if o.Refusal.Header == nil {
		o.Refusal = overloaded
	}
	s := &Service{options: o}
	s.inbox.handle, s.inbox.drained = o.Handle, o.Drained
	s.inbox.target = &s.target
	s.inbox.direct = o.NonBlocking
	s.inbox.pending = s.Target().Pending
	limits := &outbox.Limits{MaxPending: o.MaxPending, Refuse: true}
	if !o.NonBlocking {
		limits.Pool = &b.dispatcher.Budgets().Server().Inboxes
	}
	s.init(b, delivery.TargetConfig{
		Kind: delivery.KindService, Transport: &s.inbox, Framer: inboxFramer{}, Limits: limits,
		Owner: (*serviceReceiver)(s), Service: (*serviceReceiver)(s),
	})
	s.echo, s.reachesServices = !o.NoEcho, o.ReachesServices
	return s, b.endpoints.add(&s.endpoint, s.Close)
}

// Name returns the service's name.
func (s *Service) Name() string { return s.options.Name }

// Refused returns the number of messages that found the inbox full.
func (s *Service) Refused() int64 { return s.refused.Load() }

// Subscribe subscribes in an account. queue may be empty.
func (s *Service) Subscribe(accountName, subject, queue string) error {
	return s.subscribe(accountName, delivery.SubscriptionConfig{Subject: subject, Queue: queue})
}

// SubscribeLocal is Subscribe without a queue group, for a subscription that other servers do not learn of.
func (s *Service) SubscribeLocal(accountName, subject string) error {
	return s.subscribe(accountName, delivery.SubscriptionConfig{Subject: subject, LocalOnly: true})
}

// SubscribeTagged is Subscribe with a tag, which matching messages carry. Subscribing again replaces the tag.
func (s *Service) SubscribeTagged(tag uint32, accountName, subject, queue string) error {
	return s.subscribe(accountName, delivery.SubscriptionConfig{Subject: subject, Queue: queue, Key: tagKey(tag)})
}

// SubscribeEverywhere is SubscribeTagged in all current and future accounts, until the service is closed. It does not
// match subjects that one of the exceptions matches; these may have wildcards.
func (s *Service) SubscribeEverywhere(tag uint32, name string, except ...string) error {
	config := delivery.SubscriptionConfig{Subject: name, Queue: s.options.EverywhereQueue, Key: tagKey(tag)}
	return s.broker.dispatcher.SubscribeGlobal(&s.target, config, except)
}

// Answer is Send for the responses that Try gives to m, in its account. If the goroutine also serves other clients,
// small responses are written once all of them have been served.
func (s *Service) Answer(m *Message, batch []Outgoing) error {
	return s.send(m.Account, batch, func(source *delivery.Source) { source.DeferWrites(m.pollBatch) })
}

// Close removes the service. Messages in its inbox are lost.
func (s *Service) Close() {
	sent, pending := s.target.Outbox().Stats()
	lost := sent.Messages - s.inbox.handled.Load()
	if s.close() && s.target.IsStream() && pending > 0 && lost > 0 {
		s.broker.dispatcher.Drops().Report(drops.StreamClosed, lost, s.target.ID(), func() string {
			return s.options.Name + ": it has ended on this server"
		})
	}
}

func tagKey(tag uint32) []byte { return delivery.TagKey(tag) }

// serviceReceiver is a service in the roles of [delivery.Service] and [outbox.Owner].
type serviceReceiver Service

func (r *serviceReceiver) Try(frame []byte, batch *netio.PollBatch) bool {
	if r.options.Try == nil || !r.target.Outbox().Idle() {
		return false
	}
	m := messages.Get().(*Message)
	defer messages.Put(m)
	m.pollBatch = batch
	handled := readFrame(frame, m) == len(frame) && r.options.Try(m)
	m.pollBatch = nil
	if handled {
		r.inbox.handled.Add(1)
	}
	return handled
}

// RunInTurns and SendIn are for package contract.
func (r *serviceReceiver) RunInTurns() { r.target.Outbox().RunInTurns(&r.broker.turns) }

func (r *serviceReceiver) SendIn(t *runqueue.Turn, accountName string, batch []Outgoing) error {
	return r.send(accountName, batch, func(source *delivery.Source) { source.InTurn(t) })
}

func (r *serviceReceiver) AllRequests(bufs [][]byte) bool {
	for _, frames := range bufs { // each has whole frames
		for len(frames) >= frameHeaderSize {
			n := readLengths(frames)
			if n.reply == 0 {
				return false
			}
			frames = frames[min(n.frameSize(), len(frames)):]
		}
	}
	return true
}

func (r *serviceReceiver) Refuse(bufs [][]byte) {
	type request struct {
		account, reply string
		counts         bool // as a drop, if the response has no receiver
	}
	var requests []request
	var m Message
	var lost int64
	frames := bytes.Join(bufs, nil)
	for n := readFrame(frames, &m); n > 0; n = readFrame(frames, &m) {
		frames = frames[n:]
		r.refused.Add(1)
		if len(m.Reply) > 0 {
			requests = append(requests, request{m.Account, string(m.Reply), r.target.CountsDrops(m.Tag)})
		} else if r.target.CountsDrops(m.Tag) {
			lost++
		}
	}
	if lost > 0 {
		r.reportLost(m.Account, lost)
	}
	if len(requests) == 0 {
		return
	}
	go func() { // the caller is a publisher in the middle of a write
		refusal, mayRefuse := r.options.Refusal, r.target.MayRefuse()
		for _, q := range requests {
			if q.counts && !r.broker.Interested(q.account, q.reply) { // as behind a stream import
				r.reportLost(q.account, 1)
			}
			if q.counts && !mayRefuse {
				continue
			}
			response := delivery.BuildMessage(nil, q.account, []byte(q.reply), nil, refusal.Header, refusal.Body)
			response.MarkDelegated()
			if err := r.publish(response); errors.Is(err, ErrClosed) {
				return
			}
		}
	}()
}

// reportLost counts refused messages whose publishers get no response.
func (r *serviceReceiver) reportLost(account string, lost int64) {
	cause, reason := drops.InboxFull, "its inbox is full"
	if r.target.Closed() {
		cause = drops.StreamClosed
		reason = "it has ended on this server"
	}
	r.broker.dispatcher.Drops().Report(cause, lost, r.target.ID(), func() string {
		return fmt.Sprintf("%s in account %q: %s", r.options.Name, account, reason)
	})
}

// PublishTo publishes a message that only one receiver gets.
func (r *serviceReceiver) PublishTo(t *delivery.Target, account, subject string, body []byte) error {
	return r.publishWith(delivery.BuildMessage(nil, account, []byte(subject), nil, nil, body),
		func(source *delivery.Source, m *delivery.Message) { source.PublishTo(t, m) })
}

func (r *serviceReceiver) Traces() bool { return r.options.Trace != nil }

func (r *serviceReceiver) Trace(key []byte, m *delivery.Message) *msgtrace.Stream {
	public := publicMessage(m)
	if len(key) == tagSize {
		public.Tag = binary.LittleEndian.Uint32(key)
	}
	return (*msgtrace.Stream)(r.options.Trace(&public))
}

// An inbox refuses instead of overflowing, has no deadline, and cannot fail.

func (*serviceReceiver) Overflow()                                  {}
func (*serviceReceiver) Overdue(outbox.QueueStats) bool             { return true }
func (*serviceReceiver) Recovered(outbox.QueueStats, time.Duration) {}
func (*serviceReceiver) WriteFailed(error)                          {}
