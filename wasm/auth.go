package wasm

import (
	"bytes"
	"context"
	"errors"

	authoutage "github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto/frame"
)

// authDriver makes authenticators of a guest.
type authDriver struct{ plugin *plugin }

// Describe implements auth.Driver.
func (d *authDriver) Describe() auth.Description { return *d.plugin.manifest.Auth }

// Open implements auth.Driver.
func (d *authDriver) Open(ctx context.Context, settings *option.Settings, h host.Host) (auth.Authenticator, error) {
	o, err := d.plugin.open(ctx, frame.Auth, settings, h)
	if err != nil {
		return nil, err
	}
	instances := d.plugin.limits.instances
	if says := d.Describe(); says.Capabilities&auth.KeepsDocuments != 0 || says.Tick != 0 {
		instances = 1 // instances would not see each other's documents or ticks
	}
	a := &authenticator{o, o.newPool(instances), questionSlots(instances)}
	i, err := a.pool.take(ctx) // validates the settings
	if err != nil {
		return nil, errors.Join(err, o.close())
	}
	a.pool.put(i)
	return a, nil
}

// authenticator is a guest that authenticates. Any failure of the guest is an error, which rejects the login.
type authenticator struct {
	*opened
	pool      *pool
	questions chan struct{} // see questionSlots
}

var _ auth.Authenticator = (*authenticator)(nil)

// ask calls an instance. use receives the reply, whose byte slices are valid only during that call.
func (a *authenticator) ask(ctx context.Context, q frame.Question, use func(*frame.Reply)) error {
	i, err := a.pool.take(ctx)
	if err != nil {
		return err
	}
	i.question, i.reply = q, frame.Reply{}
	i.question.Now = a.hostState.host.Now()
	if err := i.call(ctx, &i.question, &i.reply, a.plugin.limits.fuel); err != nil {
		a.pool.discard(i)
		a.plugin.failed(err)
		return err
	}
	a.plugin.succeeded()
	use(&i.reply)
	failure := i.reply.Failure
	i.question, i.reply = frame.Question{}, frame.Reply{} // secrets are not kept
	a.pool.put(i)
	return failure
}

// Authenticate implements auth.Authenticator.
func (a *authenticator) Authenticate(ctx context.Context, attempt *auth.Attempt) (verdict auth.Verdict, err error) {
	err = a.ask(ctx, frame.Question{Call: frame.Authenticate, Attempt: attempt},
		func(r *frame.Reply) { verdict = r.Verdict })
	if errors.Is(err, ErrAnswer) {
		err = authoutage.InvalidVerdict(err)
	}
	return verdict, err
}

// Resolve implements auth.Accounts.
func (a *authenticator) Resolve(ctx context.Context, name string) (account *auth.Account, err error) {
	err = a.ask(ctx, frame.Question{Call: frame.Resolve, Account: name}, func(r *frame.Reply) { account = r.Account })
	if err == nil && account == nil {
		err = auth.ErrUnknownAccount
	}
	return account, err
}

// Document implements auth.Accounts.
func (a *authenticator) Document(ctx context.Context, name string) (document []byte, err error) {
	err = a.ask(ctx, frame.Question{Call: frame.Document, Account: name},
		func(r *frame.Reply) { document = bytes.Clone(r.Document) })
	return document, err
}

// Save implements auth.Accounts.
func (a *authenticator) Save(
	ctx context.Context, name string, document []byte, by auth.Origin,
) (saved auth.Saved, err error) {
	q := frame.Question{Call: frame.Save, Account: name, Document: document, Origin: by}
	err = a.ask(ctx, q, func(r *frame.Reply) { saved = r.Saved })
	return saved, err
}

// List implements auth.Accounts.
func (a *authenticator) List(ctx context.Context) (kept []auth.Kept, err error) {
	err = a.ask(ctx, frame.Question{Call: frame.List}, func(r *frame.Reply) { kept = r.Kept })
	return kept, err
}

// Delete implements auth.Accounts.
func (a *authenticator) Delete(ctx context.Context, request []byte) (deleted auth.Deleted, err error) {
	err = a.ask(ctx, frame.Question{Call: frame.Delete, Document: request},
		func(r *frame.Reply) { deleted = r.Deleted })
	return deleted, err
}

// Tick implements auth.Ticker.
func (a *authenticator) Tick(ctx context.Context) error {
	return a.ask(ctx, frame.Question{Call: frame.Tick}, func(*frame.Reply) {})
}

// Close implements auth.Authenticator.
func (a *authenticator) Close(context.Context) error { return a.close() }
