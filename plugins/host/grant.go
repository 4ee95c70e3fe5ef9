package host

import (
	"context"

	"github.com/trellismq/trellis/core/config"
	sdk "github.com/trellismq/trellis/sdk/host"
)

// grant is what a driver may do on behalf of the server. The zero grant allows nothing.
type grant struct {
	// subject is the subject on which the driver may make requests. If it is empty, the driver may neither make
	// requests nor sign.
	subject string
	// account is the account in which the driver may make requests. Empty means all accounts.
	account string
}

// CalloutSubject is the subject of auth callout requests.
const CalloutSubject = "$SYS.REQ.USER.AUTH"

func (g grant) allows(r *sdk.Request) bool {
	return g.subject != "" && g.subject == r.Subject && (g.account == "" || g.account == accountOrDefault(r.Account))
}

// checkGrant returns an error if the driver may not act on behalf of the server.
func (h *driverHost) checkGrant() error {
	switch {
	case h.closed.Load():
		return sdk.ErrClosed
	case h.grant.subject == "":
		return sdk.ErrNotGranted
	}
	return nil
}

// Server returns the server's identity.
func (h *driverHost) Server() (sdk.Server, error) {
	if err := h.checkGrant(); err != nil {
		return sdk.Server{}, err
	}
	b := h.environment.Broker()
	server := h.environment.Server
	server.ID = b.ID()
	server.Name = b.Name()
	server.XKey = b.XKey()
	return server, nil
}

// Ask publishes a request, if the grant allows it, and returns the reply.
func (h *driverHost) Ask(ctx context.Context, r sdk.Request) ([]byte, error) {
	if h.services != nil && !h.grant.allows(&r) {
		return h.services.Ask(ctx, r)
	}
	if err := h.checkGrant(); err != nil {
		return nil, err
	}
	if !h.grant.allows(&r) {
		return nil, sdk.ErrNotGranted
	}
	if err := h.environment.Load(ctx, accountOrDefault(r.Account)); err != nil {
		return nil, err
	}
	return h.environment.requester.Request(ctx, &r)
}

// Sign signs with the server's key.
func (h *driverHost) Sign(data []byte) ([]byte, error) {
	if err := h.checkGrant(); err != nil {
		return nil, err
	}
	return h.environment.Broker().Sign(data)
}

// Seal encrypts with the server's curve key.
func (h *driverHost) Seal(data []byte, recipient string) ([]byte, error) {
	if err := h.checkGrant(); err != nil {
		return nil, err
	}
	return h.environment.Broker().Seal(data, recipient)
}

// Unseal decrypts with the server's curve key.
func (h *driverHost) Unseal(data []byte, sender string) ([]byte, error) {
	if err := h.checkGrant(); err != nil {
		return nil, err
	}
	return h.environment.Broker().Unseal(data, sender)
}

// calloutRequirement returns the settings and the grant of the auth callout driver, or nil if auth callout is not
// configured.
func calloutRequirement(o *config.Options) *requirement {
	if o.Authorization == nil || o.Authorization.Callout == nil {
		return nil
	}
	c := o.Authorization.Callout
	t := settingsBuilder{o.Authorization.Written.PosOf("auth_callout")}
	accounts := []string{config.DefaultAccount, systemAccount(o)}
	for _, a := range o.Accounts {
		if a.Template == "" {
			accounts = append(accounts, a.Name)
		}
	}
	settings := t.block(
		t.field("issuer", t.text(c.Issuer)), t.field("account", t.text(c.Account)),
		t.field("xkey", t.text(c.XKey)),
		t.field("auth_users", texts(t, c.AuthUsers, asText)),
		t.field("allowed_accounts", texts(t, c.AllowedAccounts, asText)),
		t.field("accounts", texts(t, accounts, asText)),
	)
	settings.Fields = append(settings.Fields, t.algorithms(o)...)
	if len(o.Auth) > 0 && len(o.AccountTemplates) > 0 { // only an entry of auth has a scope that checks the patterns
		settings.Fields = append(settings.Fields, t.field("account_patterns", texts(t, o.AccountPatterns(), asText)))
	}
	return &requirement{
		driver: calloutDriver, what: "auth callout connections", pos: t.pos, settings: settings,
		grant: grant{subject: CalloutSubject, account: accountOrDefault(c.Account)},
	}
}
