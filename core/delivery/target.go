package delivery

import (
	"encoding/binary"
	"sync/atomic"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery/internal/renumber"
	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/sdk/auth"
)

// Target is a receiver of messages: a client, a service or another server. It is safe for concurrent use.
type Target struct {
	id         uint64
	kind       Kind
	framer     Framer      // nil for the NATS client protocol
	subscriber Subscriber  // nil unless the target is a client
	encoder    Encoder     // framer, if that is one
	service    Service     // nil unless the target is a service
	peer       *Peer       // nil unless the target is another server
	bundles    *bundleKeys // nil unless the target is a stream
	pins       *pins       // likewise
	hold       *activeHold // nil unless the target only stands for a hold
	takesAll   func() bool // see TakeAllWhile
	mayRefuse  func() bool // see RefuseOnlyIf
	out        outbox.Outbox
	sweeper    *sweeper

	readsOriginals  bool // see ReadOriginals
	sendsForOthers  bool // see SendForOthers
	waitsLikeClient bool // see WaitLikeClient
	ignoresDrops    bool // see IgnoreDrops

	sendsMetrics bool // see SendMetrics

	headers      atomic.Bool
	logged       atomic.Bool
	lastDelivery atomic.Int64 // Unix nanoseconds
	closed       atomic.Bool
	backlogged   atomic.Int32                   // its messages in a backlog
	deferred     atomic.Int32                   // its messages in deferred queues
	shifts       atomic.Pointer[renumber.Table] // nil until a hook drops or splits a consumer's delivery
}

// Framer encodes messages for one protocol. A message is encoded once per distinct framer and key, so
// implementations must be comparable and safe for concurrent use.
type Framer interface {
	// AppendFrame appends the encoding of m for the subscription with the given key. It must not keep m.
	AppendFrame(dst, key []byte, m *Message) []byte
}

// Encoder is the framer of a single client, which may depend on the path of a message and may append nothing.
type Encoder interface {
	Framer
	// AppendDelivery is called in place of AppendFrame.
	AppendDelivery(dst, key []byte, m *Message, path Path) []byte
}

// SessionEncoder is the encoder of a client whose session delivers some messages from a stream.
type SessionEncoder interface {
	Encoder
	// DeliversStoredCopy reports whether AppendDelivery would append nothing, because the client gets the stored copy
	// of m instead. The deliver transforms run on that copy.
	DeliversStoredCopy(key []byte, m *Message, path Path) bool
}

// Path says how a message reaches a client.
type Path struct {
	// Source identifies the publisher. The frames of one source reach the client in the order of their encoding.
	Source   uint64
	Own      bool // the client published the message
	Imported bool // it comes through a stream import
}

func (pr *profile) pathTo(d *destination) Path {
	return Path{Source: pr.id(), Own: d.staged.target == pr.own, Imported: d.shadow != nil}
}

// Subscriber is the client connection behind a target. Publishers call it from their own goroutines.
type Subscriber interface {
	// Type, User and Name return the connection type, the authenticated user and the name that the client gave.
	Type() auth.ConnectionType
	User() string
	Name() string
	// Account returns the account that the client is bound to.
	Account() *account.Account
	// Denies reports whether permissions forbid a message on subject for a filtered subscription.
	Denies(sub *Subscription, subject []byte) bool
	// HasDenyList reports whether DeniesStored can be true.
	HasDenyList(sub *Subscription) bool
	// DeniesStored reports whether a deny list covers the subject under which a message is stored.
	DeniesStored(sub *Subscription, subject []byte) bool
	// TracksReplies reports whether Delivering must see every message, to permit responses.
	TracksReplies() bool
	// Delivering is called before a delivery, at least while TracksReplies or Target.Logged is true.
	Delivering(sub *Subscription, subject []byte, m *Message)
	// Expire removes a subscription that has reached its message limit.
	Expire(sub *Subscription)
	// BacklogFull closes the connection, because a message for it cannot wait for its account's transforms.
	BacklogFull(cause error)
}

// Service is the in-process receiver behind a target. Its frames are those of the target's framer.
type Service interface {
	// Try offers a single frame on the publisher's goroutine, and reports whether it was handled. It must not block.
	// Responses may be deferred to the end of batch, if that is not nil.
	Try(frame []byte, batch *netio.PollBatch) bool
	// Refuse receives the frames that did not fit into the service's queue, or came after a stream closed it.
	Refuse(bufs [][]byte)
	// AllRequests reports whether each of the frames has a reply subject, on which it would learn of a refusal.
	AllRequests(bufs [][]byte) bool
	// Traces reports whether the service takes part in message traces.
	Traces() bool
	// Trace returns what a stream would do with m, or nil. key is that of the subscription.
	Trace(key []byte, m *Message) *msgtrace.Stream
}

// TargetConfig describes a [Target].
type TargetConfig struct {
	Kind       Kind
	Transport  outbox.Transport
	Owner      outbox.Owner
	Limits     *outbox.Limits
	Framer     Framer     // nil for the NATS client protocol
	Subscriber Subscriber // for KindClient
	Service    Service    // for KindService
}

// Init prepares the target and gives it the next connection ID.
func (t *Target) Init(d *Dispatcher, c TargetConfig) {
	t.id, t.kind = d.lastID.Add(1), c.Kind
	t.framer, t.subscriber, t.service = c.Framer, c.Subscriber, c.Service
	t.encoder, _ = c.Framer.(Encoder)
	t.sweeper = &d.sweeper
	t.out.Init(c.Transport, c.Owner, c.Limits, d.config.Clock)
}

// SetEncoder replaces the framer of a client that has no subscription yet.
func (t *Target) SetEncoder(e Encoder) { t.framer, t.encoder = e, e }

// ID returns the connection ID, which is unique in the dispatcher and increases.
func (t *Target) ID() uint64 { return t.id }

// Service returns the service behind the target, or nil.
func (t *Target) Service() Service { return t.service }

// Kind returns the target's kind.
func (t *Target) Kind() Kind { return t.kind }

// Outbox returns the target's output queue.
func (t *Target) Outbox() *outbox.Outbox { return &t.out }

// Headers reports whether the target receives header blocks, or only bodies.
func (t *Target) Headers() bool { return t.headers.Load() }

// SetHeaders sets whether the target receives header blocks.
func (t *Target) SetHeaders(on bool) { t.headers.Store(on) }

// Logged reports whether the target's protocol is written to the trace log.
func (t *Target) Logged() bool { return t.logged.Load() }

// SetLogged sets whether the target's protocol is written to the trace log.
func (t *Target) SetLogged(on bool) { t.logged.Store(on) }

// LastDelivery returns the approximate time of the latest delivery, in Unix nanoseconds.
func (t *Target) LastDelivery() int64 { return t.lastDelivery.Load() }

// MarkClosed lets sources forget the target. Its subscriptions must have been removed.
func (t *Target) MarkClosed() {
	t.closed.Store(true)
	if t.pins != nil {
		t.pins.close()
	}
	t.sweeper.targetClosed()
}

// Closed reports whether MarkClosed was called.
func (t *Target) Closed() bool { return t.closed.Load() }

// IsStream reports whether the target is the service of a stream.
func (t *Target) IsStream() bool { return t.bundles != nil }

// TakeAllWhile gives a service all messages of its queue groups that enter at this server, instead of its share, while
// a condition holds. That is asked for each message, and must not block. The call must precede the subscriptions.
func (t *Target) TakeAllWhile(condition func() bool) { t.takesAll = condition }

// ReadOriginals lets a service receive stored messages and their copies, even if deliver transforms select them. It
// must precede the service's subscriptions.
func (t *Target) ReadOriginals() { t.readsOriginals = true }

// IgnoreDrops declares that a service recovers whatever its inbox refuses, so that nothing counts as dropped. It must
// precede the target's subscriptions.
func (t *Target) IgnoreDrops() { t.ignoresDrops = true }

// RefuseOnlyIf sets the condition of MayRefuse. It must be called before the target subscribes.
func (t *Target) RefuseOnlyIf(condition func() bool) { t.mayRefuse = condition }

// MayRefuse reports whether publishers may be told that the target has not taken their messages. It may block.
func (t *Target) MayRefuse() bool { return t.mayRefuse == nil || t.mayRefuse() }

// CountsDrops reports whether a message that a service misses on a subscription with this tag is lost. For a stream
// that holds only for publishes: its consumers recover from a lost acknowledgement or flow control response.
func (t *Target) CountsDrops(tag uint32) bool {
	if t.bundles == nil {
		return !t.ignoresDrops
	}
	return tag == binary.LittleEndian.Uint32(t.bundles.plain) || tag == binary.LittleEndian.Uint32(t.bundles.bundle)
}
