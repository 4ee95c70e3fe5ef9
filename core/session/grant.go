package session

import (
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// grant is the result of a login: the credentials, the identity and its permissions. It is immutable, except for the
// counts in replies, decisions and publisher.
type grant struct {
	attempt     *auth.Attempt
	identity    *auth.Identity
	account     *account.Account
	rules       *auth.Permissions // of the identity, or the account's default
	permissions *account.Permissions
	replies     *account.Replies                   // nil without allow_responses
	decisions   *decisions                         // nil unless the login has had a list authorize
	publisher   atomic.Pointer[transform.Identity] // nil until a transform reads it
}

// clone returns an equal grant. It leaves out publisher, which another goroutine may be setting.
func (g *grant) clone() *grant {
	return &grant{
		attempt: g.attempt, identity: g.identity, account: g.account,
		rules: g.rules, permissions: g.permissions, replies: g.replies, decisions: g.decisions,
	}
}

// anonymous applies before a login.
var anonymous = &grant{identity: new(auth.Identity)}

// RulesOf returns the effective permissions of a connection in its account. It fails if the user's name or the client
// ID does not fit into a topic filter or a right.
func RulesOf(a *auth.Attempt, id *auth.Identity, in *account.Account) (*auth.Permissions, error) {
	rules, err := userRules(id, in).ResolveTopics(userName(id), a.ClientID())
	if err != nil {
		return nil, err
	}
	return in.ResolveRights(rules, userName(id), id)
}

// userRules returns the permissions of an identity in its account. A user whom an auth callout has put into the
// account of a callout service can neither read nor answer the logins of others.
func userRules(id *auth.Identity, in *account.Account) *auth.Permissions {
	own := id.Permissions
	if id.KeepsDefaults {
		own = withDefaults(own, in.DefaultPermissions())
	}
	rules := in.Permits(own)
	if !id.Delegated || !slices.Contains(in.Permits(new(auth.Permissions)).Publish.Deny, reserved.CalloutRequest) {
		return rules
	}
	narrowed := *rules
	narrowed.Publish.Deny = slices.Concat(rules.Publish.Deny, []string{reserved.CalloutResponses})
	narrowed.Subscribe.Deny = slices.Concat(
		rules.Subscribe.Deny, []string{reserved.CalloutRequest, reserved.CalloutResponses})
	return &narrowed
}

// withDefaults fills in the side that a user's permissions leave out. Either argument may be nil. Permissions without
// any side are how a plugin permits everything. Rights count as both sides of the user's, and as the publish side of
// the defaults.
func withDefaults(own, defaults *auth.Permissions) *auth.Permissions {
	if own == nil || defaults == nil || own.Rights != nil {
		return own
	}
	isGiven := func(s auth.Subjects) bool { return s.Restricts() || s.Deny != nil || s.DenyTopics != nil }
	hasPublish, hasSubscribe := isGiven(own.Publish) || own.Responses != nil, isGiven(own.Subscribe)
	defaults = new(defaults.WithClosedLists())
	switch {
	case hasPublish == hasSubscribe:
		return own
	case hasPublish:
		return &auth.Permissions{Publish: own.Publish, Responses: own.Responses, Subscribe: defaults.Subscribe}
	}
	filled := *defaults
	filled.Subscribe = own.Subscribe
	return &filled
}

// newGrant compiles the permissions of an identity. It reuses those of previous, which may be nil, if they are equal.
func (m *Manager) newGrant(a *auth.Attempt, id *auth.Identity, in *account.Account, previous *grant) (*grant, error) {
	rules, err := RulesOf(a, id, in)
	if err != nil {
		return nil, err
	}
	g := &grant{attempt: a, identity: id, account: in, rules: rules}
	if previous != nil {
		g.decisions = previous.decisions
	}
	if g.decisions == nil && rules != nil && len(rules.Publish.Authorize)+len(rules.Subscribe.Authorize) > 0 {
		g.decisions = new(decisions)
	}
	if previous != nil && reflect.DeepEqual(g.rules, previous.rules) {
		g.rules, g.permissions, g.replies = previous.rules, previous.permissions, previous.replies
		return g, nil
	}
	if g.permissions, err = m.compiler.Compile(g.rules); err != nil {
		return nil, err
	}
	if r := g.permissions.Responses(); r != nil {
		g.replies = account.NewReplies(*r)
	}
	return g, nil
}

// hasCurrentRules reports whether the account's present definition gives the same permissions.
func (g *grant) hasCurrentRules() bool {
	rules, err := RulesOf(g.attempt, g.identity, g.account)
	return err == nil && reflect.DeepEqual(g.rules, rules)
}

// hasOwnUser reports whether the client logged in as an individual user, not with a shared secret or anonymously.
func (g *grant) hasOwnUser() bool {
	a := g.attempt
	return g.identity.Key != "" && (a.User != "" || a.NKey != "" || a.TLS != nil && a.TLS.MapUser)
}

// Account returns the account that the connection is bound to. Any goroutine may call it.
func (c *Conn) Account() *account.Account {
	if g := c.login.grant.Load(); g != nil {
		return g.account
	}
	return c.manager.defaultAccount.Account
}

// Grant returns the client's identity and effective permissions, which are nil if they allow everything. ok is false
// before the login. Any goroutine may call it.
func (c *Conn) Grant() (id *auth.Identity, in *account.Account, permissions *auth.Permissions, ok bool) {
	g := c.login.grant.Load()
	if g == nil {
		return nil, nil, nil, false
	}
	return g.identity, g.account, g.rules, true
}

// Withdrawn reports whether the connection was closed because its user has been removed, revoked or moved to another
// account. Nothing may be published for it any more. Any goroutine may call it.
func (c *Conn) Withdrawn() bool { return c.withdrawn.Load() }

// Permissions returns the client's compiled permissions, or nil if they allow everything. Any goroutine may call it.
func (c *Conn) Permissions() *account.Permissions { return c.login.current().permissions }

// CanPublish reports whether the permissions allow a message on a subject. Any goroutine may call it, and those below.
// They count a remembered yes of an authorizer, and ask none.
func (c *Conn) CanPublish(subject []byte) bool { return c.login.current().allows(publishKey(subject)) }

// DeliveryDenied reports whether the permissions keep a message from the client, whichever subscription matches it.
func (c *Conn) DeliveryDenied(subject []byte) bool {
	return DeliveryDenied(c.login.current().permissions, subject, "")
}

// MayReceive reports whether the permissions let a message reach the client through a filter, in a queue group or "".
// It is for messages that a protocol takes from a store, and that thus pass no subscription of the connection.
func (c *Conn) MayReceive(filter, queue string, subject []byte) bool {
	g := c.login.current()
	p := g.permissions
	return p == nil || g.allows(subscribeKey(filter, queue)) && !withholds(p, filter, queue, subject)
}

// withholds reports whether permissions keep a message from an allowed subscription.
func withholds(p *account.Permissions, filter, queue string, name []byte) bool {
	hasDollar := len(name) > 0 && name[0] == '$'
	if hasDollar && p.HidesDollarSubjects(filter, queue) && !p.CanSubscribe(subject.View(name), queue) {
		return true
	}
	return p.HidesFromShortInbox(filter, queue, name) || DeliveryDenied(p, name, queue)
}

// DeliveryDenied reports whether permissions, which may be nil, keep a message from a client's subscription. A deny
// list also covers the copies that MQTT makes of a denied message, and the traffic of sessions, which has any message.
func DeliveryDenied(p *account.Permissions, subject []byte, queue string) bool {
	if p == nil {
		return false
	}
	denies := func(name []byte) bool { return p.DeliveryDenied(name, queue) }
	if denies(subject) || mqttcopy.AnyOriginal(subject, denies) {
		return true
	}
	return mqttcopy.IsSessionTraffic(subject) && p.NeedsDeliveryFilter(">", queue)
}

// needsDeliveryFilter reports whether withholds may be true for a message of an allowed subscription.
func needsDeliveryFilter(p *account.Permissions, name, queue string) bool {
	if p.HidesDollarSubjects(name, queue) || p.IsShortInbox(name, queue) {
		return true
	}
	return p.NeedsDeliveryFilter(name, queue) || mqttcopy.MayMatch(name) && p.NeedsDeliveryFilter(">", queue)
}
