package broker

import (
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/sdk/transform"
)

// SetTransforms puts a row of transformers in force from now on. What is on its way goes
// on through the row in which it began; released is called, once another row was set,
// when nothing goes through this one any more.
func (b *Broker) SetTransforms(stages []passage.Stage, released func()) {
	var next *passage.Row
	if len(stages) > 0 {
		next = passage.NewRow(stages, released)
	} else {
		defer released()
	}
	if before := b.row.Swap(next); before != nil {
		before.Release()
	}
}

// enterRow makes the row in force the one that the present batch goes through.
func (s *Source) enterRow() {
	for !s.inRow {
		r := s.broker.row.Load()
		if r != nil && !r.Hold() {
			continue // another one has just been set
		}
		if r != s.row {
			s.row = r
			s.policy++
			s.forgetLater()
			s.ways = nil
		}
		s.inRow = true
		if r != nil && r.Waits() {
			s.willWait()
		}
	}
}

// leaveRow ends what enterRow began.
func (s *Source) leaveRow() {
	if s.inRow {
		s.inRow = false
		if s.row != nil {
			s.row.Release()
		}
	}
}

// fillStage finds the first transformer on publish behind p's place in the row that is to
// be asked about messages on p's subject, and asks it when its answer depends on that
// alone.
func (p *plan) fillStage(s *Source) {
	p.stage, p.turn, p.sole = nil, nil, nil
	if !s.inRow || s.row == nil || s.kind != KindClient {
		return
	}
	stages := s.row.At(transform.OnPublish)
	for i := p.at; i < len(stages); i++ {
		stage := &stages[i]
		if !stage.Concerns(s.space.name, s.connection, p.subject) {
			continue
		}
		p.next = i + 1
		if stage.Dependence == transform.OnMessage {
			p.stage = stage
			return
		}
		if p.turn = s.turnAt(stage, p); p.turn != nil {
			p.stage, p.sole = stage, p.turn.only()
			return
		}
	}
}

// turnAt asks a stage about messages on p's subject. Nil leaves all of them as they
// are. Having no answer is not remembered: p never gets fresh.
func (s *Source) turnAt(stage *passage.Stage, p *plan) *turn {
	answer := s.consider(stage, p.subject)
	t := new(turn)
	switch r := answer.Result(0, 0); {
	case r.Verdict == transform.Unanswered:
		p.policy = never
		t.alternatives = []alternative{{below: transform.Whole, verdict: r.Verdict, reason: string(r.Reason())}}
		return t
	case r.Verdict == transform.Unchanged && r.Share == transform.Whole:
		return nil
	}
	t.note(p, answer, p.next)
	t.refill(p, s)
	return t
}

// consider asks a stage on publish about a subject.
func (s *Source) consider(stage *passage.Stage, subject []byte) *transform.Answer {
	at := s.publishing()
	return stage.Inquire(s.broker.ctx, &at, subject)
}

// publishing is where messages are that the source publishes.
func (s *Source) publishing() passage.Place {
	return passage.Place{Hook: transform.OnPublish, Account: s.space.name, Connection: s.connection}
}

// never is no source's policy.
const never = 0

// planAt returns what to do with messages on subject that have been through the row up
// to at. It is valid until the next call.
func (s *Source) planAt(at int, subject []byte) *plan {
	if at == 0 {
		return s.plan(subject)
	}
	for len(s.later) < at {
		s.later = append(s.later, &planCache{budget: s.cache.budget})
	}
	c := s.later[at-1]
	p := c.find(subject)
	if p != nil && p.fresh(s) {
		return p
	}
	return s.replan(c, at, p, subject)
}

// forgetLater drops the plans for messages on their way through a row.
func (s *Source) forgetLater() {
	for _, c := range s.later {
		c.clear()
	}
	s.later = nil
}
