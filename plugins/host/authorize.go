package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/core/session/decision"
	"github.com/trellismq/trellis/core/session/lease"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/plugins/host/hostservice"
	"github.com/trellismq/trellis/sdk/auth"
)

// maxQuestions limits the concurrent questions to a link without max_calls.
const maxQuestions = 32

// errReloaded means that a reload has replaced the chain while a question waited for its turn.
var errReloaded = fmt.Errorf("the configuration has changed: %w", decision.ErrCancelled)

// questionLimiter is a compiled-in authorizer that answers only so many questions at once. Any more would wait inside
// it, in the order of arrival and at the expense of their timeout.
type questionLimiter interface{ QuestionLimit() int }

// answerReads is the keys on which the answer to a question rests. Its type tells it from those of a login.
type answerReads struct{ hostservice.Reads }

// authorizes reports whether the link decides subjects.
func (l *planned) authorizes() bool {
	d := &l.description
	return d.Capabilities&auth.Authorizes != 0 && (d.AuthorizesWith == "" || l.settings.Has(d.AuthorizesWith))
}

// authorizesIn reports whether the link decides the subjects of an account's users.
func (l *planned) authorizesIn(account string) bool { return l.authorizes() && l.scope.allows(account) }

// questionLimit returns the number of concurrent questions, which leaves half of max_calls to logins.
func (g *generation) questionLimit() int {
	limit := maxQuestions
	if g.maxCalls > 0 {
		limit = max(int(g.maxCalls/2), 1)
	}
	if driver, isLimited := g.authenticator.(questionLimiter); isLimited {
		return min(limit, driver.QuestionLimit())
	}
	return limit
}

// authorizers is the current chain in the role of decision.Chain.
type authorizers struct{ *Authentication }

var _ decision.Chain = authorizers{}

// Authorizers returns an opaque value that decides subjects. Internal use: only the server needs it.
func (a *Authentication) Authorizers() any { return authorizers{a} }

// Authorize asks the links that authorize in the user's account, in order, until one decides or fails.
func (a authorizers) Authorize(ctx context.Context, q decision.Question) (decision.Answer, error) {
	for {
		answer, err := a.askCurrentChain(ctx, q)
		if !errors.Is(err, errReloaded) {
			return answer, err
		}
	}
}

func (a authorizers) askCurrentChain(ctx context.Context, q decision.Question) (decision.Answer, error) {
	c := a.hold()
	if c == nil {
		return decision.Answer{}, ErrNotServing
	}
	defer c.release()
	reads, isRenewal := q.Lookups.(*answerReads)
	if !isRenewal {
		reads = new(answerReads)
	}
	ctx = hostservice.WithLogin(ctx, &reads.Reads)
	answer := decision.Answer{Lookups: reads, Detail: "no entry of auth has decided"}
	// A question may wait for as long as a crowd takes, and must not be answered by the rules of before a reload.
	isOutdated := func() bool { return q.Batch != nil && a.current.Load() != c }
	for _, g := range c.links {
		if !g.authorizesIn(q.Account) {
			continue
		}
		answer.Entries = append(answer.Entries, g.name)
		answer.MaxAnswers = max(answer.MaxAnswers, int(g.maxAnswers))
		if answer.By != "" {
			continue
		}
		switch verdict, err := g.authorize(ctx, q, isOutdated); {
		case isRenewal && endsIdentities(err):
			return decision.Answer{}, fmt.Errorf("authenticator %s: %v", g.name, err) // without the mark of an outage
		case err != nil:
			return decision.Answer{}, outage.Mark(fmt.Errorf("authenticator %s: %w", g.name, err))
		case verdict.Outcome != auth.NotMine:
			answer.Allowed = verdict.Outcome == auth.Accept
			answer.By = g.name
			answer.Detail = verdict.Detail
		}
	}
	return answer, nil
}

// authorize gets the driver's decision, as a verdict without an identity. A renewal may get lease.ErrQueued.
func (g *generation) authorize(ctx context.Context, q decision.Question, isOutdated func() bool) (auth.Verdict, error) {
	var res result
	backend := lease.Backend{
		Name: decision.Backend(g.name), Grace: g.grace, MaxCalls: int(g.maxCalls), Authorizes: true,
		IsSuspect: g.questions.IsSuspect(q),
	}
	err := lease.Call(ctx, backend, func() lease.Result {
		res = askWithCurrentKeys(ctx, func() result { return g.askInTurn(ctx, q, isOutdated) })
		if errors.Is(res.err, errReloaded) {
			return lease.Result{}
		}
		g.questionHealth.record(q.Request, g.withPluginState(res), g.environment.Now)
		g.probes.follow(res.err)
		isOutage := res.err != nil && !errors.Is(res.err, decision.ErrCancelled)
		return lease.Result{Err: res.err, Outage: isOutage, Accepted: res.verdict.Outcome == auth.Accept}
	})
	return res.verdict, cmp.Or(err, res.err)
}

// askInTurn is askOnce when the queue admits the question.
func (g *generation) askInTurn(ctx context.Context, q decision.Question, isOutdated func() bool) (res result) {
	err := g.questions.Do(ctx, q, func() error {
		if isOutdated() {
			return errReloaded
		}
		res = g.askOnce(ctx, q)
		g.stats.recordQuestion(res.err)
		return res.err
	})
	res.err = err
	return res
}

// askOnce calls the driver within the timeout.
func (g *generation) askOnce(ctx context.Context, q decision.Question) result {
	ctx, cancel := context.WithTimeout(ctx, min(q.Timeout, cmp.Or(g.timeout, q.Timeout)))
	defer cancel()
	ask := func(ctx context.Context) (auth.Verdict, error) {
		d, err := g.authorizer.Authorize(ctx, q.Request)
		if err == nil && d.Outcome > auth.Reject {
			err = outage.InvalidVerdict(fmt.Errorf("unknown outcome %d", d.Outcome))
		}
		return auth.Verdict{Outcome: d.Outcome, Detail: d.Detail}, err
	}
	res := g.start(func() result { return g.callTracked(ctx, ask) }, func(result) {}).wait(ctx)
	if outage.IsInvalidVerdict(res.err) { // as an outage, it would keep the rights that it was meant to take
		return result{verdict: auth.Verdict{Outcome: auth.Reject, Detail: res.err.Error()}}
	}
	return res
}

// openAuthorizer prepares an opened link for questions. If it fails, it closes the authenticator.
func (g *generation) openAuthorizer(ctx context.Context) error {
	authorizer, err := auth.AuthorizerOf(g.authenticator)
	if err != nil {
		return errors.Join(err, g.authenticator.Close(ctx))
	}
	g.authorizer = authorizer
	g.questions = decision.NewQueue(g.questionLimit())
	return nil
}
