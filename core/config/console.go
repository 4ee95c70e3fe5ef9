package config

import (
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

// Console holds the listener and the login settings of the web console.
type Console struct {
	// Listen is the console's own port, which always has logins. Port 0 is off, and -1 any free port.
	Listen option.Address
	TLS    *TLS
	// Login turns logins on for the monitoring port.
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
	option.Into(option.Listen("listen").Refused("ConsoleListen").
		Doc("Address of the console's own port, which needs a login and has no monitoring endpoints."),
		func(c *Console) *option.Address { return &c.Listen }),
	option.Into(option.Struct("tls", serverTLS).Permanent("ConsoleTLS").
		Doc("TLS for the console's own port."),
		func(c *Console) **TLS { return &c.TLS }),
	option.Into(option.Switch("login").
		Doc("Let users log in on the monitoring port with their NATS credentials."),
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
	option.Into(option.Struct("console", consoleSchema).Feature(FeatureConsole).
		Doc("The web console's own port, and its logins. Without them, it is read-only on the monitoring port."),
		func(o *Options) **Console { return &o.Console }),
}

func atLeastASecond(n *option.Node, given time.Duration) {
	if given < time.Second {
		n.Errorf("%s must be at least 1s, got %v", n.Key, given)
	}
}
