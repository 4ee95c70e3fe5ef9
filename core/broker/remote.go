package broker

import (
	"sync"
	"time"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/netio/outbox"
)

// Framer encodes messages for a [Remote]. A message is encoded once per distinct framer and key, so implementations
// must be comparable with == and safe for concurrent use.
//
// Deprecated: only [Remote] uses it.
type Framer interface {
	// AppendFrame appends the encoding of m for the subscription with the given key. It must not keep m.
	AppendFrame(dst []byte, key []byte, m *Message) []byte
}

// RemoteOptions describe a [Remote].
//
// Deprecated: only [Remote] uses it.
type RemoteOptions struct {
	Kind      Kind // router, gateway or leaf
	Transport Transport
	Framer    Framer
	// Origin identifies the other server and must not be 0. Messages from an origin are not sent back to it.
	Origin     uint64
	MaxPending int64         // bytes; default Options.MaxPending
	Deadline   time.Duration // write deadline; default Options.WriteDeadline
	// Gone is called once when the remote is closed.
	Gone func(CloseReason)
}

// Remote is a link to another system over a custom transport and framer. It holds that system's weighted interest and
// publishes its messages. All methods are safe for concurrent use.
//
// Deprecated: connect another system as a client or leaf node, or through a [Service].
type Remote struct {
	endpoint
	gone func(CloseReason)
}

// NewRemote adds a remote. Close removes it.
//
// Deprecated: connect another system as a client or leaf node, or through a [Service].
func (b *Broker) NewRemote(o RemoteOptions) (*Remote, error) {
	setDefault(&o.MaxPending, b.options.MaxPending)
	setDefault(&o.Deadline, b.options.WriteDeadline)
	r := &Remote{gone: o.Gone}
	config := delivery.TargetConfig{
		Kind: delivery.Kind(o.Kind), Transport: o.Transport, Owner: (*remoteOwner)(r),
		Limits: &outbox.Limits{MaxPending: o.MaxPending, Deadline: o.Deadline},
	}
	if o.Framer != nil {
		config.Framer = publicFramer{o.Framer}
	}
	r.init(b, config)
	r.origin = o.Origin
	return r, b.endpoints.add(&r.endpoint, r.Close)
}

// Subscribe adds interest for weight members of a queue group, which may be empty. key is passed to the framer.
// Subscribing again replaces weight and key.
func (r *Remote) Subscribe(accountName, subject, queue string, weight int, key []byte) error {
	return r.subscribe(accountName, delivery.SubscriptionConfig{Subject: subject, Queue: queue, Weight: weight, Key: key})
}

// Close removes the remote and interrupts its transport. Queued output is lost.
func (r *Remote) Close() { r.closeFor(ServerShutdown) }

func (r *Remote) closeFor(reason CloseReason) {
	if r.close() && r.gone != nil {
		r.gone(reason)
	}
}

// remoteOwner is a remote in the role of [outbox.Owner].
type remoteOwner Remote

func (r *remoteOwner) Overflow()                                  { (*Remote)(r).closeFor(SlowPending) }
func (r *remoteOwner) WriteFailed(error)                          { (*Remote)(r).closeFor(WriteError) }
func (r *remoteOwner) Recovered(outbox.QueueStats, time.Duration) {}

func (r *remoteOwner) Overdue(outbox.QueueStats) (keep bool) {
	if keep = r.broker.options.WriteTimeout == RetryWrites; !keep {
		(*Remote)(r).closeFor(SlowDeadline)
	}
	return keep
}

// messages pools the arguments of framers and inline handlers.
var messages = sync.Pool{New: func() any { return new(Message) }}

// publicFramer adapts a [Framer] to package delivery.
type publicFramer struct{ framer Framer }

func (f publicFramer) AppendFrame(dst, key []byte, m *delivery.Message) []byte {
	public := messages.Get().(*Message)
	defer messages.Put(public)
	*public = publicMessage(m)
	return f.framer.AppendFrame(dst, key, public)
}
