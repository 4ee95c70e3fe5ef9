package streaming

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/auth"
)

// streamingUser is who the streaming server is on this server, as far as the configuration tells it.
type streamingUser struct {
	account string
	// named is set if the streaming block has a user or a token. Otherwise no permissions apply.
	named       bool
	permissions *auth.Permissions // nil for the account's default
}

// configuredStreamingUser returns nil if only a login can tell the user. A password must be right if there is one: the
// author of the configuration may also name one of its users without it.
func configuredStreamingUser(o *config.Options) (*streamingUser, error) {
	c := o.Streaming
	switch {
	case c.NATSURL != "" || c.Credentials != "" || c.NKeySeedFile != "",
		configured.OperatorMode(o) && c.Account == "":
		return nil, nil
	case c.User == "" && c.Token == "":
		home, _ := findUser(o, o.System.NoAuthUser)
		return &streamingUser{account: cmp.Or(c.Account, home)}, nil
	}
	home, u := findUser(o, c.User)
	single := cmp.Or(o.Authorization, new(config.Authorization))
	user := &streamingUser{account: cmp.Or(c.Account, home), named: true, permissions: new(auth.Permissions)}
	var wanted, given string
	switch {
	case u != nil:
		user.permissions = u.Permissions
		wanted, given = u.Password, c.Password
	case c.User != "" && c.User == single.User:
		wanted, given = single.Password, c.Password
	case c.Token != "" && single.Token != "":
		wanted, given = single.Token, c.Token
	default:
		return nil, nil
	}
	// The flags -pass and -auth give both sides the same text, which may be a hash.
	if given != "" && given != wanted && !configured.PasswordMatches(wanted, given) {
		return nil, errors.New("streaming: Authorization Violation: its password or token is wrong")
	}
	if u != nil && u.Permissions == nil && user.account != home {
		user.permissions = defaultPermissions(o, home)
	}
	return user, nil
}

// findUser returns a configured user and its account, or nil and the default account.
func findUser(o *config.Options, name string) (string, *config.User) {
	for home, u := range o.AccountUsers() {
		if name != "" && u.Key() == name {
			return home, u
		}
	}
	return config.DefaultAccount, nil
}

func defaultPermissions(o *config.Options, accountName string) *auth.Permissions {
	if a := o.Account(accountName); a != nil {
		return a.DefaultPermissions
	}
	return o.DefaultPermissions()
}

// applyUser installs the user's permissions. The accounts must be those of the same configuration.
func (s *service) applyUser(name string, u *streamingUser) {
	a, found := s.Accounts().Lookup(u.account)
	if !u.named || !found {
		return
	}
	rules := a.Permits(u.permissions)
	if resolved, err := rules.ResolveTopics(name, ""); err == nil { // unresolved placeholders permit nothing
		rules = resolved
	}
	permissions, _ := account.Compile(rules) // the configuration has checked them
	s.user.SetPermissions(name, permissions, s.Clock)
}

func userRemovedError(old *config.Options) error {
	return fmt.Errorf("config reload not supported for removing %q, the user of NATS Streaming", old.Streaming.User)
}

// prepareUser follows the permissions of the streaming user through a reload.
func (s *service) prepareUser(_ context.Context, old, next *config.Options) (config.Change, error) {
	if was, _ := configuredStreamingUser(old); was == nil { // its connections are checked again like any client's
		return module.OnCommit(func() {}), nil
	}
	user, err := configuredStreamingUser(next)
	if err != nil {
		return nil, err
	}
	if user == nil {
		return nil, userRemovedError(old)
	}
	user.account = s.account // a running server does not move
	return module.OnCommit(func() { s.applyUser(next.Streaming.User, user) }), nil
}
