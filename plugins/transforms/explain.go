package transforms

import (
	"context"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/passage"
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
	// all alternatives. Both are set only if the result does not depend on the message's content.
	Answer  transform.Verdict
	Becomes []string
}

// Explain returns the installed transforms that apply to a message, hook by hook and in pipeline order.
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
	var encounters []Encounter
	for _, name := range transform.HookNames() {
		hook, _ := transform.HookNamed(name)
		subject := q.Subject
		for i := range r.stages {
			s := &r.stages[i]
			if s.Hook != hook || !s.Concerns(q.Account, q.Connection, []byte(subject)) {
				continue
			}
			e := Encounter{
				Hook: hook, Subject: subject, Dependence: s.Dependence, Usage: t.stats.usage(r.plan, s.Name),
			}
			if s.Dependence != transform.OnMessage {
				e.evaluate(ctx, s, passage.Place{Hook: hook, Account: q.Account, Connection: q.Connection})
			}
			encounters = append(encounters, e)
			if len(e.Becomes) == 1 {
				subject = e.Becomes[0]
			}
		}
	}
	return encounters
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

// evaluate records a transformer's result for the subject.
func (e *Encounter) evaluate(ctx context.Context, s *passage.Stage, at passage.Place) {
	answer := s.Inquire(ctx, &at, []byte(e.Subject))
	for i := range answer.Alternatives(0) {
		r := answer.Result(0, i)
		e.Answer = max(e.Answer, r.Verdict)
		for n := range r.Messages {
			m := r.Message(n, transform.Message{Subject: []byte(e.Subject)})
			e.Becomes = append(e.Becomes, string(m.Subject))
		}
	}
}
