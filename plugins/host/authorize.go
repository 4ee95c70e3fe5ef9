package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/internal/core/decision"
	"github.com/trellismq/trellis/internal/core/lease"
	"github.com/trellismq/trellis/internal/plugin/hostservice"
	"github.com/trellismq/trellis/sdk/auth"
)

const (
	// maxQuestions limits the concurrent questions to a link without max_calls.
	maxQuestions = 32
	// maxQuestionQueueing is how long a question waits for its turn before that counts as an outage.
	maxQuestionQueueing = 10 * time.Second
)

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
func (l *planned) questionLimit() int64 {
	if l.maxCalls == 0 {
		return maxQuestions
	}
	return max(l.maxCalls/2, 1)
}

// authorizers is the current chain in the role of decision.Chain.
type authorizers struct{ *Authentication }

var _ decision.Chain = authorizers{}

// Authorizers returns an opaque value that decides subjects. Internal use: only the server needs it.
func (a *Authentication) Authorizers() any { return authorizers{a} }

// Authorize asks the links that authorize in the user's account, in order, until one decides or fails.
func (a authorizers) Authorize(ctx context.Context, q decision.Question) (decision.Answer, error) {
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
	for _, g := range c.links {
		if !g.authorizesIn(q.Account) {
			continue
		}
		answer.Entries = append(answer.Entries, g.name)
		if answer.By != "" {
			continue
		}
		switch verdict, err := g.authorize(ctx, q); {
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
func (g *generation) authorize(ctx context.Context, q decision.Question) (auth.Verdict, error) {
	var res result
	backend := lease.Backend{
		Name: decision.Backend(g.name), Grace: g.grace, MaxCalls: int(g.maxCalls), Authorizes: true,
	}
	err := lease.Call(ctx, backend, func() lease.Result {
		res = g.askOnce(ctx, q)
		if outage.IsInvalidVerdict(res.err) { // as an outage, it would keep the rights that it was meant to take
			res = result{verdict: auth.Verdict{Outcome: auth.Reject, Detail: res.err.Error()}}
		}
		g.questionHealth.record(q.Request, &res, g.environment.Now)
		return lease.Result{Err: res.err, Outage: res.err != nil, Accepted: res.verdict.Outcome == auth.Accept}
	})
	return res.verdict, cmp.Or(err, res.err)
}

// askOnce waits for the question's turn, and then calls the driver within the timeout.
func (g *generation) askOnce(ctx context.Context, q decision.Question) result {
	queueing, cancelQueueing := context.WithTimeoutCause(ctx, maxQuestionQueueing, wait.ErrQueueTimeout)
	defer cancelQueueing()
	if err := wait.Take(queueing, g.questionSlots); err != nil {
		return result{err: context.Cause(queueing)}
	}
	defer func() { <-g.questionSlots }()
	ctx, cancel := context.WithTimeout(ctx, min(q.Timeout, cmp.Or(g.timeout, q.Timeout)))
	defer cancel()
	ask := func(ctx context.Context) (auth.Verdict, error) {
		d, err := g.authorizer.Authorize(ctx, q.Request)
		if err == nil && d.Outcome > auth.Reject {
			err = outage.InvalidVerdict(fmt.Errorf("unknown outcome %d", d.Outcome))
		}
		return auth.Verdict{Outcome: d.Outcome, Detail: d.Detail}, err
	}
	return g.start(func() result { return g.callTracked(ctx, ask) }, func(result) {}).wait(ctx)
}

// openAuthorizer prepares an opened link for questions. If it fails, it closes the authenticator.
func (g *generation) openAuthorizer(ctx context.Context) error {
	authorizer, err := auth.AuthorizerOf(g.authenticator)
	if err != nil {
		return errors.Join(err, g.authenticator.Close(ctx))
	}
	g.authorizer = authorizer
	g.questionSlots = make(chan struct{}, g.questionLimit())
	return nil
}
