package broker

import (
	grammar "github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/transform"
)

// turn is what a transformer makes of messages on one subject, when its answers
// depend on nothing else: it is asked once, and each message draws one of the
// alternatives.
type turn struct {
	by           transform.Transformer // mappings; nil for a stage
	account      string                // whose mappings
	alternatives []alternative
}

// alternative is what becomes of a share of the messages.
type alternative struct {
	below   int // where the share ends, in parts of transform.Whole
	verdict transform.Verdict
	once    bool // the transformer is asked again for each message
	reason  string
	// plans are those of the subjects that take the place of the one that was asked
	// about. Subjects that are new for each message have theirs among the source's.
	plans []*plan
}

// lostPlan is the plan for messages that are dropped.
var lostPlan plan

// question is a message with nothing but a subject, to ask mappings about.
type question struct {
	batch  transform.Batch
	answer transform.Answer
}

// inquire asks about one subject in an account. The answer is valid until the next one.
func (s *Source) inquire(t transform.Transformer, account string, subject []byte) (*transform.Answer, error) {
	if s.question == nil {
		s.question = new(question)
	}
	q := s.question
	q.batch.Hook, q.batch.Account = transform.OnPublish, account
	q.batch.Messages = append(q.batch.Messages[:0], transform.Message{Subject: subject})
	q.answer.Reset()
	err := t.Transform(s.broker.ctx, &q.batch, &q.answer)
	return &q.answer, err
}

// fillMapped works out where the mappings of sp's account lead from p's subject.
func (p *plan) fillMapped(s *Source, sp *space) {
	p.mapped = nil
	rules := sp.account.Mappings()
	if rules == nil {
		return
	}
	answer, err := s.inquire(rules, sp.name, p.subject)
	if err != nil || answer.Alternatives(0) == 1 && answer.Result(0, 0).Verdict == transform.Unchanged {
		return // mappings never fail
	}
	p.mapped = &turn{by: rules, account: sp.name}
	p.mapped.note(p, answer, 0)
	p.mapped.refill(p, s)
	p.mapped.reportInvalid(s.broker, sp, p.subject)
}

// reportInvalid logs, once per account, that a mapping function has left an empty token. Such a subject matches no
// subscription. Mappings cannot produce separators: destinations that hold one are refused when they are compiled.
func (t *turn) reportInvalid(b *Broker, sp *space, from []byte) {
	for i := range t.alternatives {
		for _, to := range t.alternatives[i].plans {
			if grammar.HasEmptyToken(to.subject) && !sp.mappedInvalid.Swap(true) {
				b.log.Warnf("A mapping in account %q turns %q into the invalid subject %q; such messages are dropped",
					sp.name, from, to.subject)
			}
		}
	}
}

// note takes the alternatives from an answer about p's subject, without their plans
// being worked out: those of messages that have been through the row up to at. Mappings
// stand before the row, and p is the plan for what they leave as it is.
func (t *turn) note(p *plan, answer *transform.Answer, at int) {
	t.alternatives = make([]alternative, answer.Alternatives(0))
	below := 0
	for i := range t.alternatives {
		r := answer.Result(0, i)
		below += r.Share
		a := &t.alternatives[i]
		*a = alternative{below: below, verdict: r.Verdict, once: r.Once}
		switch {
		case r.Verdict == transform.Rejected:
			a.reason = string(r.Reason())
		case r.Verdict == transform.Unchanged && at > 0:
			a.add(p, at, p.subject)
		case a.once && p.within == nil:
			continue
		}
		for n := range r.Messages {
			a.add(p, at, r.Message(n, transform.Message{Subject: p.subject}).Subject)
		}
	}
}

func (a *alternative) add(p *plan, at int, subject []byte) {
	a.plans = append(a.plans, &plan{within: p.within, at: at, subject: append([]byte(nil), subject...)})
}

// refill works out the plans of the alternatives.
func (t *turn) refill(p *plan, s *Source) {
	for i := range t.alternatives {
		for _, next := range t.alternatives[i].plans {
			next.refill(s)
			p.size += next.size
		}
	}
}

// settle hands the counts of the batch in progress to the subscriptions.
func (t *turn) settle() {
	for i := range t.alternatives {
		for _, next := range t.alternatives[i].plans {
			next.settle()
		}
	}
}

// only returns the plan for what all messages become, when that is one and always the same;
// else nil.
func (t *turn) only() *plan {
	if len(t.alternatives) == 1 && len(t.alternatives[0].plans) == 1 && !t.alternatives[0].once {
		return t.alternatives[0].plans[0]
	}
	return nil
}

// draw returns the index of the alternative that becomes of a message.
func (t *turn) draw(s *Source) int {
	if len(t.alternatives) == 1 {
		return 0
	}
	n, i := s.pick(transform.Whole), 0
	for t.alternatives[i].below <= n {
		i++
	}
	return i
}

// mapTo returns the plan for a message on the subject of p, which is mapped.
func (s *Source) mapTo(p *plan) *plan {
	i := p.mapped.draw(s)
	a := &p.mapped.alternatives[i]
	switch {
	case a.verdict == transform.Dropped:
		s.endRun()
		return &lostPlan
	case a.verdict == transform.Unchanged:
		return p
	case a.once:
		return s.remap(p, i)
	}
	return a.plans[0].refreshed(s)
}

// remap is mapTo for an alternative that leads to another subject each time.
func (s *Source) remap(p *plan, alternative int) *plan {
	answer, err := s.inquire(p.mapped.by, p.mapped.account, p.subject)
	if err != nil || answer.Alternatives(0) <= alternative {
		return p // mappings never fail
	}
	subject := answer.Result(0, alternative).Message(0, transform.Message{Subject: p.subject}).Subject
	if p.within == nil {
		s.renamed = append(s.renamed[:0], subject...)
		return s.plan(s.renamed)
	}
	next := p.mapped.alternatives[alternative].plans[0]
	next.subject = append(next.subject[:0], subject...)
	next.refill(s)
	return next
}
