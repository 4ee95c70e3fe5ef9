package host

import (
	"cmp"
	"context"
	"fmt"

	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/sdk/auth"
)

// Trace is [Authentication.Authenticate], and also returns what each link has answered.
func (a *Authentication) Trace(ctx context.Context, attempt *auth.Attempt) ([]observe.LoginEntry, auth.Verdict, error) {
	c := a.hold()
	if c == nil {
		return nil, auth.Verdict{Outcome: auth.Reject}, ErrNotServing
	}
	defer c.release()
	entries := make([]observe.LoginEntry, len(c.links))
	for at, g := range c.links {
		entries[at] = observe.LoginEntry{Name: g.name, Outcome: "not asked", Detail: "the chain has ended before"}
		if !g.users.has(attempt.User) {
			entries[at].Detail = "its option users does not match"
		}
	}
	verdict, err := c.ask(ctx, attempt, func(at int, answer result) {
		entries[at].Outcome, entries[at].Detail = answer.describe()
	})
	return entries, verdict, err
}

func (r result) describe() (outcome, detail string) {
	switch v := r.verdict; {
	case r.err != nil:
		return "error", r.err.Error()
	case v.Outcome == auth.Accept:
		detail = fmt.Sprintf("%q in account %s", v.Identity.User, accountOrDefault(v.Identity.Account))
	case v.Outcome == auth.Reject:
		detail = cmp.Or(v.Detail, v.Reason.String())
	}
	return r.verdict.Outcome.String(), detail
}
