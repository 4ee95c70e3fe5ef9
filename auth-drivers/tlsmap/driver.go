package tlsmap

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/auth-drivers/internal/roster"
	"github.com/trellismq/trellis/internal/base/certnames"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Driver makes authenticators for users with certificates.
type Driver struct{}

// Describe returns the driver's name, options and capabilities.
func (Driver) Describe() auth.Description {
	return auth.Description{
		Name:         "tlsmap",
		Summary:      "users selected by their TLS client certificate",
		Reads:        []auth.AttemptField{auth.ReadsTLS, auth.ReadsUser, auth.ReadsPassword, auth.ReadsRemote},
		Options:      table,
		Capabilities: auth.Reevaluates,
	}
}

// Open indexes the configured users.
func (Driver) Open(_ context.Context, settings *option.Settings, h host.Host) (auth.Authenticator, error) {
	users := certnames.NewIndex(roster.Read(settings), func(u *roster.User) string { return u.Name })
	return &authenticator{host: h, users: users}, nil
}

// authenticator is immutable once opened.
type authenticator struct {
	auth.NoAccounts
	auth.NoTick
	host  host.Host
	users *certnames.Index[*roster.User]
}

// Authenticate decides attempts on listeners that map certificates to users. A user who has a password must send it
// too.
func (a *authenticator) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	if attempt.TLS == nil || !attempt.TLS.MapUser {
		return auth.Verdict{Outcome: auth.NotMine}, nil
	}
	if len(attempt.TLS.PeerCertificates) == 0 {
		return refused("no client certificate"), nil
	}
	if attempt.User != "" && !attempt.Default {
		a.host.Log().Warn("user is taken from the certificate, the user in CONNECT is ignored", "user", attempt.User)
	}
	cert := attempt.TLS.PeerCertificates[0]
	users := a.users.Find(cert, func(u *roster.User) bool { return u.Terms.Restrictions.AllowsType(attempt.Type) })
	if len(users) == 0 {
		return auth.Verdict{
			Outcome: auth.Reject, Reason: auth.UnknownCredentials,
			Detail: fmt.Sprintf("no user for the client certificate; tried the names %q", certnames.Tried(cert)),
		}, nil
	}
	user := users[0]
	matches, err := user.Password.Authenticates(ctx, a.host, attempt, attempt.Password)
	if err != nil {
		return auth.Verdict{}, err
	}
	return user.Admit(attempt, a.host.Now(), matches), nil
}

func refused(why string) auth.Verdict {
	return auth.Verdict{Outcome: auth.Reject, Reason: auth.BadCredentials, Detail: why}
}

// Close has nothing to release.
func (a *authenticator) Close(context.Context) error { return nil }
