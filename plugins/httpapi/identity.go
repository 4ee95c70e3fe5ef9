package httpapi

import (
	"cmp"
	"errors"
	"net/http"
	"net/netip"
	"strings"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/module"
)

// These parameters belong to a login, as they would to a NATS client.
const (
	inboxPrefixParameter = "inbox_prefix"
	domainParameter      = "domain"
)

// identity is who a request says that it comes from.
type identity struct {
	loginKey
	caller module.Caller
}

// loginKey has everything that an authenticator may judge, apart from the caller's port, and the client's settings.
type loginKey struct {
	credentials
	address     netip.Addr
	secure      bool
	certificate string // in DER, or empty
	inboxPrefix string
	domain      string
}

// credentials are empty for an anonymous caller.
type credentials struct{ user, password, token, jwt string }

func (c *call) identity() (identity, error) {
	var who identity
	var err error
	who.credentials, err = c.credentials()
	if err != nil {
		return who, err
	}
	remote, err := netip.ParseAddrPort(c.r.RemoteAddr)
	if err != nil {
		return who, failure(http.StatusInternalServerError, "the caller's address is unknown: %v", err)
	}
	who.caller = module.Caller{Remote: remote, TLS: c.r.TLS}
	who.address = remote.Addr()
	who.secure = c.r.TLS != nil
	if who.secure && len(c.r.TLS.PeerCertificates) > 0 {
		who.certificate = string(c.r.TLS.PeerCertificates[0].Raw)
	}
	who.domain = c.query.Get(domainParameter)
	if who.domain != "" && !validName(who.domain) {
		return who, failure(http.StatusBadRequest, "the domain %q is invalid", who.domain)
	}
	who.inboxPrefix = c.query.Get(inboxPrefixParameter)
	if who.inboxPrefix != "" {
		err = c.checkLiteral(who.inboxPrefix)
	}
	return who, err
}

func credentialsOf(r *http.Request) (credentials, error) {
	header := r.Header.Get("Authorization")
	if header == "" {
		return credentials{}, nil
	}
	if user, password, basic := r.BasicAuth(); basic {
		return credentials{user: user, password: password}, nil
	}
	scheme, token, _ := strings.Cut(header, " ")
	token = strings.TrimSpace(token)
	if !strings.EqualFold(scheme, "Bearer") || token == "" {
		return credentials{}, failure(http.StatusUnauthorized, "Authorization must have Basic or Bearer credentials")
	}
	return credentials{token: token}, nil
}

// asSent returns the credentials as a NATS client would send them. A user JWT is a bearer token without a signature.
func (c credentials) asSent() credentials {
	if isUserJWT(c.token) {
		c.jwt = cmp.Or(c.jwt, c.token)
		c.token = ""
	}
	return c
}

// isUserJWT reports whether the server will take a token for a user's JWT. Only the server has the key that verifies a
// post-quantum one.
func isUserJWT(text string) bool {
	token, err := jwt.ParseUnverified(text)
	if err != nil || token.Type() != jwt.UserClaim {
		return false
	}
	_, err = token.Verify(nil)
	return err == nil || errors.Is(err, jwt.ErrIssuerKeyRequired)
}

// hasShownSecret reports whether the server is known to have checked a secret when the client logged in.
func (c *client) hasShownSecret() bool {
	o, sent := c.host.Options(), c.key.asSent()
	if sent.jwt != "" {
		return len(o.Operator.JWTs) > 0 || len(o.Operator.TrustedKeys) > 0
	}
	hasLogins := c.nc.AuthRequired() || o.System.NoAuthUser != "" // that option hides them from INFO
	mayBeSentinel := o.Operator.DefaultSentinel != ""             // it logs in whoever has no JWT
	return hasLogins && !mayBeSentinel && (sent.password != "" || sent.token != "")
}

func (c credentials) apply(o *nats.Options) {
	c = c.asSent()
	if c.jwt != "" {
		o.UserJWT = func() (string, error) { return c.jwt, nil }
		o.SignatureCB = func([]byte) ([]byte, error) { return nil, nil }
	}
	o.User = c.user
	o.Password = c.password
	o.Token = c.token
}

const standardInbox = "_INBOX"

// permittedInbox returns the inbox prefix that a list of allowed subscriptions provides for, such as "_INBOX.ann".
// It is empty if the list has none.
func permittedInbox(allowed []string) string {
	var own []string
	for _, pattern := range allowed {
		if subject.SubsetOf(standardInbox+".*.*", pattern) {
			return standardInbox
		}
		prefix, open := strings.CutSuffix(pattern, ".>")
		if open && strings.HasPrefix(prefix, standardInbox) && !subject.HasWildcard(prefix) {
			own = append(own, prefix)
		}
	}
	if len(own) == 0 {
		return ""
	}
	return own[0]
}
