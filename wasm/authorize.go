package wasm

import (
	"context"
	"encoding/json"
	"errors"

	authoutage "github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/proto/frame"
)

// questionSlots returns the semaphore that leaves half of an authenticator's instances to logins.
func questionSlots(instances int) chan struct{} { return make(chan struct{}, max(instances/2, 1)) }

// QuestionLimit returns the number of questions that run at once, so that the server queues the others.
func (a *authenticator) QuestionLimit() int { return cap(a.questions) }

// QuestionLimit is that of a script.
func (a *scriptAuthenticator) QuestionLimit() int { return cap(a.questions) }

// Authorize implements auth.Authorizer.
func (a *authenticator) Authorize(ctx context.Context, request *auth.Request) (decision auth.Decision, err error) {
	if err := wait.Take(ctx, a.questions); err != nil {
		return auth.Decision{}, err
	}
	defer func() { <-a.questions }()
	q := frame.Question{Call: frame.Authorize, Request: request}
	err = a.ask(ctx, q, func(r *frame.Reply) { decision = r.Decision })
	if errors.Is(err, ErrAnswer) {
		err = authoutage.InvalidVerdict(err)
	}
	return decision, err
}

// Authorize implements auth.Authorizer. An exception is a no, unless a host service has failed.
func (a *scriptAuthenticator) Authorize(ctx context.Context, request *auth.Request) (auth.Decision, error) {
	if err := wait.Take(ctx, a.questions); err != nil {
		return auth.Decision{}, err
	}
	defer func() { <-a.questions }()
	// The interpreter reads the whole request as JSON from one field.
	text, _ := json.Marshal(request) // these types cannot fail
	var r frame.Reply
	i, err := a.run(ctx, frame.Question{Call: frame.Authorize, Request: &auth.Request{Subject: string(text)}}, &r)
	if err != nil {
		return auth.Decision{}, err
	}
	defer a.release(i)
	if r.Failure != nil {
		verdict, err := a.verdictOnException(i, r.Failure)
		return auth.Decision{Outcome: verdict.Outcome, Detail: verdict.Detail}, err
	}
	r.Decision.Detail = a.hostState.redact(r.Decision.Detail)
	return r.Decision, nil
}
