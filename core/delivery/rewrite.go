package delivery

import (
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

// cachedRewrite caches the result of a subject mapping, or of a transform that depends only on the subject. Each
// message draws one of its weighted outcomes.
type cachedRewrite struct {
	mappings transform.Transformer // nil for a transform
	account  string                // that owns the mappings
	outcomes []outcome
}

// outcome is the result for a share of the messages.
type outcome struct {
	upTo       int // cumulative share, in parts of transform.Whole
	verdict    transform.Verdict
	perMessage bool // the subjects differ for each message, so the transform is called again
	cause      rejection.Cause
	entries    []*matchEntry // of the resulting subjects
}

// droppedEntry is the entry for messages that a mapping drops. It must not be changed.
var droppedEntry matchEntry

// droppingRewrite returns a mapping that drops every message.
func droppingRewrite() *cachedRewrite {
	return &cachedRewrite{outcomes: []outcome{{upTo: transform.Whole, verdict: transform.Dropped}}}
}

// newCachedRewrite caches an answer for the subject of e. The resulting messages continue at publish transform
// firstStage, which is 0 for a mapping.
func (eb *entryBuilder) newCachedRewrite(e *matchEntry, answer *transform.Answer, firstStage int) *cachedRewrite {
	rw := &cachedRewrite{outcomes: make([]outcome, answer.Alternatives(0))}
	upTo := 0
	for i := range rw.outcomes {
		r, o := answer.Result(0, i), &rw.outcomes[i]
		upTo += r.Share
		*o = outcome{upTo: upTo, verdict: r.Verdict, perMessage: r.Once}
		add := func(name []byte) {
			o.entries = append(o.entries,
				&matchEntry{scope: e.scope, firstStage: firstStage, subject: append([]byte(nil), name...)})
		}
		switch {
		case r.Verdict == transform.Rejected:
			o.cause = pipeline.CauseOf(&r)
		case r.Verdict == transform.Unchanged && firstStage > 0:
			add(e.subject)
		case o.perMessage && e.scope == nil:
			continue // these use the source's own cache
		}
		for n := range r.Messages {
			add(r.Message(n, transform.Message{Subject: e.subject}).Subject)
		}
	}
	for i := range rw.outcomes { // only now, because building may overwrite the answer
		for _, next := range rw.outcomes[i].entries {
			eb.rebuild(next)
			e.size += next.size
		}
	}
	return rw
}

// draw returns the index of a random outcome.
func (rw *cachedRewrite) draw(random *randomness) int {
	if len(rw.outcomes) == 1 {
		return 0
	}
	n, i := random.below(transform.Whole), 0
	for rw.outcomes[i].upTo <= n {
		i++
	}
	return i
}

func (rw *cachedRewrite) flushCounts() {
	if rw == nil {
		return
	}
	for i := range rw.outcomes {
		for _, next := range rw.outcomes[i].entries {
			next.flushCounts()
		}
	}
}

// isMapping reports whether the answer of an account's mappings changes the subject.
func isMapping(answer *transform.Answer) bool {
	n := answer.Alternatives(0)
	return n > 1 || n == 1 && answer.Result(0, 0).Verdict != transform.Unchanged
}

// findMapping caches the result of the account's mappings for the entry's subject.
func (eb *entryBuilder) findMapping(e *matchEntry, a *Account) {
	e.mapping = nil
	rules := eb.batch.generation.rulesOf(a).mappings
	if rules == nil {
		return
	}
	if e.hasMark && evadesMapping(rules, e.subject) {
		e.mapping = droppingRewrite()
		return
	}
	answer := eb.callMappings(rules, a.name, e.subject)
	if !isMapping(answer) {
		return
	}
	if addsMark(e.subject, answer) {
		e.mapping = droppingRewrite()
		return
	}
	refusal := refusalOfMapping(eb.batch.pipeline, a.name, e.subject, answer)
	if refusal != nil {
		eb.refuseMapping(e, a, refusal)
		return
	}
	e.mapping = eb.newCachedRewrite(e, answer, 0)
	e.mapping.mappings, e.mapping.account = rules, a.name
	eb.logInvalidMapping(e, a)
}

// refusalOfMapping returns the stage that refuses a subject of which the mappings take some share past a mask, or nil.
func refusalOfMapping(p *pipeline.Pipeline, account string, name []byte, answer *transform.Answer) *pipeline.Stage {
	for i := range answer.Alternatives(0) {
		r := answer.Result(0, i)
		if r.Verdict != transform.Replaced {
			continue
		}
		refusal := p.RefusalOfMapping(account, name, r.Message(0, transform.Message{Subject: name}).Subject)
		if refusal != nil {
			return refusal
		}
	}
	return nil
}

// refuseMapping makes the entry refuse its messages, in place of mapping them.
func (eb *entryBuilder) refuseMapping(e *matchEntry, a *Account, refusal *pipeline.Stage) {
	if e.scope != nil { // no publish transform runs for an imported request, so its sender gets "no responders"
		e.mapping = droppingRewrite()
	} else {
		e.stage = refusal
		e.rewrite = eb.callStage(e, refusal)
		e.rewritten = nil
		e.transformsOriginal = false
	}
	wasLogged := a.loggedRefusedMapping.Swap(true)
	if !wasLogged {
		eb.from.dispatcher.config.Log.Warnf("A mapping in account %q would take %q past the transform %q; such "+
			"messages are refused until its subjects or its except have the new subject",
			a.name, e.subject, refusal.Name)
	}
}

// logInvalidMapping warns, once per account, that a mapping function left an empty token. Such a subject matches no
// subscription. Mappings cannot produce separators, which are refused when they are compiled.
func (eb *entryBuilder) logInvalidMapping(e *matchEntry, a *Account) {
	for i := range e.mapping.outcomes {
		for _, to := range e.mapping.outcomes[i].entries {
			if subject.HasEmptyToken(to.subject) && !a.loggedInvalidMapping.Swap(true) {
				eb.from.dispatcher.config.Log.Warnf(
					"A mapping in account %q turns %q into the invalid subject %q; such messages are dropped",
					a.name, e.subject, to.subject)
			}
		}
	}
}

// callMappings applies an account's mappings to a subject. The answer is valid until the next call.
func (eb *entryBuilder) callMappings(mappings transform.Transformer, account string, name []byte) *transform.Answer {
	if eb.query == nil {
		eb.query = new(transformCall)
	}
	q := eb.query
	q.batch.Hook, q.batch.Account = transform.OnPublish, account
	q.batch.Messages = append(q.batch.Messages[:0], transform.Message{Subject: name})
	q.answer.Reset()
	_ = mappings.Transform(eb.from.dispatcher.ctx, &q.batch, &q.answer) // mappings never fail
	return &q.answer
}

// applyMapping returns the entry for one message on the mapped subject of e.
func (mt *matcher) applyMapping(e *matchEntry) *matchEntry {
	i := e.mapping.draw(mt.random)
	switch o := &e.mapping.outcomes[i]; {
	case o.verdict == transform.Dropped:
		mt.output.endRun()
		return &droppedEntry
	case o.verdict == transform.Unchanged:
		return e
	case o.perMessage:
		return mt.remap(e, i)
	default:
		return mt.refreshed(o.entries[0])
	}
}

// remap is applyMapping for an outcome whose subject differs for each message.
func (mt *matcher) remap(e *matchEntry, outcome int) *matchEntry {
	answer := mt.builder.callMappings(e.mapping.mappings, e.mapping.account, e.subject)
	if answer.Alternatives(0) <= outcome {
		return e
	}
	name := answer.Result(0, outcome).Message(0, transform.Message{Subject: e.subject}).Subject
	if e.scope == nil {
		mt.remapped = append(mt.remapped[:0], name...)
		return mt.lookup(mt.remapped)
	}
	next := e.mapping.outcomes[outcome].entries[0]
	next.subject = append(next.subject[:0], name...)
	mt.builder.rebuild(next)
	return next
}

// findStage finds the first publish transform from firstStage on that applies to the entry's subject. A transform
// that depends only on the subject is called now, and skipped if it changes nothing.
func (eb *entryBuilder) findStage(e *matchEntry) {
	e.stage, e.rewrite, e.rewritten, e.transformsOriginal = nil, nil, nil, false
	e.randomRename = leafshare.RandomNone
	if !eb.batch.stagesActive() || !eb.from.isConnection() {
		return
	}
	stages := eb.batch.pipeline.For(transform.OnPublish, eb.from.account.name)
	e.transformsOriginal = eb.findOriginalStage(e, stages)
	if e.transformsOriginal {
		return
	}
	for i := e.firstStage; i < len(stages); i++ {
		stage := &stages[i]
		if !stage.Concerns(eb.from.account.name, eb.from.connType, e.subject) {
			continue
		}
		e.nextStage = i + 1
		if stage.Dependence != transform.OnMessage {
			e.rewrite = eb.callStage(e, stage)
			if e.rewrite == nil {
				continue
			}
			if o := e.rewrite.outcomes; len(o) == 1 && len(o[0].entries) == 1 && !o[0].perMessage && inlineRewrite {
				e.rewritten = o[0].entries[0]
			}
		}
		e.stage = stage
		e.randomRename = eb.randomSource(e)
		return
	}
}

// callStage returns the rewrite of a stage for the entry's subject, or nil if it changes nothing. A failure leaves the
// entry stale, so that the next message tries again.
func (eb *entryBuilder) callStage(e *matchEntry, stage *pipeline.Stage) *cachedRewrite {
	answer := eb.batch.callPublishStage(stage, e.subject)
	switch r := answer.Result(0, 0); {
	case r.Verdict == transform.Unanswered:
		e.policy = noPolicy
		failure := outcome{upTo: transform.Whole, verdict: r.Verdict, cause: pipeline.CauseOf(&r)}
		return &cachedRewrite{outcomes: []outcome{failure}}
	case r.Verdict == transform.Unchanged && r.Share == transform.Whole:
		return nil
	}
	return eb.newCachedRewrite(e, answer, e.nextStage)
}
