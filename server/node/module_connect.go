package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"time"

	"github.com/trellismq/trellis/core/certs"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/sdk/auth"
)

// accountLookupTimeout bounds the wait for the JWT of an account that a module acts for.
const accountLookupTimeout = 5 * time.Second

var errAwaitsTransforms = fmt.Errorf("%w: it waits for its cluster's deployed transforms", module.ErrNotAccepting)

// clientTLS implements module.Host.TLS.
func (n *Node) clientTLS() *tls.Config {
	if t := n.broker.ClientProtocol().Settings().TLS; t != nil {
		return t.Config
	}
	return nil
}

// checkAccepting refuses a module's connection whenever the client port would not accept one.
func (n *Node) checkAccepting() error {
	switch {
	case !n.listening.Load():
		return fmt.Errorf("%w: it is starting; connect from Component.Listen on", module.ErrNotAccepting)
	case n.unmet[wiring.NeedsTransforms].Load():
		return errAwaitsTransforms
	case !n.broker.Accepting():
		return fmt.Errorf("%w: it is shutting down", module.ErrNotAccepting)
	}
	return nil
}

// connectCaller opens a connection that logs in like a client at the caller's address.
func (n *Node) connectCaller(c module.Caller) (net.Conn, error) {
	kind := cmp.Or(c.Type, auth.Module)
	if kind != auth.Module && kind != auth.Standard {
		return nil, fmt.Errorf("a caller cannot have the connection type %q", kind)
	}
	if err := n.checkAccepting(); err != nil {
		return nil, err
	}
	if n.broker.Sessions().Network().Holds(wiring.Callers) {
		return nil, errAwaitsTransforms
	}
	listener := &n.Options().Client
	if !c.IgnoreTLS && !n.admitsHandshake(listener, c.TLS) {
		return nil, module.ErrTLS
	}
	from := session.Origin{Remote: c.Remote, TLS: c.TLS, MapUser: listener.TLS != nil && listener.TLS.VerifyAndMap}
	return n.servePipe(n.broker.ClientProtocol().PipeProtocol(kind), from)
}

// admitsHandshake reports whether the client port would admit a handshake now. It may be older than the latest reload,
// and is nil without TLS.
func (n *Node) admitsHandshake(l *config.Listener, state *tls.ConnectionState) bool {
	switch t := l.TLS; {
	case t == nil:
		return true
	case state == nil:
		return l.AllowNonTLS
	case len(t.PinnedCerts) > 0 && !certs.Pinned(state, t.PinnedCerts):
		return false
	case t.Verify, t.VerifyAndMap, t.VerifyOptional && len(state.PeerCertificates) > 0:
		return isTrusted(state, n.clientTLS())
	}
	return true
}

// isTrusted reports whether a handshake has verified a client certificate that the current authorities trust too.
func isTrusted(state *tls.ConnectionState, current *tls.Config) bool {
	if current == nil || len(state.VerifiedChains) == 0 {
		return false
	}
	o := x509.VerifyOptions{
		Roots: current.ClientCAs, Intermediates: x509.NewCertPool(),
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	for _, intermediate := range state.PeerCertificates[1:] {
		o.Intermediates.AddCert(intermediate)
	}
	_, err := state.PeerCertificates[0].Verify(o)
	return err == nil
}

// connectAccount opens a connection that is logged in to an account whatever credentials it sends.
func (n *Node) connectAccount(moduleName, account string) (net.Conn, error) {
	if err := n.checkAccepting(); err != nil {
		return nil, err
	}
	if err := n.checkAccount(account); err != nil {
		return nil, fmt.Errorf("module %s cannot connect: %w", moduleName, err)
	}
	allRights := new(auth.Permissions) // the account's default permissions are for its users
	return n.servePipe(n.accountProtocol(moduleName, account, allRights), session.Origin{})
}

// accountProtocol logs a module's connections in to an account.
func (n *Node) accountProtocol(moduleName, account string, permissions *auth.Permissions) session.Protocol {
	protocol := n.broker.ClientProtocol().PipeProtocol(auth.Module)
	protocol.Events = session.Unreported
	protocol.Login = &session.Login{Authenticate: func(*auth.Attempt) auth.Verdict {
		if n.accountExpired(account) {
			return auth.Verdict{Outcome: auth.Reject, Reason: auth.AccountExpired}
		}
		return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{
			User: "module:" + moduleName, Renamed: true, Account: account, Permissions: permissions,
		}}
	}}
	return protocol
}

// checkAccount loads an account if it has a JWT, and fails if there is no such account.
func (n *Node) checkAccount(name string) error {
	ctx, cancel := context.WithTimeout(n.ctx, accountLookupTimeout)
	defer cancel()
	if err := n.jwtAccounts.Load(ctx, name); err != nil {
		return err
	}
	if _, exists := n.accounts.Lookup(name); !exists {
		return fmt.Errorf("there is no account %q", name)
	}
	return nil
}

func (n *Node) accountExpired(name string) bool {
	ctx, cancel := context.WithTimeout(n.ctx, accountLookupTimeout)
	defer cancel()
	described, _ := n.jwtAccounts.Described(ctx, name) // an account without a JWT never expires
	return described.Expired
}

func (n *Node) servePipe(p session.Protocol, from session.Origin) (net.Conn, error) {
	conn, err := n.broker.Sessions().ServePipe(&p, from)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", module.ErrNotAccepting, err)
	}
	return conn, nil
}
