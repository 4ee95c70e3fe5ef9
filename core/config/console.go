package config

import (
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

// Console holds the login settings of the web console.
type Console struct {
	Login bool
	// AllowPlainHTTP accepts logins without TLS from other machines.
	AllowPlainHTTP bool
	// AllowWithoutClientCert accepts logins although the client port requires a certificate.
	AllowWithoutClientCert bool
	// A session ends SessionLifetime after its login, or IdleTimeout after its last request.
	SessionLifetime, IdleTimeout time.Duration
	MaxSessions                  int64
}

var consoleSchema = option.NewSchema([]option.Binding[*Console]{
	option.Into(option.Switch("login").
		Doc("Let users log in to the console with their NATS credentials."),
		func(c *Console) *bool { return &c.Login }),
	option.Into(option.Switch("allow_plain_http").
		Doc("Accept logins over plain HTTP from anywhere; default: only on loopback."),
		func(c *Console) *bool { return &c.AllowPlainHTTP }),
	option.Into(option.Switch("allow_without_client_cert").
		Doc("Accept logins with a password, token or key although the client port requires a certificate."),
		func(c *Console) *bool { return &c.AllowWithoutClientCert }),
	option.Into(option.Duration("session_lifetime").Default(8*time.Hour).Check(atLeastASecond).
		Doc("Time from a login to the end of its session."),
		func(c *Console) *time.Duration { return &c.SessionLifetime }),
	option.Into(option.Duration("idle_timeout").Default(15*time.Minute).Check(atLeastASecond).
		Doc("Time after which a session ends once no page of the console is open."),
		func(c *Console) *time.Duration { return &c.IdleTimeout }),
	option.Into(option.Number("max_sessions").Default(100).Check(between(1, 10_000)).
		Doc("Most sessions on this server."),
		func(c *Console) *int64 { return &c.MaxSessions }),
})

var consoleRows = []option.Binding[*Options]{
	option.Into(option.Struct("console", consoleSchema).
		Doc("Logins to the web console of the monitoring port. Without them, the console is read-only."),
		func(o *Options) **Console { return &o.Console }),
}

func atLeastASecond(n *option.Node, given time.Duration) {
	if given < time.Second {
		n.Errorf("%s must be at least 1s, got %v", n.Key, given)
	}
}
