package broker

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/sdk/auth"
)

// connectOptions is the CONNECT document (client protocol, CONNECT). Keys are
// matched without regard to case and unknown ones ignored, as encoding/json
// does.
type connectOptions struct {
	Verbose      bool   `json:"verbose"`
	Pedantic     bool   `json:"pedantic"`
	Echo         bool   `json:"echo"`
	TLSRequired  bool   `json:"tls_required"`
	Headers      bool   `json:"headers"`
	NoResponders bool   `json:"no_responders"`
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
	NewAccount   bool   `json:"new_account"`
}

// defaultConnect is what holds for a client that has not said otherwise.
var defaultConnect = connectOptions{Verbose: true, Pedantic: true, Echo: true}

// startConnect parks the connection and handles CONNECT on another goroutine:
// authentication may take its time and a deep stack.
func (c *Client) startConnect(arg []byte) Status {
	c.broker.time.wheel.Stop(&c.authBy)
	c.source.endBatch()
	document := append([]byte(nil), arg...)
	p := c.park()
	go func() {
		c.connect(document)
		p.resume()
	}()
	return Parked
}

func (c *Client) connect(document []byte) {
	again := c.connected
	if err := json.Unmarshal(document, &c.options); err != nil {
		c.errorf("invalid CONNECT: %v", err)
		c.close(ProtocolViolation)
		return
	}
	if again {
		c.dropSubscriptions()
		c.unbind()
	}
	c.ping.rtt.Store(int64(c.broker.time.Now().Sub(c.start)))
	c.who.Store(c.introduced())
	if !c.authenticate() || !c.checkOptions() || !c.checkLimits() {
		return
	}
	c.applyOptions()
	c.connected, c.expectConnect = true, false
	c.broker.happens(Event{Kind: Connected, Account: c.Account()}, c)
	if c.options.Verbose {
		c.tell(protocol.OKLine)
		c.source.endBatch()
	}
	if !c.isClosed() {
		c.startPinging(true)
	}
}

// checkOptions refuses what the protocol does not allow.
func (c *Client) checkOptions() bool {
	switch o := &c.options; {
	case o.Account != "" || o.NewAccount:
		c.refuse(auth.BadCredentials, "account in CONNECT")
	case o.Protocol < 0 || o.Protocol > 1:
		c.fail(errClientVersion, BadClientVersion)
	case o.NoResponders && !c.headers():
		c.fail(errNoResponders, NoRespondersNeedsHdr)
	default:
		return true
	}
	return false
}

// checkLimits refuses a user whom JWTs allow no subscription, as nats-server does. Users that
// nobody has issued stay, to publish only.
func (c *Client) checkLimits() bool {
	if c.maxSubs.Load() != 0 || c.identity.Issuer == "" {
		return true
	}
	c.errorf("%s", errSubscriptions)
	c.fail(errSubscriptions, TooManySubscriptions)
	return false
}

// headers reports whether both sides want headers.
func (c *Client) headers() bool { return c.options.Headers && !c.broker.options.NoHeaderSupport }

// applyOptions makes the options of CONNECT effective.
func (c *Client) applyOptions() {
	c.target.headers.Store(c.headers())
	c.parser.Headers = c.headers()
	c.source.echo = c.options.Echo
	c.source.policy++
	c.special = c.options.Verbose || c.options.Pedantic || c.target.traced.Load()
}

// authenticate finds out who the client is and binds it to its account.
func (c *Client) authenticate() bool {
	for {
		before := c.broker.judgements.Load()
		a := c.attempt()
		var trusted bool
		if a.Proxy, trusted = c.broker.vouching(c.nonce, c.options.ProxySig); !trusted {
			c.refuse(auth.ProxyNotTrusted, "the signature of the proxy is nobody's that is trusted")
			return false
		}
		verdict, err := c.broker.judge(a)
		switch {
		case err != nil:
			c.errorf("authentication failed: %v", err)
			c.reject(verdict)
			return false
		case verdict.Outcome != auth.Accept || verdict.Identity == nil:
			c.reject(verdict)
			return false
		case !c.bind(a, verdict.Identity):
			return false
		}
		if c.broker.judgements.Load() == before {
			return true
		}
		// Who may be let in changed meanwhile, and nobody may have noticed that
		// this client is in already.
		c.unbind()
	}
}

// attempt is what the client showed, or the configured user for those that
// showed nothing.
func (c *Client) attempt() *auth.Attempt {
	o := &c.options
	a := &auth.Attempt{
		ID: c.target.id, Type: c.ctype, Remote: c.Remote(), TLS: c.shown(), Nonce: c.nonce,
		User: o.User, Password: o.Pass, Token: o.Token, NKey: o.NKey, Signature: o.Sig, JWT: o.JWT,
		Name: o.Name, Lang: o.Lang, Version: o.Version, Protocol: o.Protocol,
	}
	l := c.broker.limits.Load()
	if user := l.noAuthUser; user != "" && o.User == "" && o.Pass == "" && o.Token == "" && o.NKey == "" {
		a.Default = true
		if l.noAuthIsNKey {
			a.NKey = user
		} else {
			a.User = user
		}
	}
	return a
}

// refuse ends a connection whose credentials were not accepted.
func (c *Client) refuse(reason auth.Reason, detail string) {
	c.reject(auth.Verdict{Outcome: auth.Reject, Reason: reason, Detail: detail})
}

// reject ends a connection that an authenticator rejected. All reasons look the same
// to the client; a notice has a line of its own, since libraries know the first by its exact text.
func (c *Client) reject(verdict auth.Verdict) {
	c.errorf("authentication error%s", offered(c.attempt()))
	if verdict.Detail != "" {
		c.debugf("authentication refused: %s", verdict.Detail)
	}
	reason := closeReason(verdict.Reason)
	c.broker.happens(refusal(verdict, reason, c.Account()), c)
	last := errAuthorization
	if verdict.Notice != "" {
		c.tell(string(protocol.AppendErr(nil, errAuthorization)))
		last = fmt.Sprintf("%s: %.*s", errAuthorization, maxNotice, strings.Map(printable, verdict.Notice))
	}
	c.fail(last, reason)
}

// maxNotice is how many characters an authenticator can tell a client.
const maxNotice = 200

// refusal is the event of a rejection in an account.
func refusal(verdict auth.Verdict, reason CloseReason, accountName string) Event {
	if verdict.Account != "" {
		return Event{Kind: Refused, Account: verdict.Account, Reason: reason, Text: verdict.Detail}
	}
	return Event{Kind: Refused, Account: accountName, Reason: reason, Text: string(reason)}
}

// closeReason is what monitoring shows of a refusal.
func closeReason(reason auth.Reason) CloseReason {
	switch reason {
	case auth.ProxyRequired:
		return ProxyRequired
	case auth.ProxyNotTrusted:
		return ProxyNotTrusted
	}
	return AuthFailure
}

// offered says which credentials a client showed, without secrets.
func offered(a *auth.Attempt) string {
	switch {
	case a.Default:
		return ""
	case a.NKey != "":
		return fmt.Sprintf(" - Nkey %q", a.NKey)
	case a.User != "":
		return fmt.Sprintf(" - User %q", a.User)
	case a.Token != "":
		return " - Token \"[REDACTED]\""
	}
	return ""
}

// introduced is what the client said of itself.
func (c *Client) introduced() *identified {
	o := &c.options
	return &identified{
		name: o.Name, lang: o.Lang, version: o.Version,
		authorized: authorizedUser(o, new(auth.Identity)), nkey: o.NKey != "",
	}
}

// describe is the same with who the client turned out to be.
func (c *Client) describe() *identified {
	o := &c.options
	d := c.introduced()
	d.account = c.source.space.account.Name()
	d.authorized, d.nkey = authorizedUser(o, c.identity), o.NKey != "" && !c.identity.Renamed
	switch {
	case !c.broker.authRequired():
	case c.identity.Renamed:
		d.user = "user:" + c.identity.User
	case o.NKey != "":
		d.user = "nkey:" + o.NKey
	case o.Token != "":
		d.user = "token"
	default:
		d.user = "user:" + c.identity.User
	}
	return d
}

// withoutConnect is asked when another operation than CONNECT comes first though
// credentials are due: a configured user stands in, or the client is refused.
func (c *Client) withoutConnect() Status {
	if l := c.broker.limits.Load(); l.noAuthUser == "" || l.noAuthIsNKey {
		c.refuse(auth.BadCredentials, "the first operation is not CONNECT")
		return Closed
	}
	c.broker.time.wheel.Stop(&c.authBy)
	c.source.endBatch()
	p := c.park()
	go func() {
		if c.authenticate() {
			c.expectConnect = false
			c.applyOptions()
			c.broker.happens(Event{Kind: Connected, Account: c.Account()}, c)
		}
		p.resume()
	}()
	return Parked
}

// acceptInfo ignores an INFO that a client sends, if it is one.
func (c *Client) acceptInfo(arg []byte) Status {
	var document map[string]any
	if err := json.Unmarshal(arg, &document); err != nil {
		c.errorf("invalid INFO: %v", err)
		c.source.endBatch()
		c.close(ProtocolViolation)
		return Closed
	}
	return More
}

// violation ends a connection whose bytes are not the protocol's.
func (c *Client) violation(err error) {
	var payload *protocol.PayloadError
	switch {
	case errors.As(err, &payload):
		c.errorf("%v", err)
		c.fail(errPayload, PayloadTooLarge)
	case errors.Is(err, protocol.ErrControlLine):
		c.errorf("%v", err)
		c.fail(errControlLine, ControlLineTooLong)
	case errors.Is(err, protocol.ErrUnknownOperation):
		c.errorf("Client parser ERROR: %v", err)
		c.fail(errUnknownOperation, ProtocolViolation)
	default:
		c.errorf("%v", err)
		c.source.endBatch()
		c.close(ProtocolViolation)
	}
}
