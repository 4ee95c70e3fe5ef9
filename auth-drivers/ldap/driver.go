package ldap

import (
	"context"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/go-ldap/ldap/v3"

	"github.com/trellismq/trellis/auth-drivers/internal/rules"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/tlsoption"
)

// The longest credentials, in bytes, that are sent to the directory.
const (
	maxLogin    = 256
	maxPassword = 1024
)

// Driver makes authenticators for the users of an LDAP directory.
type Driver struct{}

// Describe returns the driver's name, options and capabilities.
func (Driver) Describe() auth.Description {
	return auth.Description{
		Name:         "ldap",
		Summary:      "users and groups of an LDAP directory",
		Reads:        []auth.AttemptField{auth.ReadsUser, auth.ReadsPassword, auth.ReadsRemote},
		CacheKey:     []auth.AttemptField{auth.ReadsUser, auth.ReadsPassword, auth.ReadsRemote},
		Options:      table,
		Capabilities: auth.Reevaluates | auth.Rereads,
	}
}

// Open reads the CA file. It does not contact the directory.
func (Driver) Open(ctx context.Context, settings *option.Settings, h host.Host) (auth.Authenticator, error) {
	servers, err := serversOf(settings)
	if err != nil {
		return nil, err
	}
	config, err := tlsoption.Files{CA: tlsoption.CAFile.Get(settings)}.Open()
	if err != nil {
		return nil, outage.Mark(err) // a file may be being written, and a reload may go on
	}
	a := &authenticator{
		host: h,
		directory: &directory{
			servers: servers, tls: config, timeout: timeoutOption.Get(settings),
			slots:     make(chan struct{}, maxConnectionsOption.Get(settings)),
			preferred: preferredAmong(urlOption.Get(settings), auth.Notes(ctx)),
		},
		lookup: lookup{
			userDN: userDNOption.Get(settings), userSearch: userSearchOption.Get(settings),
			groupSearch: groupSearchOption.Get(settings),
			bindDN:      bindDNOption.Get(settings), bindPassword: bindPasswordOption.Get(settings),
			userAttribute: userAttributeOption.Get(settings), groupAttribute: groupAttributeOption.Get(settings),
		},
		rules:    rulesOption.Get(settings),
		lifetime: lifetimeOption.Get(settings),
	}
	a.lookup.attributes = append(a.rules.Names(), a.lookup.userAttribute, a.lookup.groupAttribute)
	a.lookup.ruleGroups = a.rules.Conditions()
	return a, nil
}

// authenticator is immutable once opened.
type authenticator struct {
	auth.NoAccounts
	auth.NoTick
	host      host.Host
	directory *directory
	lookup    lookup
	rules     rules.List[[]string]
	lifetime  time.Duration // of a client's connection; 0 for no limit
}

// Probe reports whether a directory answers.
func (a *authenticator) Probe(ctx context.Context, _ bool) error { return a.directory.probe(ctx) }

// Authenticate checks a user name and password against the directory.
func (a *authenticator) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	if !bindable(attempt.User, attempt.Password) {
		return auth.Verdict{Outcome: auth.NotMine}, nil
	}
	var user result
	err := a.directory.use(ctx, func(conn *ldap.Conn) (err error) {
		user, err = a.lookup.run(conn, attempt.User, attempt.Password)
		return err
	})
	switch {
	case err != nil:
		return auth.Verdict{}, err
	case user.entry == nil && user.outcome == auth.NotMine:
		a.host.Log().Debug("The directory does not accept the user", "user", attempt.User, "reason", user.detail)
		return auth.Verdict{Outcome: auth.NotMine}, nil
	case user.entry == nil:
		return auth.Verdict{Outcome: auth.Reject, Reason: auth.BadCredentials, Detail: user.detail}, nil
	}
	now, id := a.host.Now(), auth.Identity{User: user.name, Renamed: true, Key: user.entry.DN}
	if a.lifetime > 0 {
		id.Expires = now.Add(a.lifetime) // also for a re-check, which has verified the password again
	}
	return a.rules.Admit(attempt, now, rules.User[[]string]{
		Identity: id, Meets: user.memberOfAny, Values: user.entry.GetEqualFoldAttributeValues,
	}), nil
}

// bindable reports whether credentials may be sent to the directory. Many servers treat a bind with an empty password
// as a successful anonymous one, and some cut a password off at a NUL.
func bindable(login, password string) bool {
	return strings.TrimSpace(login) != "" && len(login) <= maxLogin && utf8.ValidString(login) &&
		!strings.ContainsFunc(login, unicode.IsControl) &&
		password != "" && len(password) <= maxPassword && !strings.Contains(password, "\x00")
}

// Close has nothing to release: a connection ends with its login.
func (a *authenticator) Close(context.Context) error { return nil }
