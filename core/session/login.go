package session

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/session/lease"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/auth"
)

// maxNotice is the number of characters of an authenticator's notice that reach the client.
const maxNotice = 200

// login is the authentication state of one connection.
type login struct {
	conn     *Conn
	override *Login // of the listener, or nil
	nonce    []byte
	grant    atomic.Pointer[grant] // nil before the login; stored under Conn.mu
	pending  atomic.Bool           // credentials are required and not yet accepted; a reload may set it

	// These belong to the goroutine that serves the connection.
	attempt *auth.Attempt     // the latest
	applied *grant            // the one that the source and the limits reflect
	counted *delivery.Account // whose connection count includes this one, or nil

	timeout clock.Timer // for the credentials
	expiry  clock.Timer // of the identity
}

func (l *login) init(c *Conn, override *Login) {
	m := c.manager
	l.conn, l.override = c, override
	l.pending.Store(c.AuthRequired())
	if m.AuthRequired() && m.config.Authenticator.NeedsNonce() || len(m.settings.Load().TrustedProxies) > 0 {
		c.NewNonce()
	}
}

// Nonce returns the challenge that the client may sign, or nil.
func (c *Conn) Nonce() []byte { return c.login.nonce }

// LoginPending reports whether the client must log in before it does anything else.
func (c *Conn) LoginPending() bool { return c.login.pending.Load() }

// Authenticate checks credentials and binds the connection to the user's account, in place of any earlier login. On
// failure it closes the connection and reports false. It blocks, so call it through Offload, and then call Establish.
//
// The codec fills in what the client sent. proxySignature is a trusted proxy's signature of the nonce, or "".
func (c *Conn) Authenticate(credentials auth.Attempt, proxySignature string) bool {
	l, m := &c.login, c.manager
	m.clock.Stop(&l.timeout)
	c.reportDisconnect(loggedInAgain)
	if l.counted != nil {
		c.subs.clear()
		l.unbind()
	} else if l.pending.Load() {
		c.subs.clear() // a subscription may have crossed the reload that turned logins on
	}
	c.SetRTT(m.clock.Now().Sub(c.started))
	c.description.Store(describeStranger(&credentials))
	for {
		began, check := m.authChanges.latest(), m.leases.Login()
		if !l.tryAuthenticate(check, credentials, proxySignature) {
			return false
		}
		if id := l.current().identity; !began.laterOneSelects(id) {
			m.leases.Begin(c.holder(id), check)
			return true
		}
		l.unbind() // the rules changed meanwhile, and the recheck may have missed this connection
		credentials.Recheck = true
	}
}

// Establish completes a login with the client's options. It closes the connection and reports false if the user's JWT
// allows no subscription, as nats-server does.
func (c *Conn) Establish(o Options) bool {
	if mayNotSubscribe(c.login.current().identity, c.subs.limit.Load()) {
		c.Errorf("%s", ErrMaxSubscriptions)
		c.Fail(ErrMaxSubscriptions, TooManySubscriptions)
		return false
	}
	c.SetOptions(o)
	c.login.pending.Store(false)
	c.link.Established = true
	c.manager.config.Observer.Connected(c)
	if c.reporting == ByConn {
		c.ReportConnect()
	}
	return true
}

// RefuseLogin closes the connection with an authorization error. detail goes to the log.
func (c *Conn) RefuseLogin(detail string) {
	c.login.reject(auth.Verdict{Outcome: auth.Reject, Reason: auth.BadCredentials, Detail: detail})
}

// require closes the connection and reports false if a login is pending.
func (l *login) require() bool {
	pending := l.pending.Load()
	if pending {
		l.conn.RefuseLogin("the client did not log in first")
	}
	return !pending
}

// startTimeout makes a login pending and limits its time, if one is required. A reload may have turned logins on since
// init, and has not seen a connection that was not yet registered.
func (l *login) startTimeout() {
	c := l.conn
	if !l.pending.Load() && !c.AuthRequired() {
		return
	}
	l.pending.Store(true)
	c.manager.clock.Arm(&l.timeout, c.EffectiveLogin().Timeout, func(time.Time) {
		if l.pending.Load() { // a reload can arm this during the login
			c.Evict(ErrAuthTimeout, AuthTimeout)
		}
	})
}

// current returns the grant that applies. Any goroutine may call it.
func (l *login) current() *grant {
	if g := l.grant.Load(); g != nil {
		return g
	}
	return anonymous
}

func (l *login) tryAuthenticate(check *lease.Check, a auth.Attempt, proxySignature string) bool {
	c, settings := l.conn, l.conn.manager.settings.Load()
	a.ID, a.Type, a.Remote, a.TLS, a.Nonce = c.ID(), c.connType, c.Remote(), l.tlsState(), l.nonce
	rules := c.EffectiveLogin()
	rules.ApplyDefaultUser(&a)
	l.attempt = &a
	var trusted bool
	if a.Proxy, trusted = settings.TrustedProxies.verify(l.nonce, proxySignature); !trusted {
		l.reject(auth.Verdict{Reason: auth.ProxyNotTrusted, Detail: "the signature is not that of a trusted proxy"})
		return false
	}
	verdict, err := c.manager.authenticate(check, &a, rules)
	if err != nil {
		l.fail(verdict, err)
		return false
	}
	if verdict.Outcome != auth.Accept || verdict.Identity == nil {
		l.reject(verdict)
		return false
	}
	return l.bind(verdict.Identity)
}

// fail closes a connection whose authenticator has returned an error. Client libraries give up after two authorization
// errors, so an outage has another one.
func (l *login) fail(verdict auth.Verdict, err error) {
	l.conn.Errorf("authentication failed: %v", err)
	if !outage.Is(err) {
		l.reject(verdict)
		return
	}
	l.reportFailure(l.attempt, verdict, AuthUnavailable)
	l.conn.Fail(ErrAuthUnavailable, AuthUnavailable)
}

// authenticate calls the authenticator.
func (m *Manager) authenticate(check *lease.Check, a *auth.Attempt, rules Login) (auth.Verdict, error) {
	if rules.Authenticate != nil {
		return rules.Authenticate(a), nil
	}
	if m.config.Authenticator == nil {
		return auth.Verdict{Outcome: auth.Accept, Identity: new(auth.Identity)}, nil
	}
	ctx, cancel := context.WithTimeout(m.ctx, rules.Timeout)
	defer cancel()
	return m.config.Authenticator.Authenticate(check.Context(ctx), a)
}

func (l *login) tlsState() *auth.TLSState {
	state := l.conn.TLSState()
	if state == nil {
		return nil
	}
	s := &auth.TLSState{MapUser: l.conn.tls.Load().mapUser, Version: state.Version, Cipher: state.CipherSuite}
	if len(state.VerifiedChains) > 0 {
		s.PeerCertificates = state.VerifiedChains[0] // a client can append any certificate to its own
	}
	return s
}

// reject closes a connection whose login failed. Every reason looks the same to the client. A notice follows as a
// second error, because client libraries match the first by its exact text.
func (l *login) reject(verdict auth.Verdict) {
	c := l.conn
	reason := closeReason(verdict.Reason)
	l.reportFailure(l.attempt, verdict, reason)
	LogRefusal(verdict, c.Noticef)
	err := ErrAuthorization
	if verdict.Notice != "" {
		c.Report(err)
		notice := fmt.Sprintf("%.*s", maxNotice, errorText(verdict.Notice))
		err = &Error{Code: err.Code, Text: err.Text + ": " + notice, Detail: notice}
	}
	c.Fail(err, reason)
}

// maxDetail is how many characters of a verdict's detail are logged. A plugin may put a client's text into it.
const maxDetail = 1000

// LogRefusal logs why an attempt was refused: the verdict's detail, or else a reason more specific than bad
// credentials. It is a separate line, because "authentication error" keeps the format of nats-server.
func LogRefusal(verdict auth.Verdict, logf func(string, ...any)) {
	detail := verdict.Detail
	if detail == "" && verdict.Reason != auth.BadCredentials {
		detail = verdict.Reason.String()
	}
	if detail != "" {
		logf("authentication refused: %.*s", maxDetail, detail)
	}
}

// reportFailure logs refused credentials and informs the observer.
func (l *login) reportFailure(a *auth.Attempt, verdict auth.Verdict, reason Reason) {
	c := l.conn
	c.Errorf("authentication error%s", redactedCredentials(a))
	account, text := verdict.Account, verdict.Detail // set if a service of that account decided
	if account == "" {
		account, text = c.Account().Name(), string(reason)
	}
	c.manager.config.Observer.AuthFailed(c, account, reason, text)
}

func closeReason(reason auth.Reason) Reason {
	switch reason {
	case auth.ProxyRequired:
		return ProxyRequired
	case auth.ProxyNotTrusted:
		return ProxyNotTrusted
	}
	return AuthFailure
}

// redactedCredentials describes an attempt, which may be nil, for the log.
func redactedCredentials(a *auth.Attempt) string {
	switch {
	case a == nil || a.Default:
		return ""
	case a.NKey != "":
		return fmt.Sprintf(" - Nkey %q", Abridged(a.NKey))
	case a.User != "":
		return fmt.Sprintf(" - User %q", Abridged(a.User))
	case a.Token != "":
		return fmt.Sprintf(" - Token %q", redacted)
	}
	return ""
}

// bind joins the identity's account, and applies its permissions and limits.
func (l *login) bind(id *auth.Identity) bool {
	c, m := l.conn, l.conn.manager
	a, err := m.config.Dispatcher.Account(id.Account)
	if err != nil {
		c.Errorf("account of the user: %v", err)
		c.Fail(ErrRegistration, MissingAccount)
		return false
	}
	g, err := m.newGrant(l.attempt, id, a.Account, nil)
	if _, isMalformed := errors.AsType[*auth.SubjectError](err); isMalformed {
		c.Errorf("permissions of the user: %v", err)
		c.Fail(ErrRegistration, AuthFailure)
		return false
	}
	if err != nil { // the client's name does not fit into a topic
		c.RefuseLogin("permissions of the user: " + err.Error())
		return false
	}
	if err := m.registerInAccount(a.Account); err != nil {
		c.Errorf("%s - Account:%s", ErrMaxAccountConnections, a.Name())
		c.Fail(ErrMaxAccountConnections, TooManyInAccount)
		return false
	}
	l.counted, l.applied = a, g
	c.source().Bind(a, g.permissions)
	l.applyLimits()
	c.target.SetLogged(m.traces(a.Account))
	c.description.Store(g.describe(c.AuthRequired()))
	m.config.Observer.ConnectionCountChanged(a.Name())
	c.mu.Lock()
	defer c.mu.Unlock()
	l.setGrantLocked(g)
	return true
}

// unbind returns to the state before the login.
func (l *login) unbind() {
	c := l.conn
	l.leaveAccount()
	c.endPermitLeases()
	c.mu.Lock()
	l.grant.Store(nil)
	c.mu.Unlock()
	l.applied = nil
	c.source().Bind(c.manager.defaultAccount, nil)
}

// leaveAccount removes the connection from its account's count.
func (l *login) leaveAccount() {
	if a := l.counted; a != nil {
		l.counted = nil
		a.Unregister()
		l.conn.manager.config.Observer.ConnectionCountChanged(a.Name())
	}
}

// setGrantLocked publishes g and arms its expiry.
func (l *login) setGrantLocked(g *grant) {
	l.grant.Store(g)
	clock := l.conn.manager.clock
	if l.conn.mu.closed || g.identity.Expires.IsZero() {
		clock.Stop(&l.expiry)
		return
	}
	clock.Arm(&l.expiry, g.identity.Expires.Sub(clock.Now()), func(time.Time) { l.conn.Evict(ErrUserExpired, AuthExpired) })
}

// apply makes the source and the limits reflect a grant that a reload has replaced.
func (l *login) apply(g *grant) {
	c, old := l.conn, l.applied
	if l.applied = g; g == nil || old == nil {
		return
	}
	if old.identity.User != g.identity.User {
		c.description.Store(g.describe(c.AuthRequired()))
		c.manager.config.Dispatcher.SubscriberRenamed()
	}
	if old.permissions != g.permissions {
		c.source().Bind(c.source().Account(), g.permissions)
	}
	l.applyLimits()
}

// applyLimits computes the lowest of the server's, the account's and the user's limits.
func (l *login) applyLimits() {
	c, id := l.conn, anonymous.identity
	if l.applied != nil {
		id = l.applied.identity
	}
	settings, limits := c.manager.settings.Load(), c.source().Account().Limits()
	c.maxPayload.Store(settings.payloadLimit(limits, id))
	c.subs.limit.Store(settings.subscriptionLimit(limits, id))
}
