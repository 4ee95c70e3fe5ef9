package delivery

import (
	"slices"
	"strings"
	"sync/atomic"

	"github.com/trellismq/trellis/core/delivery/interest"
	"github.com/trellismq/trellis/core/subject"
)

// Subscription is one entry in an account's interest list.
type Subscription struct {
	target  *Target
	account *Account
	subject string
	queue   string
	key     []byte
	origin  uint64
	cluster string    // of the leaf node that has the interest, or ""
	except  *[]string // subjects within subject that a global subscription skips; may be nil

	shadowOf *shadowLink // nil unless this is a shadow subscription
	shadows  atomic.Pointer[[]*Subscription]

	localOnly  bool
	localFirst bool // hides the members of its queue group on other servers
	leaf       bool
	record     interest.Record
	weight     int32
	peerWeight atomic.Int32 // kept apart from weight, for which the list repeats an entry
	streamMark atomic.Bool  // it may lead to a stream of its account; never set on a shadow

	pins     atomic.Int32 // of sources that hold unwritten messages for a queue member
	filtered atomic.Bool
	closed   atomic.Bool
	// hasBucketEnded is set once a placeholder has ended the initial values of its watcher.
	hasBucketEnded atomic.Bool
	// delivered counts the messages of finished batches. It is exact at all times once limit is set.
	delivered atomic.Int64
	limit     atomic.Int64 // 0 for none
}

// SubscriptionConfig describes a [Subscription].
type SubscriptionConfig struct {
	Subject string
	Queue   string // empty for a plain subscription
	Key     []byte // passed to the framer; the sid of a NATS client. It is copied.
	Weight  int    // queue members that the subscription stands for; default 1
	Origin  uint64 // identifies the server that has the interest; 0 for this one

	LocalOnly  bool   // other servers do not learn of the subscription
	PeerWeight int    // queue members on a peer, in place of Weight
	Leaf       bool   // a peer has the interest on behalf of a leaf node
	Cluster    string // of that leaf node, or ""
	StreamMark bool   // the peer has announced that the interest may lead to a stream
}

// NewSubscription returns a subscription that receives nothing until Insert is called.
func NewSubscription(t *Target, a *Account, c SubscriptionConfig) *Subscription {
	s := &Subscription{
		target: t, account: a, subject: c.Subject, queue: c.Queue, key: slices.Clone(c.Key),
		weight: int32(max(c.Weight, 1)), origin: c.Origin, localOnly: c.LocalOnly, leaf: c.Leaf, cluster: c.Cluster,
	}
	s.streamMark.Store(c.StreamMark || s.startsMarked())
	if t.peer == nil && strings.HasPrefix(c.Subject, LoopPrefix) {
		s.localOnly = true
	}
	if t.peer != nil && c.Queue != "" {
		s.key = []byte(c.Queue)
		s.peerWeight.Store(int32(c.PeerWeight))
	}
	return s
}

// Subject returns the subscribed subject.
func (s *Subscription) Subject() string { return s.subject }

// Queue returns the queue group, or "".
func (s *Subscription) Queue() string { return s.queue }

// Key returns the key, which the caller must not change.
func (s *Subscription) Key() []byte { return s.key }

// Weight returns the number of queue members that the subscription stands for.
func (s *Subscription) Weight() int { return int(s.weight) }

// Origin identifies the server that has the interest, 0 for this one.
func (s *Subscription) Origin() uint64 { return s.origin }

// Target returns the receiver.
func (s *Subscription) Target() *Target { return s.target }

// Account returns the account whose interest list holds the subscription.
func (s *Subscription) Account() *Account { return s.account }

// IsShadow reports whether the subscription represents a stream import in the exporting account.
func (s *Subscription) IsShadow() bool { return s.shadowOf != nil }

// Delivered returns the number of messages delivered.
func (s *Subscription) Delivered() int64 { return s.delivered.Load() }

// Limit returns the number of messages after which the subscription expires, or 0.
func (s *Subscription) Limit() int64 { return s.limit.Load() }

// SetLimit makes a client's subscription expire after n messages in total.
func (s *Subscription) SetLimit(n int64) {
	s.limit.Store(n)
	s.Invalidate()
}

// SetFiltered sets whether Subscriber.Denies is asked about each message. After Insert it needs Invalidate.
func (s *Subscription) SetFiltered(on bool) { s.filtered.Store(on) }

// Invalidate makes sources rebuild the cached matches that contain the subscription, or one of its shadows.
func (s *Subscription) Invalidate() {
	s.account.interest.InvalidateSubject(s.subject)
	if shadows := s.shadows.Load(); shadows != nil {
		for _, shadow := range *shadows {
			shadow.Invalidate()
		}
	}
}

// Insert activates the subscription. For clients, services and leaf nodes that includes the account's stream imports.
func (s *Subscription) Insert() error {
	if err := listOf(s.account.interest).Insert(s); err != nil {
		return err
	}
	if len(s.account.imports.Load().streams) > 0 {
		s.UpdateShadows()
	}
	return nil
}

// Remove deactivates the subscription and its shadows.
func (s *Subscription) Remove() {
	if s.takesBundles() {
		s.account.streams.Load().NoteResigned(s.subject, s.target.sweeper.clock.Now())
	}
	s.closed.Store(true)
	_ = listOf(s.account.interest).Remove(s) // fails only if it was already removed
	s.removeShadows()
	s.target.sweeper.schedule()
}

// RemoveAll removes the subscriptions of a connection in batches.
func RemoveAll(subs map[string]*Subscription) {
	if len(subs) == 0 {
		return
	}
	byAccount := make(map[*Account][]*Subscription, 1)
	for _, sub := range subs {
		sub.closed.Store(true)
		byAccount[sub.account] = append(byAccount[sub.account], sub)
		sub.removeShadows()
	}
	for a, batch := range byAccount {
		listOf(a.interest).RemoveBatch(batch)
	}
}

// needsChecks reports whether each message must be counted, checked or logged.
func (s *Subscription) needsChecks() bool {
	t := s.target
	return s.filtered.Load() || s.limit.Load() > 0 || t.logged.Load() || s.renumbered() ||
		t.subscriber != nil && t.subscriber.TracksReplies()
}

// skips reports whether a subject that the subscription matches is one of its exceptions.
func (s *Subscription) skips(name []byte) bool {
	return s.except != nil &&
		slices.ContainsFunc(*s.except, func(pattern string) bool { return subject.Matches(pattern, name) })
}

// hasEnded reports whether the subscription has been removed, or its connection closed.
func (s *Subscription) hasEnded() bool { return s.closed.Load() || s.target.closed.Load() }
