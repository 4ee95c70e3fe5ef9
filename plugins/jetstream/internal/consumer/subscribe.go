package consumer

import (
	"errors"
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/account/jsrights"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// The wildcards for what follows a consumer's short or long path in an ack subject.
const shortAckTokens, longAckTokens = "*.*.*.*.*", "*.*.*.*.>"

// subscription is a subject on which a consumer receives messages of one kind.
type subscription struct {
	kind    uint32
	subject string
}

// pullSubject has the mark of the consumer's owner, if any.
func (c *Consumer) pullSubject() string {
	return wire.PullPrefix + c.env.Name + "." + jsrights.OwnersToken(c.name, c.owner)
}

// pullSubjects also has the subject without a mark, which a reader uses if other permissions allow that.
func (c *Consumer) pullSubjects() []string {
	return slices.Compact([]string{c.pullSubject(), wire.PullPrefix + c.env.Name + "." + c.name})
}

// ackPaths returns each shortPath by which acknowledgements name the consumer. Those of a reader have no mark if its
// publish list allows them.
func (c *Consumer) ackPaths() []string {
	if c.owner == "" {
		return []string{c.shortPath}
	}
	return []string{c.shortPath, c.env.Name + "." + jsrights.OwnersToken(c.name, c.owner) + "."}
}

func (c *Consumer) subscriptions() (all []subscription) {
	if !c.hidden {
		for _, subject := range c.pullSubjects() {
			all = append(all, subscription{tagPull, subject})
		}
	}
	for _, path := range c.ackPaths() {
		if c.takesAcks() {
			all = append(all,
				subscription{tagAck, wire.AckPrefix + path + shortAckTokens},
				subscription{tagAck, wire.AckPrefix + longPathPrefix(c.env) + path + longAckTokens})
		}
	}
	if c.Config().FlowControl {
		all = append(all,
			subscription{tagFlow, wire.FlowPrefix + c.shortPath + "*"},
			subscription{tagFlow, wire.FlowPrefix + c.longPath + "*"})
	}
	return all
}

// start subscribes and begins to deliver.
func (c *Consumer) start() error {
	c.post(func() {
		c.unstarted = false
		c.deadLetters.Load().resume()
	})
	if err := c.subscribe(); err != nil {
		return err
	}
	c.activate()
	return nil
}

// subscribe starts receiving the messages of clients and the changes of interest in the deliver subject.
func (c *Consumer) subscribe() (err error) {
	c.set.interest.move(c, "", c.Config().DeliverSubject)
	if !c.takesAcks() {
		err = c.subscribeWithheld()
	}
	for _, sub := range c.subscriptions() {
		err = errors.Join(err, c.set.service.SubscribeTagged(c.id<<tagBits|sub.kind, c.env.Account, sub.subject, ""))
	}
	return err
}

func (c *Consumer) unsubscribe() {
	for _, sub := range c.subscriptions() {
		_ = c.set.service.Unsubscribe(c.env.Account, sub.subject, "") // fails only if the account is gone
	}
	c.set.interest.move(c, c.Config().DeliverSubject, "")
}

// activate updates whether a push consumer is bound. The step that follows arms the consumer's timer.
func (c *Consumer) activate() { c.post(c.updateBound) }

// updateBound runs on the consumer's goroutine.
func (c *Consumer) updateBound() {
	if c.push == nil {
		return
	}
	bound, now := c.hasSubscriber(), c.env.Now()
	if !bound && c.push.Bound() {
		c.activeAt.Store(now) // inactivity starts when the last subscriber leaves
		c.noteClient()
	}
	c.push.SetBound(bound, now)
}

// hasSubscriber reports whether the deliver subject has a subscription without wildcards in the deliver group.
func (c *Consumer) hasSubscriber() bool {
	config := c.Config()
	return c.env.Broker.Listens(c.env.Account, config.DeliverSubject, config.DeliverGroup)
}

// Interest notifies the push consumers of one account when their deliver subjects gain or lose a subscription. The
// zero value is ready and safe for concurrent use.
type Interest struct {
	mu        sync.RWMutex
	bySubject map[string][]*Consumer
}

// Changed is the callback for [broker.Broker.ObserveInterest].
func (i *Interest) Changed(change broker.Interest) {
	i.mu.RLock()
	defer i.mu.RUnlock()
	for _, c := range i.bySubject[change.Entry.Subject()] {
		c.activate()
	}
}

// move changes the subject that a consumer watches. Either subject may be empty.
func (i *Interest) move(c *Consumer, from, to string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if rest := slices.DeleteFunc(i.bySubject[from], func(other *Consumer) bool { return other == c }); len(rest) > 0 {
		i.bySubject[from] = rest
	} else {
		delete(i.bySubject, from)
	}
	if to == "" {
		return
	}
	if i.bySubject == nil {
		i.bySubject = make(map[string][]*Consumer)
	}
	i.bySubject[to] = append(i.bySubject[to], c)
}
