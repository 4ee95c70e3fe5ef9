package broker

import (
	"math/rand/v2"
	"runtime"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/core/sublist"
	"github.com/trellismq/trellis/sdk/auth"
)

const (
	// stagedMost is how much is staged for one target before it is sent: more
	// would leave the processor's cache.
	stagedMost = 64 << 10
	// batchMost is the same for all targets of a batch together.
	batchMost = 1 << 20
	// shareMost is the size of output that may wait for that of other sources.
	shareMost = 2 << 10
	// referenceFrom is the payload size from which a single copy of a payload is
	// sent from where it was read, without a copy of ours.
	referenceFrom = 4 << 10
)

// Source is where messages come from: it turns the publishes of one connection
// (or of one service) into output for targets. Everything in it belongs to the
// goroutine that serves it; nothing is shared, and nothing is allocated per
// message.
//
// A batch is what one read brought. Output is staged per target while the batch
// is worked through and sent, once per target, when it ends.
type Source struct {
	broker      *Broker
	kind        Kind
	origin      uint64
	space       *space
	permissions *account.Permissions
	policy      uint64 // changes with space, permissions, echo or row; not 0
	connection  auth.ConnectionType
	row         *passage.Row // of transformers, of this batch or the one before
	inRow       bool         // the batch goes through row, which is held
	later       []*planCache // plans by places in row, from the first on

	own  *Target // the target of the same connection, if there is one
	self staged  // output for own
	echo bool    // whether own gets what own publishes

	cache     planCache
	match     sublist.Result[*Subscription]
	staging   map[*Target]*staged
	sweepAt   int // size of staging at which it is looked through
	touched   []*staged
	left      receipts // for output that was left in its target's queue
	counted   []*destination
	total     int // bytes staged in this batch
	run       run
	stall     stall
	stalls    bool // whether this source may be held back
	random    rand.PCG
	renamed   []byte     // a subject that a mapping made
	question  *question  // to transformers; nil until the first
	abroad    bool       // some plan delivers to other accounts
	message   Message    // the one being delivered, for framers
	spare     []*Message // see borrow
	answering plan       // scratch, for the answers of services
	asker     *origin    // where its last request to another account came from
	shown     showing    // scratch, for messages whose receivers are told another subject
	round     *round     // in which the source is served, nil when it has a goroutine of its own
	guest     *round     // of a service: the round in which it answers at the moment, or nil
	slow      int        // tries of services that took long, lately
	tracing   *Trace     // of the message being delivered, nil for most
	now       int64      // about when what is being worked through came, Unix ns

	// storedDenied is set when a receiver is denied the stored subject of the message being sent.
	storedDenied bool

	// What this batch brought in and sent out, not yet in the statistics.
	in, out traffic
	// received is what finished batches brought in; anybody may read it.
	received counter

	// What transformers on the way to receivers need.
	ways     map[passage.Place]*way // in row
	aside    *aside                 // the run in progress, when run.plan is asidePlan
	made     keepsake               // what transformers have made of this batch's messages
	refusals int                    // of messages on their way to receivers, ever
}

// init prepares a source of a kind. It gets its account by bind.
func (s *Source) init(b *Broker, kind Kind, own *Target) {
	s.broker, s.kind, s.own, s.echo = b, kind, own, true
	s.self.target = own
	s.cache.budget = &b.cache
	s.stall.source = s
	s.stalls = kind == KindClient
	s.random.Seed(rand.Uint64(), rand.Uint64())
}

// bind moves the source to an account with permissions; nil permits everything.
func (s *Source) bind(sp *space, permissions *account.Permissions) {
	s.space, s.permissions = sp, permissions
	s.cache.moveTo(sp)
	s.policy++
}

// publisher is what the rules of reserved names want to know of the source.
func (s *Source) publisher() account.Publisher {
	return account.Publisher{Client: s.kind == KindClient, System: s.broker.isSystem(s.space)}
}

// plan returns what to do with messages on subject.
func (s *Source) plan(subject []byte) *plan {
	p := s.cache.find(subject)
	if p != nil && p.fresh(s) {
		return p
	}
	return s.replan(&s.cache, 0, p, subject)
}

// replan works out the plan of a subject at a place of the row, p if there is one
// already.
func (s *Source) replan(c *planCache, at int, p *plan, subject []byte) *plan {
	before, cached := 0, p != &c.once
	if p == nil {
		s.endFrames()
		p, cached = c.place(subject)
	} else {
		s.endRun()
	}
	if cached {
		before = p.size // 0 for a new one
	}
	p.at = at
	p.fill(s, subject)
	if at == 0 && mapsFrom[s.kind] {
		p.fillMapped(s, s.space)
	}
	if cached {
		c.keep(p, before)
	} else if p.passes {
		p = p.moved()
	}
	return p
}

// deliver carries out p for m and reports whether anybody accepted it.
func (s *Source) deliver(p *plan, m *Message) bool {
	switch p.shape {
	case shapeNobody:
		return false
	case shapeOne:
		s.endRun()
		s.stage(&p.plain[0], m)
	case shapeQueue:
		s.endRun()
		g := &p.queues[0]
		s.stage(&g.members[s.pick(g.first)], m)
	case shapeFan:
		s.addToRun(p, m)
	case shapeAside:
		return s.setAside(p, m)
	default:
		s.endRun()
		return s.deliverMixed(p, m)
	}
	return true
}

// deliverMixed delivers to every kind of destination, looking at each.
func (s *Source) deliverMixed(p *plan, m *Message) bool {
	if p.passes {
		return s.setAside(p, m)
	}
	return s.deliverEach(p, m)
}

// deliverEach is deliverMixed once transformers on the way have been asked.
func (s *Source) deliverEach(p *plan, m *Message) bool {
	accepted := false
	for i := range p.plain {
		if s.offer(&p.plain[i], m) {
			accepted = true
		}
	}
	for i := range p.queues {
		if s.offerGroup(&p.queues[i], m) {
			accepted = true
		}
	}
	for i := range p.calls {
		if s.call(&p.calls[i], m) {
			accepted = true
		}
	}
	if p.answers && s.answer(p, m) {
		accepted = true
	}
	return accepted
}

// offerGroup gives m to one member: a random one of the best rank, else the
// next in turn that accepts, else one of a lesser rank.
func (s *Source) offerGroup(g *queueGroup, m *Message) bool {
	start := s.pick(g.first)
	for i := range g.first {
		if s.offer(&g.members[(start+i)%g.first], m) {
			return true
		}
	}
	for i := g.first; i < len(g.members); i++ {
		if s.offer(&g.members[i], m) {
			return true
		}
	}
	return false
}

// pick draws a number below n.
func (s *Source) pick(n int) int {
	if n == 1 {
		return 0
	}
	return int(s.random.Uint64() >> 33 * uint64(n) >> 31)
}

// offer gives m to d unless something about d speaks against it.
func (s *Source) offer(d *destination, m *Message) bool {
	if s.tracing != nil {
		return s.offerTraced(d, m)
	}
	return s.against(d, m) == noObstacle && s.give(d, m)
}

// against is what about d speaks against m.
func (s *Source) against(d *destination, m *Message) obstacle {
	t := d.sub.target
	switch {
	case t == s.own && !s.echo:
		return ownMessages
	case d.sub.closed.Load():
		return subscriptionClosed
	case s.stalls && t.out.gated.Load() && s.broker.limits.Load().neverStall:
		return receiverSlow
	case t.client != nil && !t.client.receives(d.sub, d.subjectOf(m)):
		return subjectDenied
	case m.told != nil && t.client != nil && t.client.deniesStored(d.sub, m.told):
		s.storedDenied = true
		return subjectDenied
	}
	return noObstacle
}

// give gives m to d unless d has had as many messages as it wants.
func (s *Source) give(d *destination, m *Message) bool {
	if came := m.passed.behind(d.leg); came != nil {
		return s.giveChanged(d, m, came)
	}
	sub := d.sub
	last := false
	if limit := sub.limit.Load(); limit > 0 {
		n := sub.delivered.Add(1)
		if n > limit {
			return false
		}
		last = n == limit
		d.count-- // stage counts it
	}
	if c := sub.target.client; c != nil {
		c.note(d, m)
	}
	s.stage(d, m)
	if last {
		s.broker.expire(sub)
	}
	return true
}

// borrow returns an empty message, to be delivered and given back.
func (s *Source) borrow() *Message {
	last := len(s.spare) - 1
	if last < 0 {
		return new(Message)
	}
	m := s.spare[last]
	s.spare = s.spare[:last]
	return m
}

func (s *Source) giveBack(m *Message) {
	*m = Message{}
	s.spare = append(s.spare, m)
}

// settle hands the counts of the batch so far to the subscriptions.
func (s *Source) settle() {
	s.endRun()
	for _, d := range s.counted {
		d.settle()
	}
	clear(s.counted)
	s.counted = s.counted[:0]
}

// endBatch sends what is staged. After it nothing refers to the bytes of the
// batch any more.
func (s *Source) endBatch() {
	s.settle()
	s.flushAll()
	if len(s.made) > 0 {
		s.made.free()
	}
	s.total = 0
	s.stall.spent = 0
	if s.in.msgs > 0 {
		s.received.add(s.in)
		if s.kind != KindService { // accounts count the traffic of connections only
			s.space.account.AddReceived(s.in.msgs, s.in.bytes)
		}
		s.in = traffic{}
	}
	if s.out.msgs > 0 {
		s.space.account.AddSent(s.out.msgs, s.out.bytes)
		s.out = traffic{}
	}
	if len(s.staging) > s.sweepAt {
		s.sweep()
	}
}

// flushAll sends everything staged. A write is most of what a small message
// costs, so small output for a target that others are sending to as well is left
// in its queue first, the others run, and one write takes it all.
func (s *Source) flushAll() {
	if len(s.touched) > writesMost {
		s.willWait()
	}
	if s.kind == KindService && len(s.touched) >= spreadFrom {
		s.spread()
	}
	for _, st := range s.touched {
		if st.size > 0 && st.size <= shareMost && len(st.refs) == 0 && st.shared() && !s.isAlone() {
			s.leave(st)
		}
		s.flush(st)
		st.release()
	}
	s.touched = s.touched[:0]
	if len(s.left) > 0 {
		runtime.Gosched()
		s.left.push()
	}
}

// sweep forgets targets that are gone.
func (s *Source) sweep() {
	for t := range s.staging {
		if t.gone.Load() {
			delete(s.staging, t)
		}
	}
	s.sweepAt = 2*len(s.staging) + 64
}

// close gives back what the source holds.
func (s *Source) close() {
	s.endBatch()
	s.leaveRow()
	s.forgetLater()
	s.cache.clear()
	s.staging = nil
}
