package transforms

import (
	"context"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// Question asks which transforms a message meets.
type Question struct {
	Subject string
	// Account that the message is in, the default one when empty.
	Account string
	// Connection is the type of the connection that it comes by, or goes to; STANDARD when
	// empty.
	Connection auth.ConnectionType
}

// Encounter is a transform that a message meets.
type Encounter struct {
	Usage
	Hook transform.Hooks
	// Subject that the message has there, as far as transforms in front of it can be asked
	// without a message.
	Subject string
	// Dependence of the answer.
	Dependence transform.Dependence
	// Answer about the subject, when it depends on nothing else; Becomes are subjects of what
	// takes the place of the message, one for each alternative.
	Answer  transform.Verdict
	Becomes []string
}

// Explain tells which transforms in force a message meets, in order, place by place.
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
	var met []Encounter
	for _, name := range transform.HookNames() {
		hook, _ := transform.HookNamed(name)
		subject := q.Subject
		for i := range r.stages {
			s := &r.stages[i]
			if s.Hook != hook || !s.Concerns(q.Account, q.Connection, []byte(subject)) {
				continue
			}
			e := Encounter{Hook: hook, Subject: subject, Dependence: s.Dependence, Usage: t.ledgers.usage(r.plan, s.Name)}
			if s.Dependence != transform.OnMessage {
				e.ask(ctx, s, passage.Place{Hook: hook, Account: q.Account, Connection: q.Connection})
			}
			met = append(met, e)
			if len(e.Becomes) == 1 {
				subject = e.Becomes[0]
			}
		}
	}
	return met
}

// holdCurrent returns the row in force, held, or nil.
func (t *Transforms) holdCurrent() *row {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current != nil {
		t.current.hold()
	}
	return t.current
}

// ask notes what a transformer makes of the subject.
func (e *Encounter) ask(ctx context.Context, s *passage.Stage, at passage.Place) {
	answer := s.Inquire(ctx, &at, []byte(e.Subject))
	for i := range answer.Alternatives(0) {
		r := answer.Result(0, i)
		e.Answer = max(e.Answer, r.Verdict)
		for n := range r.Messages {
			e.Becomes = append(e.Becomes, string(r.Message(n, transform.Message{Subject: []byte(e.Subject)}).Subject))
		}
	}
}
