package pipeline

import (
	"slices"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// A deliver transform runs once for a message, unless it or an earlier one can tell the message's subscribers apart.
// So all subscribers of an account share the run of a chain with [Chain.ShareAmong]. That stops for each message at the
// first stage which selects it and varies by client. A run for each kind of client takes over with [Run.Continue].

// Audience says for which clients of an account a transform runs, and what it learns of them.
type Audience struct {
	Covered bool     // it runs in the account
	Kinds   []string // the types of connection for which it runs; empty for all
	Reads   transform.Parts
}

// audienceTeller is a transformer that knows its audience.
type audienceTeller interface{ Audience(account string) Audience }

// audience returns that of the stage. If the stage cannot tell, it may select by the type of connection.
func (s *Stage) audience(account string) Audience {
	if s.Name == "" { // it only watches, and must not change how often the others run
		return Audience{}
	}
	if teller, ok := s.Transformer.(audienceTeller); ok {
		return teller.Audience(account)
	}
	return Audience{Covered: true, Reads: s.Reads | transform.Connection}
}

func (a Audience) includes(t auth.ConnectionType) bool {
	return a.Covered && (len(a.Kinds) == 0 || slices.Contains(a.Kinds, string(t)))
}

func (a Audience) varies() bool {
	return a.Covered && (len(a.Kinds) > 0 || a.Reads&(transform.Subscriber|transform.Connection) != 0)
}

// Clients says how the deliver transforms of an account tell its clients apart. It is immutable.
type Clients struct {
	audiences []Audience // by stage
}

// ClientsOf returns how the deliver transforms tell the clients of an account apart.
func (p *Pipeline) ClientsOf(account string) Clients {
	var c Clients
	stages := p.For(transform.OnDeliver, account)
	for i := range stages {
		c.audiences = append(c.audiences, stages[i].audience(account))
	}
	return c
}

// ReadSubscriber reports whether a transform reads the user of a subscriber with a type of connection.
func (c Clients) ReadSubscriber(t auth.ConnectionType) bool {
	return slices.ContainsFunc(c.audiences, func(a Audience) bool {
		return a.includes(t) && a.Reads&transform.Subscriber != 0
	})
}

// Representative returns the same type for all types of connection that no transform can tell apart.
func (c Clients) Representative(t auth.ConnectionType) auth.ConnectionType {
	for _, other := range clientTypes {
		differs := func(a Audience) bool {
			return a.includes(t) != a.includes(other) || a.includes(t) && a.Reads&transform.Connection != 0
		}
		if !slices.ContainsFunc(c.audiences, differs) {
			return other
		}
	}
	return t
}

// NeedSharedRun reports whether some transforms vary by client, and others do not.
func (c Clients) NeedSharedRun() bool {
	isUniform := func(a Audience) bool { return a.Covered && !a.varies() }
	return slices.ContainsFunc(c.audiences, Audience.varies) && slices.ContainsFunc(c.audiences, isUniform)
}

// ShareAmong makes the chain that of a shared run.
func (c *Chain) ShareAmong(clients Clients) { c.shared = &clients }

// IsShared reports whether ShareAmong was called.
func (c *Chain) IsShared() bool { return c.shared != nil }

// stopAt ends a shared run for the items that a stage which varies by client selects, for any client.
func (r *Run) stopAt(stage int) {
	s, account := &r.chain.stages[stage], r.chain.Account
	selects := func(subject []byte) bool { return subject != nil && s.Selects(account, subject) }
	for i := range r.items {
		item := &r.items[i]
		if item.firstStage > stage {
			continue
		}
		o := item.others
		if selects(item.Subject) || o != nil && (selects(o.exported) || slices.ContainsFunc(o.origins, selects)) {
			item.firstStage = len(r.chain.stages)
			item.stagesLeft = len(r.chain.stages) - stage
		}
	}
}

// Continue adds input n of a shared run as that has left it, and returns its index.
func (r *Run) Continue(shared *Run, n int) int {
	index := len(r.inputs)
	r.inputs = append(r.inputs, *shared.finished(n))
	for _, item := range shared.Outputs(n) {
		item.input = index
		item.firstStage = len(r.chain.stages) - item.stagesLeft
		item.stagesLeft = 0
		r.items = append(r.items, item)
	}
	return index
}
