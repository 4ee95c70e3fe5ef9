package wasm

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/certnames"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto/frame"
)

// scriptAuthDriver makes authenticators of a script.
type scriptAuthDriver struct{ *authDriver }

// Open implements auth.Driver. It runs the script's top level, and every call starts from the result.
func (d scriptAuthDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (auth.Authenticator, error) {
	o, err := d.plugin.open(ctx, frame.Auth, settings, h)
	if err != nil {
		return nil, err
	}
	first, err := o.openScript(ctx)
	if err != nil {
		return nil, errors.Join(err, o.close())
	}
	defer first.close()
	o.snapshot = first.snapshot()
	instances := d.plugin.limits.instances
	return &scriptAuthenticator{opened: o, pool: o.newPool(instances), questions: questionSlots(instances)}, nil
}

// scriptAuthenticator is an authenticator whose guest is an interpreter. It resets an instance's memory after each
// call, so that no variable carries anything from one login to the next.
type scriptAuthenticator struct {
	auth.NoAccounts
	auth.NoTick
	*opened
	pool      *pool
	questions chan struct{} // see questionSlots
}

// Authenticate implements auth.Authenticator. An exception rejects the attempt, unless a host service has failed.
func (a *scriptAuthenticator) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	var r frame.Reply
	i, err := a.run(ctx, frame.Question{Call: frame.Authenticate, Attempt: forInterpreter(attempt)}, &r)
	if err != nil {
		return auth.Verdict{}, err
	}
	defer a.release(i)
	a.announce(i, attempt)
	if r.Failure == nil && hasUserPlaceholder(r.Verdict.Identity) {
		const detail = "script error: {{user()}} is not replaced in a script's subjects: use ctx.subjectToken"
		return auth.Verdict{Outcome: auth.Reject, Detail: detail}, nil
	}
	if r.Failure == nil {
		r.Verdict.Detail = a.hostState.redact(r.Verdict.Detail)
		return r.Verdict, nil
	}
	return a.verdictOnException(i, r.Failure)
}

// run makes one call. Unless it fails, the caller must release the instance.
func (a *scriptAuthenticator) run(ctx context.Context, q frame.Question, r *frame.Reply) (*instance, error) {
	i, err := a.pool.take(ctx)
	if err != nil {
		return nil, err
	}
	s := a.plugin.script
	q.Now = a.hostState.host.Now()
	i.linear.refused = false
	err = i.call(ctx, &q, r, a.plugin.limits.fuel)
	if err != nil {
		err = s.explainStop(i, err)
		a.pool.discard(i)
		a.plugin.failed(err)
		return nil, err
	}
	a.plugin.succeeded()
	return i, nil
}

// verdictOnException returns a rejection, or an error if a host service has failed.
func (a *scriptAuthenticator) verdictOnException(i *instance, thrown error) (auth.Verdict, error) {
	text, _ := a.plugin.script.Explain(thrown.Error())
	if i.serviceFailed {
		return auth.Verdict{}, errors.New(text)
	}
	return auth.Verdict{Outcome: auth.Reject, Detail: "script error: " + text}, nil
}

// hasUserPlaceholder reports whether a subject of id, which may be nil, has the placeholder of the other drivers. Taken
// literally, it would deny nothing, or be shared by all users.
func hasUserPlaceholder(id *auth.Identity) bool {
	if id == nil || id.Permissions == nil {
		return false
	}
	p := id.Permissions
	subjects := slices.Concat(p.Publish.Allow, p.Publish.Deny, p.Publish.Authorize,
		p.Subscribe.Allow, p.Subscribe.Deny, p.Subscribe.Authorize)
	return slices.ContainsFunc(subjects, func(subject string) bool { return strings.Contains(subject, "{{user()}}") })
}

// loginDetails are the members of a script's attempt that most logins lack.
type loginDetails struct {
	Recheck     bool             `json:"recheck"`
	Certificate *certnames.Names `json:"certificate,omitempty"`
}

// forInterpreter returns an attempt as the interpreter reads it. That cannot parse certificates and has no use for a
// nonce, so the field Nonce carries any loginDetails as JSON.
func forInterpreter(attempt *auth.Attempt) *auth.Attempt {
	details := loginDetails{Recheck: attempt.Recheck}
	if attempt.TLS != nil {
		details.Certificate = certnames.Of(attempt.TLS.PeerCertificates)
	}
	given := *attempt
	given.TLS = nil
	given.Nonce = nil
	if details != (loginDetails{}) {
		given.Nonce, _ = json.Marshal(details) // these types cannot fail
	}
	return &given
}

// announceDelay lets a login finish before its announcements take effect. Otherwise one that announces its own user
// would be repeated without end.
const announceDelay = 100 * time.Millisecond

// announce passes on what the script has announced during a call, unless that was a re-check, which it would repeat.
func (a *scriptAuthenticator) announce(i *instance, attempt *auth.Attempt) {
	changes := i.announced
	i.announced = nil
	if len(changes) == 0 || attempt.Recheck || attempt.Before != nil {
		return
	}
	h := a.hostState.host
	time.AfterFunc(announceDelay, func() {
		for _, change := range changes {
			err := h.Announce(change)
			if err != nil && !errors.Is(err, host.ErrClosed) {
				h.Log().Warn("ctx.announce has failed", "account", change.Account, "error", err)
			}
		}
	})
}

func (a *scriptAuthenticator) release(i *instance) {
	clean := a.snapshot.reset(i)
	if clean {
		a.pool.put(i)
	} else {
		a.pool.discard(i)
	}
}

// Close implements auth.Authenticator.
func (a *scriptAuthenticator) Close(context.Context) error { return a.close() }
