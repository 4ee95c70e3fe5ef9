package session

import (
	"time"

	"github.com/trellismq/trellis/core/netio/outbox"
)

// Stats is a snapshot of a connection. core/broker.Connection, its public form, documents the fields.
type Stats struct {
	Start, LastActivity, Stop time.Time
	Reason                    Reason

	Pending       int64
	In, Out       outbox.Traffic
	Stalls        int64
	Subscriptions int

	Name, Lang, Version string

	Account, AccountLabel string
	User                  string
	NKey                  bool
	JWT, Issuer           string
	Bearer                bool
	UserName              string
	Tags                  []string
	Proxy                 string

	TLSFirst bool

	DecisionWait DecisionWait
	Denials      Denials
}

// Inspect fills in a snapshot of the connection. Any goroutine may call it.
func (c *Conn) Inspect(to *Stats) {
	d := c.describe()
	*to = Stats{
		Start: c.started, LastActivity: c.started, In: c.source().Received(), Stalls: c.source().Stalls(),
		Name: d.name, Lang: d.lang, Version: d.version, Account: d.account, User: d.user, NKey: d.isNKey,
	}
	to.Out, to.Pending = c.target.Outbox().Stats()
	if last := max(c.lastActivity.Load(), c.target.LastDelivery()); last > c.started.UnixNano() {
		to.LastActivity = time.Unix(0, last)
	}
	if denials := c.denials.Load(); denials != nil {
		to.Denials = *denials
	}
	if info := c.tls.Load(); info != nil {
		to.TLSFirst = info.first
	}
	if g := c.login.grant.Load(); g != nil {
		id := g.identity
		to.Issuer, to.UserName, to.Tags, to.AccountLabel = id.Issuer, id.Name, id.Tags, g.account.Label()
		to.Proxy = g.attempt.Proxy
		if g.decisions != nil {
			to.DecisionWait = c.decisionWait()
		}
		if id.Issuer != "" && !id.Delegated {
			to.JWT, to.Bearer = g.attempt.JWT, id.Bearer
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	to.Subscriptions, to.Stop, to.Reason = len(c.subs.byID), c.mu.stopped, c.mu.reason
}
