package node

import (
	"cmp"
	"crypto/tls"
	"errors"
	"slices"
	"time"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/certs"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/mesh/leaf"
	"github.com/trellismq/trellis/internal/base/algorithm"
	"github.com/trellismq/trellis/internal/base/certnames"
	"github.com/trellismq/trellis/internal/base/nonce"
	"github.com/trellismq/trellis/sdk/auth"
)

func validateLeafAuthorization(o *config.Options) error {
	a := cmp.Or(o.LeafNodes.Authorization, new(config.LeafAuthorization))
	if configured.OperatorMode(o) {
		invalid := func(r *config.Remote) bool { return !nkeys.IsValidAccountID(r.Account) }
		switch {
		case len(leafUsers(a)) > 0 || a.NKey != "":
			return errors.New("operator mode does not allow specifying users in leafnode config")
		case a.Account != "" && !nkeys.IsValidAccountID(a.Account):
			return errors.New("operator mode and non account nkeys are incompatible")
		case slices.ContainsFunc(o.LeafNodes.Remotes, invalid):
			return errors.New("operator mode requires account nkeys in remotes: set account to the account's ID")
		}
	}
	return nil
}

// leafPins returns the check of the pinned_certs of a block, which may be nil.
func leafPins(t *config.TLS) leaf.Pins {
	if t == nil || len(t.PinnedCerts) == 0 {
		return nil
	}
	return func(state *tls.ConnectionState) bool { return certs.Pinned(state, t.PinnedCerts) }
}

// leafUsers returns the users with passwords.
func leafUsers(a *config.LeafAuthorization) []*config.LeafUser {
	if a.User != "" {
		return []*config.LeafUser{{User: a.User, Password: a.Password, Account: a.Account}}
	}
	return slices.Clone(a.Users)
}

// addLeafAuthorization applies the listener's own authorization block. Without users in it, leaf nodes log in like
// clients.
func addLeafAuthorization(l *leaf.Listener, o *config.Options) {
	block := cmp.Or(o.LeafNodes.Authorization, new(config.LeafAuthorization))
	l.Account, l.ProxyRequired, l.AuthTimeout = block.Account, block.ProxyRequired, defaultRouteTimeout
	if l.TLS != nil {
		l.AuthTimeout = l.TLS.Timeout + time.Second
	}
	l.AuthTimeout = positiveOr(block.Timeout, l.AuthTimeout)
	users := leafUsers(block)
	if len(users) == 0 && block.NKey == "" && !block.LoginRequired {
		return
	}
	index := certnames.NewIndex(users, func(u *config.LeafUser) string { return u.User })
	l.Authenticate = func(a *auth.Attempt) auth.Verdict {
		u := findLeafUser(o, users, index, a)
		if u == nil && block.NKey != "" && a.NKey == block.NKey && signedNonce(o, a) {
			u = &config.LeafUser{User: a.NKey, Account: block.Account}
		}
		switch {
		case u == nil:
			return auth.Verdict{Outcome: auth.Reject, Reason: auth.BadCredentials}
		case u.ProxyRequired && a.Proxy == "":
			return auth.Verdict{Outcome: auth.Reject, Reason: auth.ProxyRequired}
		}
		return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{User: u.User, Account: u.Account}}
	}
}

// findLeafUser returns the user that the certificate or CONNECT names, if the attempt has that user's password.
func findLeafUser(
	o *config.Options, users []*config.LeafUser, index *certnames.Index[*config.LeafUser], a *auth.Attempt,
) *config.LeafUser {
	byCertificate := func(u *config.LeafUser) bool { return needsCertificate(o, u, a.Type) }
	var named []*config.LeafUser
	for _, u := range users {
		if u.User == a.User && !byCertificate(u) {
			named = append(named, u)
		}
	}
	if a.TLS != nil && len(a.TLS.PeerCertificates) > 0 {
		named = append(named, index.Find(a.TLS.PeerCertificates[0], byCertificate)...)
	}
	for _, u := range named {
		if configured.PasswordMatches(u.Password, a.Password) {
			return u
		}
	}
	return nil
}

// needsCertificate reports whether only a certificate can name a user of the leafnodes block. It does not depend on
// whether the connection has TLS, or else a plain WebSocket would be a way around verify_and_map.
func needsCertificate(o *config.Options, u *config.LeafUser, connection auth.ConnectionType) bool {
	leafMaps := o.LeafNodes.TLS != nil && o.LeafNodes.TLS.VerifyAndMap
	webSocketMaps := o.WebSocket != nil && o.WebSocket.TLS != nil && o.WebSocket.TLS.VerifyAndMap
	switch {
	case u.Password == "":
		return leafMaps || webSocketMaps
	case o.LeafNodes.Authorization.User != "": // as on the client port, the single user logs in by its password
		return false
	}
	return leafMaps || webSocketMaps && connection == auth.LeafnodeWS
}

// signedNonce reports whether the attempt's key may sign, and has signed the nonce.
func signedNonce(o *config.Options, a *auth.Attempt) bool {
	key, err := nkeys.FromPublicKey(a.NKey)
	return err == nil && algorithm.Allowed(o.Operator.AllowedAlgorithms).Allows(key.Algorithm()) &&
		nonce.Leaf.Verify(key, a.Nonce, a.Signature)
}
