package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/certs"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/core/session/decision"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/plugins/accounts"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/system"
	"github.com/trellismq/trellis/sdk/auth"
)

// loginTracer tries logins for `trellis auth test`.
type loginTracer struct {
	options  *config.Options
	chain    *host.Authentication
	accounts *account.Set
	keeper   *accounts.Keeper
	broker   *broker.Broker
	// certificates is nil without a running server.
	certificates *certs.Keeper
}

// loginEndpoint tries a login on the running server.
func (n *Node) loginEndpoint() system.Endpoint {
	return system.About(observe.TryLogin.Serve(func(login observe.Login) (observe.LoginTrace, error) {
		if !n.serving.Load() {
			return observe.LoginTrace{}, ErrNotStarted
		}
		t := loginTracer{n.Options(), n.auth, n.accounts, n.jwtAccounts, n.broker, n.certificates}
		return *t.trace(n.ctx, login), nil
	}))
}

// TraceLogin opens the authenticators of a configuration without a server, and tries a login.
func (ms Modules) TraceLogin(
	ctx context.Context, o *config.Options, registry *host.Registry, log host.Logger, login observe.Login,
) (_ *observe.LoginTrace, err error) {
	if err := ms.validate(o, nil); err != nil {
		return nil, err
	}
	if configured.OperatorMode(o) {
		return nil, errors.New("in operator mode, only a running server with an admin_socket can try a login")
	}
	t := loginTracer{options: o, accounts: account.NewSet()}
	definitions, err := accountDefinitions(o)
	if err != nil {
		return nil, err
	}
	change, err := t.accounts.Prepare(definitions)
	if err != nil {
		return nil, err
	}
	change.Commit()
	options := configuredBrokerOptions(o)
	t.broker, err = broker.New(broker.Options{
		DontListen: true, Accounts: t.accounts, AuthTimeout: options.AuthTimeout,
		NoAuthUser: options.NoAuthUser, NoAuthIsNKey: options.NoAuthIsNKey,
	})
	if err != nil {
		return nil, err
	}
	defer t.broker.Shutdown()
	t.chain = host.NewAuthentication(host.NewPlugins(registry, log, CacheDir()), host.Environment{
		Log: log, Broker: func() *broker.Broker { return t.broker }, Server: serverDescription(o),
	})
	defer func() { err = errors.Join(err, t.chain.Close(ctx)) }()
	if err := wiring.ApplyInitial(ctx, t.chain, o); err != nil {
		return nil, fmt.Errorf("cannot open the authenticators: %w", err)
	}
	t.keeper = accounts.NewKeeper(t.chain, t.accounts, log)
	defer t.keeper.Close()
	t.keeper.SetTemplates(accountTemplates(o))
	return t.trace(ctx, login), nil
}

// trace takes the steps of a login on the client port, up to the binding to an account.
func (t loginTracer) trace(ctx context.Context, login observe.Login) *observe.LoginTrace {
	trace := &observe.LoginTrace{
		Digest: t.options.Digest, TriesKeys: true, TriesOperations: true, Warning: t.tlsWarning(login),
	}
	state, err := t.tlsState(login.Certificates)
	if err != nil {
		trace.Refusal = "the TLS handshake would fail: " + err.Error()
		return trace
	}
	attempt := &auth.Attempt{
		Type: auth.Standard, Remote: netip.AddrPortFrom(login.Address, 0), Name: login.Client,
		User: login.User, Password: login.Password, Token: login.Token,
		NKey: login.NKey, JWT: login.JWT, TLS: state,
	}
	if login.ClientID != "" {
		attempt.Type = auth.MQTT
		attempt.Name = login.ClientID
		attempt.Token = cmp.Or(login.Token, login.Password)
	}
	if t.chain.NeedsNonce() {
		attempt.Nonce = login.Nonce
		attempt.Signature = login.Signature
	}
	rules := t.broker.Sessions().Settings().Login(nil)
	rules.ApplyDefaultUser(attempt)
	limited, cancel := context.WithTimeout(ctx, rules.Timeout)
	defer cancel()
	entries, verdict, err := t.chain.Trace(limited, attempt)
	if err == nil && verdict.Outcome == auth.Accept {
		err = t.keeper.Admit(limited, verdict.Identity.Account)
	}
	trace.Entries = entries
	trace.Outage = outage.Is(err)
	switch {
	case err != nil:
		trace.Refusal = err.Error()
	case verdict.Outcome != auth.Accept:
		trace.Refusal = cmp.Or(verdict.Detail, verdict.Reason.String())
	default:
		trace.Rights, trace.Refusal = t.rights(attempt, verdict.Identity)
	}
	if trace.Rights == nil {
		return trace
	}
	permissions, _ := account.Compile(&trace.Rights.Permissions) // the admission has compiled them too
	for _, operation := range t.mapped(trace.Rights.Account, login.Operations) {
		request := session.NewRequest(attempt, verdict.Identity, decision.Key(operation))
		d := observe.Decision{Operation: operation}
		switch session.ListedState(permissions, decision.Key(operation)) {
		case decision.Allowed:
			d.Allowed = true
			d.Answer = "allowed by the user's permissions"
		case decision.Denied:
			d.Answer = "denied by the user's permissions"
		default:
			d.Allowed, d.Answer = t.authorize(ctx, decision.Question{Request: request, Timeout: rules.Timeout})
		}
		trace.Decisions = append(trace.Decisions, d)
	}
	return trace
}

// mapped replaces each publish by those that the account's mappings can make of it, since permissions apply to these.
func (t loginTracer) mapped(accountName string, operations []observe.Operation) (all []observe.Operation) {
	in, found := t.accounts.Lookup(accountName)
	if !found {
		return operations
	}
	for _, o := range operations {
		choices := in.Mappings().Find([]byte(o.Subject))
		if o.Action != auth.Publish || choices == nil {
			all = append(all, o)
			continue
		}
		for _, choice := range choices {
			destination := o
			if choice.Transform != nil {
				destination.Subject = string(choice.Transform.Append(nil, []byte(o.Subject)))
			}
			if !choice.Lost || len(choices) == 1 {
				all = append(all, destination)
			}
		}
	}
	return all
}

// authorize asks the chain, and describes its answer.
func (t loginTracer) authorize(ctx context.Context, q decision.Question) (allowed bool, description string) {
	switch answer, err := t.chain.Authorizers().(decision.Chain).Authorize(ctx, q); {
	case err != nil:
		return false, "unavailable: " + err.Error()
	case answer.Allowed:
		return true, "allowed by the entry " + answer.By
	case answer.By == "":
		return false, "denied: " + answer.Detail
	case answer.Detail == "":
		return false, "denied by the entry " + answer.By
	default:
		return false, "denied by the entry " + answer.By + ": " + answer.Detail
	}
}

func (t loginTracer) rights(attempt *auth.Attempt, id *auth.Identity) (_ *observe.Rights, refusal string) {
	name := cmp.Or(id.Account, account.Default)
	in, found := t.accounts.Lookup(name)
	if !found {
		return nil, fmt.Sprintf("the account %q does not exist", name)
	}
	permissions, err := t.broker.Sessions().TryAdmission(attempt, id, in)
	if err != nil {
		return nil, err.Error()
	}
	permissions = cmp.Or(permissions, new(auth.Permissions))
	return &observe.Rights{User: id.User, Account: name, Permissions: *permissions, Expires: id.Expires}, ""
}
