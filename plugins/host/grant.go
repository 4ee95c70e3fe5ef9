package host

import (
	"context"

	"github.com/trellismq/trellis/core/config"
	sdk "github.com/trellismq/trellis/sdk/host"
)

// grant is what a driver may do in the name of the server. The zero grant is nothing.
type grant struct {
	// subject on which it may make requests; empty: it may neither ask nor sign.
	subject string
	// account in which it may; empty means all.
	account string
}

// CalloutSubject is where a service is asked about connections.
const CalloutSubject = "$SYS.REQ.USER.AUTH"

func (g grant) allows(r *sdk.Request) bool {
	return g.subject != "" && g.subject == r.Subject && (g.account == "" || g.account == bound(r.Account))
}

// spokesman returns an error when the driver may not speak in the server's name.
func (s *seat) spokesman() error {
	switch {
	case s.closed.Load():
		return sdk.ErrClosed
	case s.grant.subject == "":
		return sdk.ErrNotGranted
	}
	return nil
}

// Server says which server it is.
func (s *seat) Server() (sdk.Server, error) {
	if err := s.spokesman(); err != nil {
		return sdk.Server{}, err
	}
	b := s.environment.Broker()
	server := s.environment.Server
	server.ID = b.ID()
	server.Name = b.Name()
	server.XKey = b.XKey()
	return server, nil
}

// Ask publishes a request where the grant allows it.
func (s *seat) Ask(ctx context.Context, r sdk.Request) ([]byte, error) {
	if err := s.spokesman(); err != nil {
		return nil, err
	}
	if !s.grant.allows(&r) {
		return nil, sdk.ErrNotGranted
	}
	return s.environment.courier.ask(ctx, &r)
}

// Sign signs with the server's key.
func (s *seat) Sign(data []byte) ([]byte, error) {
	if err := s.spokesman(); err != nil {
		return nil, err
	}
	return s.environment.Broker().Sign(data)
}

// Seal encrypts with the server's curve key.
func (s *seat) Seal(data []byte, recipient string) ([]byte, error) {
	if err := s.spokesman(); err != nil {
		return nil, err
	}
	return s.environment.Broker().Seal(data, recipient)
}

// Unseal decrypts with the server's curve key.
func (s *seat) Unseal(data []byte, sender string) ([]byte, error) {
	if err := s.spokesman(); err != nil {
		return nil, err
	}
	return s.environment.Broker().Unseal(data, sender)
}

// callout returns the settings of the driver that asks a service about connections,
// and what it is granted; nil when no service is configured.
func callout(o *config.Options) *need {
	if o.Authorization == nil || o.Authorization.Callout == nil {
		return nil
	}
	c := o.Authorization.Callout
	t := tree{o.Authorization.Written.PosOf("auth_callout")}
	accounts := []string{config.DefaultAccount, systemAccount(o)}
	for _, a := range o.Accounts {
		accounts = append(accounts, a.Name)
	}
	return &need{
		driver: calloutDriver, what: "auth callout connections", pos: t.pos,
		settings: t.block(
			t.field("issuer", t.text(c.Issuer)), t.field("account", t.text(c.Account)), t.field("xkey", t.text(c.XKey)),
			t.field("auth_users", texts(t, c.AuthUsers, asText)), t.field("allowed_accounts", texts(t, c.AllowedAccounts, asText)),
			t.field("accounts", texts(t, accounts, asText)),
		),
		grant: grant{subject: CalloutSubject, account: bound(c.Account)},
	}
}
