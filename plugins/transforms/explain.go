package transforms

import (
	"cmp"
	"context"
	"slices"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// Question describes a message for [Transforms.Explain].
type Question struct {
	Subject string
	// Account is the message's account. Empty means the default account.
	Account string
	// Connection is the type of the connection that sends or receives the message. Empty means STANDARD.
	Connection auth.ConnectionType
	// Mappings are those of the account, or nil.
	Mappings *mapping.Rules
}

// Encounter is one transform that applies to a message at one hook.
type Encounter struct {
	Usage
	Hook transform.Hooks
	// Subject is the message's subject at this transform, as far as the earlier transforms can be evaluated without a
	// message.
	Subject string
	// Dependence says what the transform's result depends on.
	Dependence transform.Dependence
	// Answer is the transform's verdict, and Becomes holds the subjects of the messages that replace the original, in
	// all alternatives. If the result depends on the message's content, Answer is not set, and Becomes holds the
	// patterns of a renaming transform's option emit.
	Answer  transform.Verdict
	Becomes []string
	// Skipped is set if the transform selects Subject, but the message was renamed or discarded before.
	Skipped bool
}

// Explain returns the installed transforms that apply to a message, hook by hook and in pipeline order. The
// account's mappings come first. The hook import gets the subject as it is given, and the others what publish leaves.
func (t *Transforms) Explain(ctx context.Context, q Question) []Encounter {
	r := t.holdCurrent()
	if r == nil {
		return nil
	}
	defer r.release()
	if q.Account == "" {
		q.Account = account.Default
	}
	if q.Connection == "" {
		q.Connection = auth.Standard
	}
	x := &explanation{Question: q, owner: t, pipeline: r}
	given := route{current: []string{q.Subject}}
	published := x.atHook(ctx, transform.OnPublish, x.applyMappings(ctx, given))
	x.atHook(ctx, transform.OnImport, given)
	for _, hook := range []transform.Hooks{transform.OnExport, transform.OnDeliver, transform.OnIngest} {
		x.atHook(ctx, hook, published)
	}
	return x.encounters
}

// explanation follows one message through a pipeline.
type explanation struct {
	Question
	owner      *Transforms
	pipeline   *stageSet
	encounters []Encounter
}

// route holds the subjects or patterns that a message may have at one point, and those that it had before.
type route struct{ current, former []string }

// maxAlternatives is how many subjects of one message are followed.
const maxAlternatives = 64

func (r route) then(next []string) route {
	next = distinct(next)
	return route{current: next[:min(len(next), maxAlternatives)], former: distinct(slices.Concat(r.former, r.current))}
}

func (x *explanation) applyMappings(ctx context.Context, r route) route {
	if x.Mappings.Find([]byte(x.Subject)) == nil {
		return r
	}
	e := Encounter{
		Name: "(mappings)", Driver: "mapping",
		Hook: transform.OnPublish, Subject: x.Subject, Dependence: mapping.Driver{}.Describe().Dependence,
	}
	next := x.evaluate(ctx, &passage.Stage{Hook: e.Hook, Transformer: x.Mappings, Reads: transform.Subject}, &e)
	x.encounters = append(x.encounters, e)
	return r.then(next)
}

func (x *explanation) atHook(ctx context.Context, hook transform.Hooks, r route) route {
	for i := range x.pipeline.stages {
		if s := &x.pipeline.stages[i]; s.Hook == hook {
			r = x.atStage(ctx, s, r)
		}
	}
	return r
}

func (x *explanation) atStage(ctx context.Context, s *passage.Stage, r route) route {
	selected := func(name string) bool {
		return slices.ContainsFunc(intersections([]string{name}, stageOf(s).config.Subjects), func(both string) bool {
			return s.Concerns(x.Account, x.Connection, []byte(both))
		})
	}
	if !slices.ContainsFunc(r.current, selected) {
		if i := slices.IndexFunc(r.former, selected); i >= 0 {
			e := x.encounter(s, r.former[i])
			e.Skipped = true
			x.encounters = append(x.encounters, e)
		}
		return r
	}
	var next []string
	for _, name := range r.current {
		if !selected(name) {
			next = append(next, name)
			continue
		}
		e := x.encounter(s, name)
		next = append(next, x.evaluate(ctx, s, &e)...)
		x.encounters = append(x.encounters, e)
	}
	return r.then(next)
}

func (x *explanation) encounter(s *passage.Stage, name string) Encounter {
	e := Encounter{Hook: s.Hook, Subject: name, Dependence: s.Dependence,
		Usage: x.owner.stats.usage(x.pipeline.plan, s.Name)}
	if subject.HasWildcard(name) {
		e.Dependence = transform.OnMessage
	}
	return e
}

// holdCurrent returns the installed pipeline, or nil. The caller must release it.
func (t *Transforms) holdCurrent() *stageSet {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current != nil {
		t.current.hold()
	}
	return t.current
}

// evaluate records in e a transformer's result for the subject, and returns the subjects that may go on.
func (x *explanation) evaluate(ctx context.Context, s *passage.Stage, e *Encounter) (next []string) {
	if e.Dependence == transform.OnMessage {
		p := stageOf(s).planned
		p.Transform = stageOf(s).config // a generation outlives a reload of its filters
		if p.mayRename() {
			e.Becomes = p.emits()
		}
		return append([]string{e.Subject}, e.Becomes...)
	}
	at := passage.Place{Hook: s.Hook, Account: x.Account, Connection: x.Connection}
	answer := s.Inquire(ctx, &at, []byte(e.Subject))
	for i := range max(answer.Alternatives(0), 1) {
		r := answer.Result(0, i)
		verdict := cmp.Or(r.Verdict, s.Failure)
		e.Answer = max(e.Answer, verdict)
		if verdict == transform.Unchanged {
			next = append(next, e.Subject)
		}
		for n := range r.Messages {
			m := r.Message(n, transform.Message{Subject: []byte(e.Subject)})
			e.Becomes = append(e.Becomes, string(m.Subject))
		}
	}
	return append(next, e.Becomes...)
}
