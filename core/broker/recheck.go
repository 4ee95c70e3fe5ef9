package broker

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/sdk/auth"
)

// judging is how many connections are judged again at a time.
const judging = 16

// judge asks the authenticator about an attempt.
func (b *Broker) judge(a *auth.Attempt) (auth.Verdict, error) {
	if b.options.Authenticator == nil {
		return auth.Verdict{Outcome: auth.Accept, Identity: new(auth.Identity)}, nil
	}
	ctx, cancel := context.WithTimeout(b.ctx, b.limits.Load().authTimeout)
	defer cancel()
	return b.options.Authenticator.Authenticate(ctx, a)
}

// Recheck judges again the clients whose identity selects answers true for, by
// what they showed when they came (configuration, effect of a reload on connected
// clients). One whose credentials are wrong now is told so and closed; one whose
// user is no more, or in another account, is closed without a word; one that may do
// other things goes on with those, and loses the subscriptions that are not among
// them. Recheck returns at once; selects is called from another goroutine.
func (b *Broker) Recheck(selects func(*auth.Identity) bool) {
	b.judgements.Add(1)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.closed {
		return
	}
	clients := b.mu.clients.appendTo(nil)
	b.serving.Add(1)
	go func() {
		defer b.serving.Done()
		b.recheck(clients, selects)
	}()
}

func (b *Broker) recheck(clients []*Client, selects func(*auth.Identity) bool) {
	var workers sync.WaitGroup
	due := make(chan *Client)
	for range min(judging, len(clients)) {
		workers.Go(func() {
			for c := range due {
				c.recheck()
			}
		})
	}
	for _, c := range clients {
		if s := c.session.Load(); s != nil && selects(s.identity) {
			due <- c
		}
	}
	close(due)
	workers.Wait()
}

func (c *Client) recheck() {
	s := c.session.Load()
	if s == nil || c.isClosed() {
		return
	}
	attempt := *s.attempt
	attempt.Before = s.identity
	verdict, err := c.broker.judge(&attempt)
	switch id := verdict.Identity; {
	case c.broker.ctx.Err() != nil: // shutting down
	case err != nil:
		c.errorf("authentication failed: %v", err)
		c.dismiss(s, errAuthorization, AuthFailure, verdict)
	case verdict.Outcome != auth.Accept || id == nil:
		c.lockOut(s, verdict)
	case cmp.Or(id.Account, account.Default) != s.account.Name():
		c.close(ClientClosed)
	default:
		c.regrant(s, id)
	}
}

// lockOut closes a client that would not be let in any more.
func (c *Client) lockOut(s *session, verdict auth.Verdict) {
	if verdict.Detail != "" {
		c.debugf("authentication refused: %s", verdict.Detail)
	}
	switch {
	case verdict.Reason == auth.UnknownCredentials && named(s):
		c.close(ClientClosed)
	case verdict.Reason == auth.TermsChanged:
		c.close(AuthFailure) // without a word: it is to come again
	case verdict.Reason == auth.Revoked:
		c.dismiss(s, errUserRevoked, CredentialsRevoked, verdict)
	case verdict.Reason == auth.Expired:
		c.dismiss(s, errUserExpired, AuthExpired, verdict)
	case verdict.Reason == auth.AccountExpired:
		c.dismiss(s, errAccountExpired, AuthExpired, verdict)
	default:
		c.dismiss(s, errAuthorization, closeReason(verdict.Reason), verdict)
	}
}

// named reports whether a client was let in as a user of its own, not because it
// knew what all know or because nobody was asked.
func named(s *session) bool {
	a := s.attempt
	return s.identity.Key != "" && (a.User != "" || a.NKey != "" || a.TLS != nil && a.TLS.MapUser)
}

func (c *Client) revoke(s *session, reason CloseReason) {
	c.dismiss(s, errAuthorization, reason, auth.Verdict{})
}

// dismiss closes a client that was let in with session s, and tells it and others why.
func (c *Client) dismiss(s *session, text string, reason CloseReason, verdict auth.Verdict) {
	if c.expelled.Swap(true) {
		return
	}
	c.errorf("authentication error%s", offered(s.attempt))
	c.broker.happens(refusal(verdict, reason, s.account.Name()), c)
	c.bidFarewell(text, reason)
}

// regrant lets the client go on as an identity that it is now, in the account
// where it is, unless it has logged in again since it got session s.
func (c *Client) regrant(s *session, id *auth.Identity) {
	next, err := c.broker.newSession(s.attempt, id, s.account, s)
	if err != nil {
		c.errorf("permissions of the user: %v", err)
		c.revoke(s, AuthFailure)
		return
	}
	c.mu.Lock()
	if c.session.Load() != s {
		c.mu.Unlock()
		return
	}
	c.grantLocked(next)
	var lost, kept []*Subscription
	if next.permissions != s.permissions {
		lost, kept = c.reviewLocked(next.permissions)
	}
	c.mu.Unlock()
	for _, sub := range kept {
		sub.space.interest.InvalidateSubject(sub.subject)
	}
	for _, sub := range lost {
		sub.withdraw()
		c.noticef("Removed sub %s for User %q - not authorized", sub.label(), id.User)
		c.send(string(protocol.AppendErr(nil, "Permissions Violation for Subscription to "+sub.label())))
	}
}

// reviewLocked takes the subscriptions away that permissions do not allow, and
// returns them and those that stay.
func (c *Client) reviewLocked(permissions *account.Permissions) (lost, kept []*Subscription) {
	filtersStreams := false
	for key, sub := range c.mu.subs {
		if !permissions.CanSubscribe(sub.subject, sub.queue) {
			delete(c.mu.subs, key)
			lost = append(lost, sub)
			continue
		}
		sub.filtered.Store(permissions.NeedsDeliveryFilter(sub.subject, sub.queue))
		filtersStreams = filtersStreams || permissions.EnablesStreamFilter(sub.subject, sub.queue)
		kept = append(kept, sub)
	}
	c.filtersStreams.Store(filtersStreams)
	return lost, kept
}

// label is how a subscription that was there already is called to its client.
func (s *Subscription) label() string {
	if s.queue == "" {
		return fmt.Sprintf("%q (sid %q)", s.subject, s.key)
	}
	return fmt.Sprintf("%q using queue %q (sid %q)", s.subject, s.queue, s.key)
}
