package session

import (
	"cmp"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
)

// Login overrides the server's login settings for the connections of one listener. Nil overrides nothing.
type Login struct {
	// NoAuthUser, if not empty, replaces Settings.NoAuthUser.
	NoAuthUser   string
	NoAuthIsNKey bool
	// Timeout, if not zero, replaces Settings.AuthTimeout.
	Timeout time.Duration
	// Authenticate, if not nil, replaces the server's authenticator and its NoAuthUser. It may block.
	Authenticate func(*auth.Attempt) auth.Verdict
}

// ApplyDefaultUser presents NoAuthUser for an attempt without credentials.
func (l *Login) ApplyDefaultUser(a *auth.Attempt) {
	if l != nil && l.NoAuthUser != "" && a.User == "" && a.Password == "" && a.Token == "" && a.NKey == "" {
		if a.Default = true; l.NoAuthIsNKey {
			a.NKey = l.NoAuthUser
		} else {
			a.User = l.NoAuthUser
		}
	}
}

// EffectiveLogin returns the server's login settings with the overrides of the connection's listener.
func (c *Conn) EffectiveLogin() Login { return c.manager.Settings().Login(c.login.override) }

// Login returns the login settings of a listener with some overrides, which may be nil.
func (s *Settings) Login(override *Login) Login {
	var l Login
	if override != nil {
		l = *override
	}
	l.Timeout = cmp.Or(l.Timeout, s.AuthTimeout)
	if l.NoAuthUser == "" && l.Authenticate == nil {
		l.NoAuthUser, l.NoAuthIsNKey = s.NoAuthUser, s.NoAuthIsNKey
	}
	return l
}

// AuthRequired reports whether the server or the connection's listener requires credentials.
func (c *Conn) AuthRequired() bool {
	return c.login.override != nil && c.login.override.Authenticate != nil || c.manager.AuthRequired()
}
