package session

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/session/decision"
	"github.com/trellismq/trellis/core/session/lease"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/auth"
)

// decisions is the state of a login whose permissions have a list authorize. It passes from each grant to the next.
type decisions struct {
	decision.Table // its permits are added and removed under Conn.mu

	asked questions
	// askingAlone is held during a question under RefuseOperation, and guards stalled.
	askingAlone wait.Mutex
	stalled     time.Time // when such a question last failed slowly
	// clientHasLeft is set once the client has hung up during a long wait. No subscription is decided after that.
	clientHasLeft atomic.Bool

	// matchesStale is set when a permit is removed, until the source has dropped its cached matches.
	matchesStale atomic.Bool
	// followLogin is set while all permits are to be renewed after the login's next re-check.
	followLogin atomic.Bool
	// refusing is the state of the publish that is being refused. It belongs to the connection's goroutine.
	refusing decision.State
}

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
	case p == nil, publishes && delivery.CanPublish(p, []byte(k.Subject)), publishes && hasRightTo(p, k.Subject):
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

func hasRightTo(p *account.Permissions, name string) bool {
	allowed, _ := p.JudgeByRights([]byte(name))
	return allowed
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
	}
	return g.decisions.Denial(k, c.manager.clock.Now())
}

// Authorize reports whether the client may do an operation, and asks the chain if that is necessary. In an outage it
// returns ErrUndecided. Any goroutine may call it, and it may block.
func (c *Conn) Authorize(action auth.Action, name, queue string) (bool, error) {
	k := decision.Key{Action: action, Subject: name, Queue: queue}
	for {
		switch state := c.stateOf(c.login.current(), k); {
		case state == decision.Unavailable:
			return false, ErrUndecided
		case state != decision.Undecided, c.IsClosed():
			return state == decision.Allowed, nil
		}
		c.decide(k, RefuseOperation)
	}
}

// PrepareSubscription has a subscription decided ahead of Subscribe, and reports whether it is allowed. It may block,
// and the connection may close meanwhile.
func (c *Conn) PrepareSubscription(name, queue string) bool {
	k := subscribeKey(name, queue)
	for {
		state := c.stateOf(c.login.current(), k)
		if state != decision.Undecided || !c.awaitDecision(k) {
			return state == decision.Allowed
		}
	}
}

// PinPermit makes the yes for a prepared subscription or a will count like that of a subscription: it is not evicted,
// and the connection closes if it cannot be renewed. It reports false if the yes has been evicted or revoked meanwhile.
func (c *Conn) PinPermit(action auth.Action, name, queue string) bool {
	g, k := c.login.current(), decision.Key{Action: action, Subject: name, Queue: queue}
	if g.decisions == nil {
		return true
	}
	if p := g.decisions.Permit(k); p != nil {
		p.Pinned.Store(true)
	}
	return g.allows(k)
}

// CanPublishAfterClose is CanPublish for a will. The leases of a closed connection are no longer renewed, so it asks
// the chain once more. During an outage, a remembered yes counts. Any goroutine may call it, and it may block.
func (c *Conn) CanPublishAfterClose(name []byte) bool {
	g, k := c.login.current(), publishKey(name)
	if ListedState(g.permissions, k) != decision.Undecided {
		return delivery.CanPublish(g.permissions, name) // no right allows a will
	}
	ctx, cancel := context.WithTimeout(c.manager.ctx, c.EffectiveLogin().Timeout)
	defer cancel()
	answer, err := c.askChain(ctx, g, k, decision.Question{})
	if err != nil {
		c.Errorf("The will on %.256q cannot be decided again: %v", name, err)
		return g.allows(k)
	}
	return answer.Allowed
}

// PublishRequest returns the request that decides a publish, or nil if the lists of permissions settle it. It is for a
// message that outlives the connection; see [Manager.Authorize].
func (c *Conn) PublishRequest(name string) *auth.Request {
	g, k := c.login.current(), decision.Key{Action: auth.Publish, Subject: name}
	if ListedState(g.permissions, k) != decision.Undecided {
		return nil
	}
	return NewRequest(g.attempt, g.identity, k)
}

// Authorize asks the chain on behalf of a connection that has ended. It blocks, and fails if there is no answer.
func (m *Manager) Authorize(request *auth.Request) (bool, error) {
	chain, canAsk := m.config.Authenticator.(decision.Chain)
	if !canAsk {
		return false, nil
	}
	answer, err := chain.Authorize(m.ctx, decision.Question{Request: request, Timeout: m.Settings().AuthTimeout})
	return answer.Allowed, err
}

// awaitDecision is decide for the goroutine that serves the connection, once no message waits for a transform. It ends
// the batch for the wait, so that it holds back neither its output nor a change of the transforms. It reports false if
// the connection has closed.
func (c *Conn) awaitDecision(k decision.Key) bool {
	c.codec.FlushEarlier()
	c.publisher.Suspend()
	c.decide(k, c.codec.OnOutage())
	closed := c.IsClosed()
	if closed {
		c.closing.Wait() // the codec must have stopped, or it could still acknowledge the operation
	}
	c.beginBatch()
	return !closed
}

// decide returns when the question about an undecided operation has ended, or the connection has closed. The caller
// must check the operation's state again.
func (c *Conn) decide(k decision.Key, policy OutagePolicy) {
	m, d := c.manager, c.login.current().decisions
	if d == nil { // another login has begun
		return
	}
	k = ownKey(k)
	if policy == RefuseOperation { // the concurrent requests of an HTTP caller must not take all calls
		d.askingAlone.Lock()
		defer d.askingAlone.Unlock()
	}
	began := m.clock.Now()
	switch hasLeft := d.clientHasLeft.Load(); {
	case hasLeft && policy == CloseConnection:
		c.Close(ClientClosed)
		return
	case hasLeft && k.Action == auth.Subscribe: // the connection goes on, since the rest of its input may have messages
		d.Deny(k, decision.Unavailable, began)
		return
	case policy == RefuseOperation && began.Sub(d.stalled).Abs() < stallPause:
		d.Deny(k, decision.Unavailable, began)
		return
	}
	defer m.waits.begin(c, k)()
	q := c.questionFor(d, k, policy)
	c.awaitQuestion(d, q)
	switch {
	case m.ctx.Err() != nil:
		c.Close(ServerShutdown)
	case c.IsClosed(): // q may still be in progress
	case q.err == nil && q.isRefused:
		d.Deny(k, decision.Denied, m.clock.Now())
	case q.err == nil:
	case errors.Is(q.err, decision.ErrCancelled):
		// The client has left, or another question of the batch has failed. The caller's next call deals with it.
	case policy == WaitForGrace && outage.Is(q.err):
		c.Errorf("The request to %s %.256q waits for a decision: %v", k.Action, k.Subject, q.err)
		c.retryUntilAnswered(q.check, d, k)
		d.asked.forget(func(q *question) bool { return q.err != nil }) // those may work now too
	case policy == RefuseOperation:
		c.Errorf("The request to %s %.256q cannot be decided: %v", k.Action, k.Subject, q.err)
		d.Deny(k, decision.Unavailable, m.clock.Now())
		if now := m.clock.Now(); now.Sub(began) >= slowFailure {
			d.stalled = now
		}
	default:
		c.Errorf("The request to %s %.256q cannot be decided: %v", k.Action, k.Subject, q.err)
		c.Close(AuthUnavailable)
	}
}

// askAndRemember asks about an operation, unless that has become unnecessary, and remembers a yes. It completes q.
func (c *Conn) askAndRemember(
	check *lease.Check, d *decisions, k decision.Key, q decision.Question,
) (isRefused bool, err error) {
	m := c.manager
	began, g := m.authChanges.latest(), c.login.current()
	if c.IsClosed() || g.decisions != d || c.stateOf(g, k) != decision.Undecided {
		return false, nil
	}
	answer, err := c.askChain(check.Context(m.ctx), g, k, q)
	switch {
	case err != nil:
		return false, err
	case !sameRequester(g.identity, c.login.current().identity): // the answer is about the user's earlier tags
		return false, nil
	case !answer.Allowed:
		return true, nil
	}
	p := c.addPermit(d, k, answer)
	// A re-check that began during the question could not find the permit.
	isOutdated := began.laterOneSelects(g.identity) || answer.IsSelected(new(*g.identity), began.laterOneSelects)
	if isOutdated || !sameRequester(g.identity, c.login.current().identity) {
		m.leases.Renew(c.permitHolder(g, p))
	}
	return false, nil
}

// askChain completes q and passes it through the chain, and logs the reason for a no.
func (c *Conn) askChain(ctx context.Context, g *grant, k decision.Key, q decision.Question) (*decision.Answer, error) {
	chain, canAsk := c.manager.config.Authenticator.(decision.Chain)
	if !canAsk {
		return new(decision.Answer), nil
	}
	q.Request = NewRequest(g.attempt, g.identity, k)
	q.Timeout = c.EffectiveLogin().Timeout
	answer, err := chain.Authorize(ctx, q)
	if err == nil && !answer.Allowed && answer.Detail != "" {
		c.Noticef("The request to %s %.256q is refused: %.*q", k.Action, k.Subject, maxDetail, answer.Detail)
	}
	return &answer, err
}

var _ delivery.Decider = (*sender)(nil)

func (s *sender) HasPermit(name []byte) bool {
	d := s.login.current().decisions
	return d != nil && d.Permit(publishKey(name)) != nil
}

func (s *sender) PublishState(name []byte) decision.State {
	g := s.login.current()
	g.decisions.refusing = s.conn().stateOf(g, publishKey(name))
	return g.decisions.refusing
}

func (s *sender) ExpectsResponse(name []byte) bool {
	replies := s.login.current().replies
	return replies != nil && replies.IsOpen(name, s.manager.clock.Now())
}

func (s *sender) AwaitDecision(name string) bool {
	return s.conn().awaitDecision(decision.Key{Action: auth.Publish, Subject: name})
}
