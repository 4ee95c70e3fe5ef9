package account

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/account/jsrights"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/auth"
)

// Permissions is the compiled form of a connection's publish and subscribe permissions. A nil *Permissions permits
// everything. It is immutable and safe for concurrent use, and its checks do not allocate.
type Permissions struct {
	publish   sides
	subscribe sides
	responses *auth.Responses

	publishLists *lists    // a pointer keeps the type comparable
	hidden       *[]string // see HiddenSubjects; nil without a subscribe deny list
	onDemand     *onDemand // nil without a list authorize
	rights       *jsrights.Set
}

// lists is the source of one [sides].
type lists struct{ allow, deny, topicWildcards []string }

// onDemand has the lists authorize in the place of allow lists.
type onDemand struct{ publish, subscribe sides }

// sides holds the allow and deny lists of one direction. A nil allow list allows everything, and an empty one nothing.
type sides struct {
	allow, deny ruleList
	// allowDollar replaces allow for the subjects that begin with $, unless it is nil. It lacks the topic wildcards.
	allowDollar ruleList
}

// allowFor returns the allow list for a subject.
func (s *sides) allowFor(name string) ruleList {
	if s.allowDollar != nil && strings.HasPrefix(name, "$") {
		return s.allowDollar
	}
	return s.allow
}

// lacksDollar reports whether a pattern matches subjects that begin with $, and only a topic wildcard covers it.
func (s *sides) lacksDollar(pattern, queue string) bool {
	if s.allowDollar == nil {
		return false
	}
	first, _, _ := strings.Cut(pattern, ".")
	return (first == "*" || first == ">") && s.allows(pattern, queue) && !covers(s.allowDollar, pattern, queue)
}

// ruleList is nil, or holds a *rules. With a field of that generic type, every package that can reach Permissions
// would compile the methods of the tree again.
type ruleList any

func rulesOf(list ruleList) *rules { return list.(*rules) }

// rules is a list of entries by subject.
type rules = subject.Tree[rule]

// rule combines the entries for one subject.
type rule struct {
	plain  bool     // there is an entry without a queue
	queues []string // queue patterns of the entries with one
}

// Compile compiles permissions. nil stays nil. The error is that of [auth.Permissions.Validate]. Permissions whose
// topics still have placeholders permit nothing; see [auth.Permissions.ResolveTopics].
func Compile(p *auth.Permissions) (*Permissions, error) {
	if p == nil {
		return nil, nil
	}
	if err := p.Validate(); err != nil {
		return nil, err
	}
	p, err := p.ResolveTopics("", "")
	if err != nil {
		nothing := auth.Subjects{Allow: []string{}}
		p = &auth.Permissions{Publish: nothing, Subscribe: nothing}
	}
	p = new(p.WithClosedLists())
	undivided := func(entry string) []string { return []string{entry} }
	c := &Permissions{
		publish:   compileSides(p.Publish, undivided),
		subscribe: compileSides(p.Subscribe, strings.Fields),
		rights:    jsrights.New(p.Rights, p.Holder),
	}
	c.publishLists = &lists{allow: p.Publish.Allow, deny: p.Publish.Deny, topicWildcards: p.Publish.TopicWildcards}
	if len(p.Subscribe.Deny) > 0 {
		c.hidden = new(p.Subscribe.Deny)
	}
	if len(p.Publish.Authorize) > 0 || len(p.Subscribe.Authorize) > 0 {
		c.onDemand = &onDemand{
			publish:   sides{allow: compileRules(p.Publish.Authorize, undivided)},
			subscribe: sides{allow: compileRules(p.Subscribe.Authorize, strings.Fields)},
		}
	}
	if p.Responses != nil {
		r := withDefaults(*p.Responses)
		c.responses = &r
		if c.publish.allow == nil {
			// With allow_responses, a missing allow list allows nothing instead of everything.
			c.publish.allow = new(rules)
			c.publishLists.allow = []string{}
		}
	}
	return c, nil
}

// compileSides compiles two lists. split divides an entry into its subject and optional queue group; a publish entry
// is never divided, because a subject may hold Unicode spaces.
func compileSides(s auth.Subjects, split func(entry string) []string) sides {
	var c sides
	if s.Allow != nil {
		c.allow = compileRules(s.Allow, split)
	}
	if s.Allow != nil && len(s.TopicWildcards) > 0 {
		isTopicWildcard := func(entry string) bool { return slices.Contains(s.TopicWildcards, entry) }
		c.allowDollar = compileRules(slices.DeleteFunc(slices.Clone(s.Allow), isTopicWildcard), split)
	}
	if len(s.Deny) > 0 {
		c.deny = compileRules(s.Deny, split)
	}
	return c
}

func compileRules(entries []string, split func(entry string) []string) *rules {
	c := new(rules)
	for _, entry := range entries {
		parts := split(entry)
		r, _ := c.Get(parts[0])
		if len(parts) == 1 {
			r.plain = true
		} else {
			r.queues = append(r.queues, parts[1])
		}
		c.Set(parts[0], r)
	}
	return c
}

// names reports whether an entry's queue pattern matches queue.
func (r rule) names(queue string) bool {
	return queue != "" && slices.ContainsFunc(r.queues, func(pattern string) bool {
		return subject.QueueMatches(pattern, queue)
	})
}

// holds reports whether the rule applies to a subscription in queue, which is empty for a plain one.
func (r rule) holds(queue string) bool {
	return r.plain || r.names(queue)
}

// CanPublish reports whether the lists allow publishing to name. A reply that [Replies] tracks may be published
// regardless. name is literal text. With an allow list, a name with an empty token is not allowed.
func (p *Permissions) CanPublish(name []byte) bool {
	if p == nil {
		return true
	}
	literal := subject.View(name)
	found := func(rule) bool { return false } // stops at the first
	if p.publish.allow != nil && rulesOf(p.publish.allowFor(literal)).Match(literal, found) {
		return false
	}
	return p.publish.deny == nil || !p.PublishDenied(name)
}

// CanPublishAll reports whether one allow entry covers a valid pattern, and no deny entry overlaps it.
func (p *Permissions) CanPublishAll(pattern string) bool {
	if p == nil {
		return true
	}
	found := func(rule) bool { return false } // stops at the first
	denied := p.publish.deny != nil && !rulesOf(p.publish.deny).Intersecting(pattern, found)
	return !denied && p.publish.allows(pattern, "") && !p.publish.lacksDollar(pattern, "")
}

// PublishLists returns the lists by which publishes are judged. The caller must not modify them.
func (p *Permissions) PublishLists() auth.Subjects {
	if p == nil || p.publishLists == nil {
		return auth.Subjects{}
	}
	l := p.publishLists
	return auth.Subjects{Allow: l.allow, Deny: l.deny, TopicWildcards: l.topicWildcards}
}

// HiddenSubjects returns the patterns that no plain subscription may get messages of.
func (p *Permissions) HiddenSubjects() []string {
	if p == nil || p.hidden == nil {
		return nil
	}
	hasQueue := func(entry string) bool { return len(strings.Fields(entry)) > 1 }
	return slices.DeleteFunc(slices.Clone(*p.hidden), hasQueue)
}

// PublishDenied reports whether the deny list matches a literal subject, regardless of the allow list. A mark on a
// consumer's name does not get around it.
func (p *Permissions) PublishDenied(name []byte) bool {
	if p == nil || p.publish.deny == nil {
		return false
	}
	plain, isMarked := jsrights.Unmark(subject.View(name))
	return p.publish.denies(subject.View(name), "") || isMarked && p.publish.denies(plain, "")
}

// CanSubscribe reports whether name may be subscribed to in queue, empty for a plain subscription. An allow entry must
// cover every subject of the subscription. A deny entry must match name as literal text, so "a.*" refuses "a.>", as in
// nats-server; any other subscription that is wider than a denied subject is accepted (see NeedsDeliveryFilter). If
// allow entries with a queue match name, a queue subscription must be in one of their queues. A user with rights
// needs no allow entry for an inbox of its own.
func (p *Permissions) CanSubscribe(name, queue string) bool {
	if p == nil {
		return true
	}
	return (p.subscribe.allows(name, queue) || p.allowsAsInbox(name)) && !p.subscribe.denies(name, queue)
}

// NeedsDecision reports whether an authorizer decides an operation: the list authorize covers all of its subject, which
// is neither allowed nor denied. The other methods treat such an operation as not allowed.
func (p *Permissions) NeedsDecision(action auth.Action, name, queue string) bool {
	if p == nil || p.onDemand == nil {
		return false
	}
	if action == auth.Subscribe {
		return subject.ValidSubscription(name) && p.onDemand.subscribe.allows(name, queue) &&
			!p.subscribe.allows(name, queue) && !p.subscribe.denies(name, queue)
	}
	if _, isMarked := jsrights.Unmark(name); isMarked { // an authorizer would take it for another consumer
		return false
	}
	// A published subject is literal text.
	matches := func(list ruleList) bool { return !rulesOf(list).Match(name, func(rule) bool { return false }) }
	return matches(p.onDemand.publish.allow) && !matches(p.publish.allowFor(name)) && !p.publish.denies(name, "")
}

func (s *sides) allows(name, queue string) bool { return covers(s.allowFor(name), name, queue) }

// covers reports whether an allow list, which may be nil, has every subject of a subscription.
func covers(allow ruleList, name, queue string) bool {
	if allow == nil {
		return true
	}
	if queue != "" {
		var qualified, named bool
		rulesOf(allow).Match(name, func(r rule) bool {
			qualified, named = qualified || len(r.queues) > 0, r.names(queue)
			return !named
		})
		if qualified && !named {
			return false
		}
	}
	return !rulesOf(allow).Covering(name, func(r rule) bool { return !r.holds(queue) })
}

func (s *sides) denies(name, queue string) bool {
	return s.deny != nil && !rulesOf(s.deny).Match(name, func(r rule) bool { return !r.holds(queue) })
}

// NeedsDeliveryFilter reports whether a subscription that CanSubscribe allows may match denied subjects, so that each
// message needs a call of DeliveryDenied.
func (p *Permissions) NeedsDeliveryFilter(name, queue string) bool {
	if p == nil || p.subscribe.deny == nil {
		return false
	}
	return !rulesOf(p.subscribe.deny).Intersecting(name, func(r rule) bool { return !r.holds(queue) })
}

// HidesDollarSubjects reports whether a subscription is allowed only by a topic filter that begins with a wildcard. It
// must then get a message whose subject begins with $ only if CanSubscribe allows that subject.
func (p *Permissions) HidesDollarSubjects(name, queue string) bool {
	return p != nil && p.subscribe.lacksDollar(name, queue)
}

// DeliveryDenied reports whether a message on name must not reach a subscription
// in queue, empty for a plain one.
func (p *Permissions) DeliveryDenied(name []byte, queue string) bool {
	if p == nil || p.subscribe.deny == nil {
		return false
	}
	return !rulesOf(p.subscribe.deny).Match(subject.View(name), func(r rule) bool { return !r.holds(queue) })
}

// Responses returns the number of replies allowed per request beyond CanPublish, and their time limit, or nil. Its
// fields are never 0.
func (p *Permissions) Responses() *auth.Responses {
	if p == nil {
		return nil
	}
	return p.responses
}

// withDefaults replaces zero fields with their defaults.
func withDefaults(r auth.Responses) auth.Responses {
	if r.Max == 0 {
		r.Max = auth.DefaultMaxResponses
	}
	if r.Expires == 0 {
		r.Expires = auth.DefaultResponseExpires
	}
	return r
}
