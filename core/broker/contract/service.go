package contract

import (
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/internal/base/runqueue"
)

// Service is the part of a [broker.Service] that only built-in modules may use. Set its options before the service
// subscribes or sends.
type Service struct{ target *delivery.Target }

// ServiceOf returns that part of a service.
func ServiceOf(s *broker.Service) Service { return Service{(*delivery.Target)(s.Target())} }

// SendForOthers declares that the service sends where users ask. Its messages then reach no receiver as a command.
func (s Service) SendForOthers() { s.target.SendForOthers() }

// WaitLikeClient makes the service's sends wait for congested receivers, such as a stream with a full inbox.
func (s Service) WaitLikeClient() { s.target.WaitLikeClient() }

// ReadOriginals lets the service receive stored messages and their copies, even if deliver transforms select them.
// Users must not be able to guess the subjects of its subscriptions. It must pass what it shows to users, and what it
// stores, through a [Transforms.Delegate].
func (s Service) ReadOriginals() { s.target.ReadOriginals() }

// IgnoreDrops declares that the service recovers whatever its inbox refuses, so that nothing counts as dropped.
func (s Service) IgnoreDrops() { s.target.IgnoreDrops() }

// TakeAllWhile gives the service all messages of its queue groups that enter at this server, while a condition holds.
// The condition is asked for each message, and must not block.
func (s Service) TakeAllWhile(condition func() bool) { s.target.TakeAllWhile(condition) }

// TakeBundles makes the service a stream. On its subscriptions with tag, it gets the parts of a split message together,
// as a bundle with bundleTag.
func (s Service) TakeBundles(tag, bundleTag uint32) { s.target.TakeBundles(tag, bundleTag) }

// NeedsIngest reports whether the messages that a stream is handling must pass ingest transforms.
func (s Service) NeedsIngest() bool { return s.target.NeedsIngest() }

// AcquireIngest returns the pipeline for the messages that a stream is handling. The caller must release it unless it
// is nil. It reports false if the stream has been closed.
func (s Service) AcquireIngest() (p *pipeline.Pipeline, open bool) { return s.target.AcquireIngest() }

// RunInTurns lets the service handle light input on the goroutine of its sender, after that has finished its read. The
// service may block there, but should hand [Service.Turn] over first. See package runqueue.
func (s Service) RunInTurns() { s.receiver().RunInTurns() }

// Turn returns the turn in which the service handles its messages, or nil. Only Handle and Drained may call it.
func (s Service) Turn() *runqueue.Turn { return s.target.Outbox().Turn() }

// receiver is what stands behind the target of a [broker.Service].
type receiver interface {
	RunInTurns()
	SendIn(t *runqueue.Turn, account string, batch []broker.Outgoing) error
	SendAndWait(
		t *runqueue.Turn, p *pipeline.WaitPolicy, g *delivery.Generation, account string, batch []broker.Outgoing,
	) error
}

func (s Service) receiver() receiver { return s.target.Service().(receiver) }

// SendIn is [broker.Service.Send] for a caller that runs in a turn, which may be nil. Small writes wait for its end.
func (s Service) SendIn(t *runqueue.Turn, account string, batch []broker.Outgoing) error {
	return s.receiver().SendIn(t, account, batch)
}

// SendAndWait is SendIn for a goroutine that may block. It returns when the messages have passed their egress hooks,
// and the service's other senders go on meanwhile.
func (s Service) SendAndWait(t *runqueue.Turn, p *pipeline.WaitPolicy, account string, batch []broker.Outgoing) error {
	return s.receiver().SendAndWait(t, p, nil, account, batch)
}

// privateSender is the receiver behind the target of a [broker.Service].
type privateSender interface {
	PublishTo(t *delivery.Target, account, subject string, body []byte) error
}

// PublishTo publishes a message for one client of this server. No other subscriber gets it, whatever it subscribes to.
func (s Service) PublishTo(c *broker.Client, account, subject string, body []byte) error {
	return s.target.Service().(privateSender).PublishTo((*delivery.Target)(c.Target()), account, subject, body)
}

// Deferred returns the number of messages for the service that still wait for export or import transforms.
func (s Service) Deferred() int64 { return s.target.Deferred() }

// RefuseOnlyIf sets the condition under which publishers may learn that the service has not taken their messages.
func (s Service) RefuseOnlyIf(condition func() bool) { s.target.RefuseOnlyIf(condition) }

// Inbox returns the queue of the messages that wait for the service.
func (s Service) Inbox() *outbox.Outbox { return s.target.Outbox() }

// Closed reports whether the service has been closed.
func (s Service) Closed() bool { return s.target.Closed() }

// SuspendEverywhere suspends or resumes, in one account, the subscriptions that a service has in every account. The
// account need not exist yet.
func (c Core) SuspendEverywhere(s *broker.Service, account string, suspend bool) error {
	return c.dispatcher.SuspendGlobal(ServiceOf(s).target, account, suspend)
}

// UnsubscribeEverywhere ends the subscriptions that a service has in every account. The service can still send.
func (c Core) UnsubscribeEverywhere(s *broker.Service) {
	c.dispatcher.UnsubscribeGlobal(ServiceOf(s).target)
}
