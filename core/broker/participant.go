package broker

import "sync"

// participant is what a service and a remote have in common: a target that
// subscribes in any number of accounts, and a source in each it publishes in.
type participant struct {
	broker *Broker
	target Target
	origin uint64
	echo   bool // whether it gets what it publishes itself

	mu struct {
		sync.Mutex
		subs    map[string]*Subscription
		sources map[*space]*Source
		memory  []byte // for messages being sent
		closed  bool
	}
}

func (p *participant) init(b *Broker, kind Kind, t Transport, owner outboxOwner, l *outboxLimits) {
	p.broker = b
	p.target.id, p.target.kind = b.lastID.Add(1), kind
	p.target.headers.Store(true)
	p.target.out.transport, p.target.out.owner = t, owner
	p.target.out.limits, p.target.out.time = l, &b.time
	p.mu.subs = make(map[string]*Subscription)
	p.mu.sources = make(map[*space]*Source)
}

// Target is the participant as a receiver of messages.
func (p *participant) Target() *Target { return &p.target }

func interestKey(sp *space, subject, queue string) string {
	return sp.name + " " + subject + " " + queue
}

// subscribe asks for messages of an account. Asking again changes the weight.
func (p *participant) subscribe(accountName, subject, queue string, weight int, key []byte) error {
	sp, err := p.broker.space(accountName)
	if err != nil {
		return err
	}
	sub := &Subscription{
		target: &p.target, space: sp, subject: subject, queue: queue,
		weight: weight, origin: p.origin, key: append([]byte(nil), key...),
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.closed {
		return ErrClosed
	}
	name := interestKey(sp, subject, queue)
	if err := sp.interest.Insert(sub); err != nil {
		return err
	}
	if old := p.mu.subs[name]; old != nil {
		old.withdraw()
	}
	p.mu.subs[name] = sub
	if p.target.kind == KindService {
		sub.cast()
	}
	return nil
}

// recast is that of clients, for services. What others are interested in elsewhere is theirs to say.
func (p *participant) recast(in map[*space]bool) {
	if p.target.kind != KindService {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, sub := range p.mu.subs {
		if in[sub.space] {
			sub.recast()
		}
	}
}

// Unsubscribe withdraws what was subscribed with the same account, subject and
// queue; nothing happens when there is nothing.
func (p *participant) Unsubscribe(accountName, subject, queue string) error {
	sp, err := p.broker.space(accountName)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	name := interestKey(sp, subject, queue)
	if old := p.mu.subs[name]; old != nil {
		delete(p.mu.subs, name)
		old.withdraw()
	}
	return nil
}

// Publish sends a message in an account. Reply and header may be nil. The slices
// are copied. A subject or reply with white space, or a malformed header, is an error.
func (p *participant) Publish(accountName, subject, reply string, header, body []byte) error {
	sp, err := p.broker.space(accountName)
	if err != nil {
		return err
	}
	m := ownMessage(sp.name, []byte(subject), []byte(reply), header, body)
	if err := checkPublished(&m); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	src, err := p.sourceLocked(sp)
	if err != nil {
		return err
	}
	src.enterRow()
	defer src.leaveRow()
	src.now = p.broker.time.Now().UnixNano()
	src.in.msgs++
	src.in.bytes += int64(len(m.Payload))
	src.message = m
	src.deliver(src.plan(m.Subject), &src.message)
	src.endBatch()
	src.message = Message{}
	return nil
}

// sourceLocked is what the participant publishes by in an account.
func (p *participant) sourceLocked(sp *space) (*Source, error) {
	if p.mu.closed {
		return nil, ErrClosed
	}
	src := p.mu.sources[sp]
	if src == nil {
		src = &Source{origin: p.origin}
		src.init(p.broker, p.target.kind, &p.target)
		src.echo = p.echo
		src.bind(sp, nil)
		p.mu.sources[sp] = src
	}
	return src, nil
}

// flow is what the participant brought and was sent.
func (p *participant) flow() (Kind, flow) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var f flow
	for _, src := range p.mu.sources {
		f.in.add(src.received.load())
	}
	f.out = p.target.out.delivered()
	return p.target.kind, f
}

// leave ends the participant, and reports whether it had not left before.
func (p *participant) leave() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.closed {
		return false
	}
	p.mu.closed = true
	p.broker.withdraw(p.mu.subs)
	p.mu.subs = nil
	p.target.gone.Store(true)
	for _, src := range p.mu.sources {
		src.close()
	}
	return true
}
