package session

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"unicode/utf8"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/core/decision"
	"github.com/trellismq/trellis/internal/core/delivery"
	"github.com/trellismq/trellis/internal/core/lease"
	"github.com/trellismq/trellis/internal/core/mqttcopy"
	"github.com/trellismq/trellis/sdk/auth"
)

// decisions is the state of a login whose permissions have a list authorize. It passes from each grant to the next.
type decisions struct {
	decision.Table // its permits are added and removed under Conn.mu

	asking sync.Mutex // is held during a new question, and guards rate
	rate   decision.Rate

	// matchesStale is set when a permit is removed, until the source has dropped its cached matches.
	matchesStale atomic.Bool
	// followLogin is set while all permits are to be renewed after the login's next re-check.
	followLogin atomic.Bool
}

// outagePolicy says what becomes of a connection whose question meets an outage.
type outagePolicy uint8

const (
	closeAtOnce outagePolicy = iota
	waitForGrace
)

// publishKey returns a key that refers to the memory of name.
func publishKey(name []byte) decision.Key {
	return decision.Key{Action: auth.Publish, Subject: subject.View(name)}
}

func subscribeKey(name, queue string) decision.Key {
	return decision.Key{Action: auth.Subscribe, Subject: name, Queue: queue}
}

// ListedState returns what the lists of permissions, which may be nil, say about an operation.
func ListedState(p *account.Permissions, k decision.Key) decision.State {
	publishes := k.Action == auth.Publish
	switch {
	case p == nil, publishes && delivery.CanPublish(p, []byte(k.Subject)):
		return decision.Allowed
	case !publishes && p.CanSubscribe(k.Subject, k.Queue):
		return decision.Allowed
	case !p.NeedsDecision(k.Action, k.Subject, k.Queue):
		return decision.Denied
	case publishes && mqttcopy.AnyOriginal([]byte(k.Subject), p.PublishDenied):
		return decision.Denied
	case !isText(k.Subject) || !isText(k.Queue): // a backend would get another subject than the client uses
		return decision.Denied
	}
	return decision.Undecided
}

func isText(s string) bool { return utf8.ValidString(s) && !strings.Contains(s, "\x00") }

// allows reports whether the lists or a remembered yes allow an operation.
func (g *grant) allows(k decision.Key) bool {
	listed := ListedState(g.permissions, k)
	return listed == decision.Allowed || listed == decision.Undecided && g.decisions.Permit(k) != nil
}

// stateOf returns what the lists and the remembered answers say about an operation.
func (c *Conn) stateOf(g *grant, k decision.Key) decision.State {
	switch listed := ListedState(g.permissions, k); {
	case listed != decision.Undecided:
		return listed
	case g.decisions.Permit(k) != nil:
		return decision.Allowed
	case g.decisions.IsDenied(k, c.manager.clock.Now()):
		return decision.Denied
	}
	return decision.Undecided
}

// Authorize reports whether the client may do an operation, and asks the chain if that is necessary. An outage closes
// the connection. Any goroutine may call it, and it may block.
func (c *Conn) Authorize(action auth.Action, name, queue string) bool {
	k := decision.Key{Action: action, Subject: name, Queue: queue}
	for {
		if state := c.stateOf(c.login.current(), k); state != decision.Undecided || c.IsClosed() {
			return state == decision.Allowed
		}
		c.decide(k, closeAtOnce)
	}
}

// PrepareSubscription has a subscription decided ahead of Subscribe, and reports whether it is allowed. It may block,
// and the connection may close meanwhile.
func (c *Conn) PrepareSubscription(name, queue string) bool {
	k := subscribeKey(name, queue)
	if g := c.login.current(); g.decisions != nil && c.stateOf(g, k) == decision.Undecided {
		c.awaitDecision(k)
	}
	return c.login.current().allows(k)
}

// PinSubscription keeps the yes for a prepared subscription from being evicted by those that follow.
func (c *Conn) PinSubscription(name, queue string) {
	if d := c.login.current().decisions; d != nil {
		if p := d.Permit(subscribeKey(name, queue)); p != nil {
			p.Pinned.Store(true)
		}
	}
}

// CanPublishAfterClose is CanPublish for a will. The leases of a closed connection are no longer renewed, so it asks
// the chain once more. During an outage, a remembered yes counts. Any goroutine may call it, and it may block.
func (c *Conn) CanPublishAfterClose(name []byte) bool {
	g, k := c.login.current(), publishKey(name)
	if ListedState(g.permissions, k) != decision.Undecided {
		return g.allows(k)
	}
	ctx, cancel := context.WithTimeout(c.manager.ctx, c.EffectiveLogin().Timeout)
	defer cancel()
	answer, err := c.askChain(ctx, g, k, nil)
	if err != nil {
		return g.allows(k)
	}
	return answer.Allowed
}

// awaitDecision is decide for the goroutine that serves the connection, once no message waits for a transform. It ends
// the batch for the wait, so that it holds back neither its output nor a change of the transforms. It reports false if
// the connection has closed.
func (c *Conn) awaitDecision(k decision.Key) bool {
	policy := closeAtOnce
	if c.codec.CanWait() {
		policy = waitForGrace
	}
	c.codec.FlushEarlier()
	c.publisher.Suspend()
	c.decide(k, policy)
	closed := c.IsClosed()
	if closed {
		c.closing.Wait() // the codec must have stopped, or it could still acknowledge the operation
	}
	c.beginBatch()
	return !closed
}

// decide returns when an undecided operation has got an answer, or the connection has closed.
func (c *Conn) decide(k decision.Key, policy outagePolicy) {
	m, d := c.manager, c.login.current().decisions
	if d == nil { // another login has begun
		return
	}
	d.asking.Lock()
	defer d.asking.Unlock()
	if delay := d.rate.Take(m.clock.Now()); delay > 0 {
		m.clock.Sleep(m.ctx, delay)
	}
	k.Subject = strings.Clone(k.Subject)
	check := m.leases.Login()
	switch err := c.askAndRemember(check, k); {
	case err == nil:
	case m.ctx.Err() != nil:
		c.Close(ServerShutdown)
	case policy == waitForGrace && outage.Is(err):
		c.Errorf("The request to %s %.256q waits for a decision: %v", k.Action, k.Subject, err)
		c.retryUntilAnswered(check, k)
	default:
		c.Errorf("The request to %s %.256q cannot be decided: %v", k.Action, k.Subject, err)
		c.Close(AuthUnavailable)
	}
}

// retryUntilAnswered repeats a failed question at the pace of its backend. At the end of the grace period it closes the
// connection without an error, so that the client reconnects and subscribes again.
func (c *Conn) retryUntilAnswered(failed *lease.Check, k decision.Key) {
	leases := c.manager.leases
	answered, markAnswered := context.WithCancel(context.Background())
	defer markAnswered()
	h := c.holder(c.login.current().identity)
	h.ID = leases.NewID()
	h.Renew = func(check *lease.Check) error {
		err := c.askAndRemember(check, k)
		if err == nil {
			markAnswered()
		}
		return err
	}
	leases.Begin(h, failed)
	defer leases.End(h.ID)
	select {
	case <-answered.Done():
	case <-(*sender)(c).Done():
	}
}

// askAndRemember asks about an operation, unless that has become unnecessary.
func (c *Conn) askAndRemember(check *lease.Check, k decision.Key) error {
	m := c.manager
	began, g := m.authChanges.latest(), c.login.current()
	if c.IsClosed() || c.stateOf(g, k) != decision.Undecided {
		return nil
	}
	answer, err := c.askChain(check.Context(m.ctx), g, k, nil)
	if err != nil {
		return err
	}
	if !answer.Allowed {
		g.decisions.Deny(k, m.clock.Now())
		return nil
	}
	p := c.addPermit(g.decisions, k, answer)
	// A re-check that began during the question could not find the permit.
	isOutdated := began.laterOneSelects(g.identity) || answer.IsSelected(new(*g.identity), began.laterOneSelects)
	if isOutdated || !sameRequester(g.identity, c.login.current().identity) {
		m.leases.Renew(c.permitHolder(g, p))
	}
	return nil
}

// askChain passes one question through the chain, and logs the reason for a no.
func (c *Conn) askChain(ctx context.Context, g *grant, k decision.Key, lookups any) (*decision.Answer, error) {
	chain, canAsk := c.manager.config.Authenticator.(decision.Chain)
	if !canAsk {
		return new(decision.Answer), nil
	}
	request := NewRequest(g.attempt, g.identity, k)
	q := decision.Question{Request: request, Timeout: c.EffectiveLogin().Timeout, Lookups: lookups}
	answer, err := chain.Authorize(ctx, q)
	if err == nil && !answer.Allowed && answer.Detail != "" {
		c.Noticef("The request to %s %.256q is refused: %.*q", k.Action, k.Subject, maxDetail, answer.Detail)
	}
	return &answer, err
}

// NewRequest describes an operation of a user to the authorizers.
func NewRequest(a *auth.Attempt, id *auth.Identity, k decision.Key) *auth.Request {
	r := &auth.Request{
		Action: k.Action, Subject: k.Subject, Wildcard: subject.HasWildcard(k.Subject), Queue: k.Queue,
		User: userName(id), Account: cmp.Or(id.Account, account.Default), Tags: id.Tags, ClientID: a.ClientID(),
	}
	if r.ClientID != "" {
		r.Topic = topicOf(k)
	}
	return r
}

// topicEscapes reverses the escapes in a token that was a level of a topic. A single slash is an empty level.
var topicEscapes = strings.NewReplacer("//", ".", "/%20", " ", "/", "")

// topicOf returns the MQTT topic of a publish, or the filter of a subscription.
func topicOf(k decision.Key) string {
	levels := strings.Split(k.Subject, ".")
	for i, token := range levels {
		switch {
		case k.Action == auth.Subscribe && token == "*":
			levels[i] = "+"
		case k.Action == auth.Subscribe && token == ">":
			levels[i] = "#"
		default:
			levels[i] = topicEscapes.Replace(token)
		}
	}
	return strings.Join(levels, "/")
}

var _ delivery.Decider = (*sender)(nil)

func (s *sender) HasPermit(name []byte) bool {
	d := s.login.current().decisions
	return d != nil && d.Permit(publishKey(name)) != nil
}

func (s *sender) PublishState(name []byte) decision.State {
	return s.conn().stateOf(s.login.current(), publishKey(name))
}

func (s *sender) ExpectsResponse(name []byte) bool {
	replies := s.login.current().replies
	return replies != nil && replies.IsOpen(name, s.manager.clock.Now())
}

func (s *sender) AwaitDecision(name string) bool {
	return s.conn().awaitDecision(decision.Key{Action: auth.Publish, Subject: name})
}
