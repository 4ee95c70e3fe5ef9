package natsclient

import (
	"encoding/json"

	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/sdk/auth"
)

// connectOptions is the CONNECT document. Keys are matched without regard to case, and unknown ones are ignored.
type connectOptions struct {
	Verbose      bool   `json:"verbose"`
	Pedantic     bool   `json:"pedantic"`
	Echo         bool   `json:"echo"`
	TLSRequired  bool   `json:"tls_required"`
	Headers      bool   `json:"headers"`
	NoResponders bool   `json:"no_responders"`
	NewAccount   bool   `json:"new_account"`
	Protocol     int    `json:"protocol"`
	Name         string `json:"name"`
	Lang         string `json:"lang"`
	Version      string `json:"version"`
	User         string `json:"user"`
	Pass         string `json:"pass"`
	Token        string `json:"auth_token"`
	JWT          string `json:"jwt"`
	NKey         string `json:"nkey"`
	Sig          string `json:"sig"`
	ProxySig     string `json:"proxy_sig"`
	Account      string `json:"account"`
}

// defaultOptions apply until CONNECT overrides them.
var defaultOptions = connectOptions{Verbose: true, Pedantic: true, Echo: true}

func (c *codec) sessionOptions() session.Options {
	o := &c.options
	headers := o.Headers && c.server.settings.Load().Info.Headers
	return session.Options{Echo: o.Echo, Headers: headers, Acks: o.Verbose, Inspect: o.Pedantic}
}

// connect handles CONNECT. It blocks.
func (c *codec) connect(document []byte) {
	o := &c.options
	if err := json.Unmarshal(document, o); err != nil {
		c.closeSilently("invalid CONNECT: %v", err)
		return
	}
	credentials := auth.Attempt{
		User: o.User, Password: o.Pass, Token: o.Token, NKey: o.NKey, Signature: o.Sig, JWT: o.JWT,
		Name: o.Name, Lang: o.Lang, Version: o.Version, Protocol: o.Protocol,
	}
	c.conn.AddCookies(&credentials)
	options := c.sessionOptions()
	switch {
	case !c.conn.Authenticate(credentials, o.ProxySig):
	case o.Account != "" || o.NewAccount:
		c.conn.RefuseLogin("account in CONNECT")
	case o.Protocol < 0 || o.Protocol > 1:
		c.conn.Fail(errClientVersion, session.BadClientVersion)
	case o.NoResponders && !options.Headers:
		c.conn.Fail(errNoResponders, session.NoRespondersNeedsHeaders)
	case c.conn.Establish(options):
		c.connected, c.parser.Headers = true, options.Headers
		c.Accepted()
		c.conn.Flush()
		c.scheduleFirstPing()
	}
}

// loginWithoutConnect handles a first operation other than CONNECT while credentials are required. The client is
// logged in as no_auth_user if that is configured, and refused otherwise.
func (c *codec) loginWithoutConnect() netio.Status {
	if s := c.conn.EffectiveLogin(); s.NoAuthUser == "" || s.NoAuthIsNKey {
		c.conn.RefuseLogin("the first operation is not CONNECT")
		return netio.Closed
	}
	return c.conn.Offload(func() {
		if c.conn.Authenticate(auth.Attempt{}, "") {
			c.conn.Establish(c.sessionOptions())
		}
	})
}
