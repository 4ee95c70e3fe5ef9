package broker

import (
	"maps"
	"sync"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/netio/buffer"
)

// maxSendBytes is the size at which Send ends one delivery batch and starts the next.
const maxSendBytes = 256 << 10

// endpoint is the part of a service that subscribes and publishes: one target for any number of accounts, and a source
// for each account that it publishes in.
type endpoint struct {
	broker *Broker
	target delivery.Target
	echo   bool

	reachesServices func(subject []byte) bool // see ServiceOptions; may be nil

	// subs has its own lock, which follows mu, because a send may hold mu while it waits for transforms.
	subs struct {
		sync.Mutex
		byKey map[string]*delivery.Subscription // by subscriptionKey; nil once the endpoint is closed
	}

	mu struct {
		sync.Mutex
		sources map[*delivery.Account]*delivery.Source
		scratch sendScratch
		closed  bool
	}

	pool sourcePool
}

// sendScratch backs the messages that are being sent.
type sendScratch struct {
	message delivery.Message
	memory  []byte
}

func (e *endpoint) init(b *Broker, config delivery.TargetConfig) {
	e.broker = b
	e.target.Init(b.dispatcher, config)
	e.target.SetHeaders(true)
	e.subs.byKey = make(map[string]*delivery.Subscription)
	e.mu.sources = make(map[*delivery.Account]*delivery.Source)
}

// Target returns the endpoint as a receiver of messages.
func (e *endpoint) Target() *Target { return (*Target)(&e.target) }

func subscriptionKey(a *delivery.Account, subject, queue string) string {
	return a.Name() + " " + subject + " " + queue
}

// subscribe adds a subscription, in place of one with the same account, subject and queue.
func (e *endpoint) subscribe(accountName string, config delivery.SubscriptionConfig) error {
	a, err := e.broker.dispatcher.Account(accountName)
	if err != nil {
		return err
	}
	sub := delivery.NewSubscription(&e.target, a, config)
	e.subs.Lock()
	defer e.subs.Unlock()
	if e.subs.byKey == nil {
		return ErrClosed
	}
	if err := sub.Insert(); err != nil {
		return err
	}
	key := subscriptionKey(a, config.Subject, config.Queue)
	if old := e.subs.byKey[key]; old != nil {
		old.Remove()
	}
	e.subs.byKey[key] = sub
	return nil
}

// Unsubscribe removes the subscription with this account, subject and queue, if there is one.
func (e *endpoint) Unsubscribe(accountName, subject, queue string) error {
	a, err := e.broker.dispatcher.Account(accountName)
	if err != nil {
		return err
	}
	e.subs.Lock()
	defer e.subs.Unlock()
	key := subscriptionKey(a, subject, queue)
	if sub := e.subs.byKey[key]; sub != nil {
		delete(e.subs.byKey, key)
		sub.Remove()
	}
	return nil
}

func (e *endpoint) updateShadows(accounts map[*delivery.Account]bool) {
	e.subs.Lock()
	defer e.subs.Unlock()
	for _, sub := range e.subs.byKey {
		if accounts[sub.Account()] {
			sub.UpdateShadows()
		}
	}
}

// forget frees what the endpoint keeps for removed accounts.
func (e *endpoint) forget(removed map[*account.Account]bool) {
	e.pool.closeIdle()
	e.mu.Lock()
	defer e.mu.Unlock()
	for a, source := range e.mu.sources {
		if removed[a.Account] {
			source.Close()
			delete(e.mu.sources, a)
		}
	}
	e.subs.Lock()
	defer e.subs.Unlock()
	maps.DeleteFunc(e.subs.byKey, func(_ string, sub *delivery.Subscription) bool {
		gone := removed[sub.Account().Account]
		if gone {
			sub.Remove()
		}
		return gone
	})
}

// Publish sends a copy of a message in an account. reply may be empty and header nil. A subject or reply with white
// space, or a malformed header, is an error.
func (e *endpoint) Publish(accountName, subject, reply string, header, body []byte) error {
	return e.publish(delivery.BuildMessage(nil, accountName, []byte(subject), []byte(reply), header, body))
}

func (e *endpoint) publish(m delivery.Message) error {
	return e.publishWith(m, func(source *delivery.Source, m *delivery.Message) { source.Publish(m) })
}

// publishWith checks a message, and has deliver pass it to the source of its account.
func (e *endpoint) publishWith(m delivery.Message, deliver func(*delivery.Source, *delivery.Message)) error {
	a, err := e.broker.dispatcher.Account(m.Account)
	if err != nil {
		return err
	}
	m.Account = a.Name()
	if err := m.Check(); err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	source, err := e.sourceLocked(a)
	if err != nil {
		return err
	}
	source.Begin()
	e.mu.scratch.message = m
	deliver(source, &e.mu.scratch.message)
	source.End()
	e.mu.scratch.message = delivery.Message{}
	return nil
}

// Send sends messages in an account, in order, with one write per receiver. It keeps none of the slices. A message
// with white space in its destination, or without To in its reply, is logged and skipped.
func (e *endpoint) Send(accountName string, batch []Outgoing) error {
	return e.send(accountName, batch, nil)
}

// send is Send. Unless prepare is nil, it is called when the source has begun its batch.
func (e *endpoint) send(accountName string, batch []Outgoing, prepare func(*delivery.Source)) error {
	a, err := e.broker.dispatcher.Account(accountName)
	if err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	source, err := e.sourceLocked(a)
	if err != nil {
		return err
	}
	e.sendThrough(source, &e.mu.scratch, batch, prepare)
	return nil
}

// sendThrough is send for a source and a scratch that the caller owns.
func (e *endpoint) sendThrough(
	source *delivery.Source, scratch *sendScratch, batch []Outgoing, prepare func(*delivery.Source),
) {
	source.Begin()
	if prepare != nil {
		prepare(source)
	}
	for len(batch) > 0 {
		size, n := 0, 0
		for ; n < len(batch) && size < maxSendBytes; n++ {
			size += batch[n].size()
		}
		e.sendPart(source, scratch, batch[:n], size)
		batch = batch[n:]
	}
	source.DeferWrites(nil)
	source.InTurn(nil)
	source.End()
}

// sendPart delivers and flushes messages that need size bytes in all.
func (e *endpoint) sendPart(source *delivery.Source, scratch *sendScratch, batch []Outgoing, size int) {
	mem := scratch.memory[:0]
	switch {
	case size > maxSendBytes: // too large to keep, as is every full part
		pooled := buffer.New(size)
		defer pooled.Free()
		mem = pooled.B
	case size > cap(mem):
		mem = make([]byte, 0, size)
		scratch.memory = mem
	}
	m, accountName := &scratch.message, source.Account().Name()
	for i := range batch {
		o := &batch[i]
		to, unchecked := o.To, []byte(nil) // the reply of a stored message is built from validated names
		if len(to) == 0 {
			to, unchecked = o.Subject, o.Reply
		}
		if err := delivery.CheckSubjects(to, unchecked); err != nil {
			e.broker.options.Logger.Errorf("Message in account %q not sent: %v", accountName, err)
			e.broker.dispatcher.Drops().Count(drops.InvalidSubject, 1)
			o.Reached = false
			continue
		}
		m.Build(mem, accountName, to, o.Reply, o.Header, o.Body)
		mem = mem[o.size():o.size()]
		if len(o.To) > 0 {
			m.StoredSubject = delivery.SanitizeStored(o.Subject)
		}
		accepted, denied := source.Publish(m)
		o.Reached = accepted || o.SkipDenied && denied
	}
	source.Flush()
	*m = delivery.Message{}
}

// size returns the bytes of scratch memory that sending the message takes.
func (o *Outgoing) size() int {
	return max(len(o.To), len(o.Subject)) + delivery.MessageSize(nil, o.Reply, o.Header, o.Body)
}

func (e *endpoint) sourceLocked(a *delivery.Account) (*delivery.Source, error) {
	if e.mu.closed {
		return nil, ErrClosed
	}
	source := e.mu.sources[a]
	if source == nil {
		source = e.newSource(a)
		e.mu.sources[a] = source
	}
	return source, nil
}

func (e *endpoint) newSource(a *delivery.Account) *delivery.Source {
	source := new(delivery.Source)
	source.Init(e.broker.dispatcher, delivery.SourceConfig{
		Kind: e.target.Kind(), Own: &e.target, ReachesServices: e.reachesServices, Shared: true,
	})
	source.SetEcho(e.echo)
	source.Bind(a, nil)
	return source
}

// close removes the endpoint and drops its queue. It reports false if it was already closed.
func (e *endpoint) close() bool {
	e.mu.Lock()
	if e.mu.closed {
		e.mu.Unlock()
		return false
	}
	e.mu.closed = true
	e.subs.Lock()
	delivery.RemoveAll(e.subs.byKey)
	e.subs.byKey = nil
	e.subs.Unlock()
	e.target.MarkClosed()
	for _, source := range e.mu.sources {
		source.Close()
	}
	e.mu.Unlock()
	e.pool.closeIdle()
	e.broker.dispatcher.UnsubscribeGlobal(&e.target)
	e.target.Outbox().Close(false)
	e.broker.endpoints.remove(e)
	return true
}
