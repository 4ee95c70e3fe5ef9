package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/console/backend"
	"github.com/trellismq/trellis/internal/core/natsclient"
	"github.com/trellismq/trellis/sdk/auth"
)

// consoleHost is the server as the console's backend sees it.
type consoleHost struct {
	*Node
	// These are set by the first start, and kept while reloads turn logins off and on.
	clients *natsclient.Server
	events  *broker.Service
}

func consoleLoginEnabled(o *config.Options) bool { return o.Console != nil && o.Console.Login }

func consoleComponent(n *Node) Component {
	h := &consoleHost{Node: n}
	enabled := func(o *config.Options) bool { return consoleLoginEnabled(o) || consoleListenerEnabled(o) }
	return Component{Name: "console", Enabled: enabled, Start: h.start, Stop: h.stop}
}

func (h *consoleHost) start(_ context.Context, o *config.Options) error {
	if o.Monitoring.Port == 0 && o.Monitoring.TLSPort == 0 && !consoleListenerEnabled(o) {
		h.log.Warnf("The console's logins are on, but it has no port: set listen, https or http")
	}
	if h.events == nil {
		events, err := h.broker.NewService(broker.ServiceOptions{Name: "console", Handle: func(*broker.Message) {}})
		if err != nil {
			return fmt.Errorf("cannot start the console's logins: %w", err)
		}
		h.events = events
		h.clients = h.broker.ClientProtocol().Derive(func(s *natsclient.Settings) {
			s.TLS = nil
			s.Info.TLSRequired = false
			s.Info.TLSAvailable = false
		})
	}
	h.console.Store(backend.New(h, h.clock))
	return nil
}

func (h *consoleHost) stop(context.Context) {
	if b := h.console.Swap(nil); b != nil {
		b.Close()
	}
}

// serveConsoleAPI passes a request on the monitoring port to the current backend.
func (n *Node) serveConsoleAPI(w http.ResponseWriter, r *http.Request) {
	switch b := n.console.Load(); {
	case !consoleLoginEnabled(n.Options()):
		backend.ServeDisabled(w, r)
	case b == nil:
		backend.ServeUnavailable(w)
	default:
		b.ServeHTTP(w, r)
	}
}

// addressedConn is a pipe that has the address of a browser.
type addressedConn struct {
	net.Conn
	remote netip.AddrPort
}

func (c addressedConn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

// Connect implements [backend.Host]. Like the client port, it refuses logins until deployed transforms run, and in
// lame duck mode.
func (h *consoleHost) Connect(remote netip.AddrPort) (net.Conn, error) {
	if !h.serving.Load() || h.clientsHeld.Load() || !h.broker.Accepting() {
		return nil, broker.ErrClosed
	}
	client, server := net.Pipe()
	conn, err := h.broker.Sessions().Network().Adopt(addressedConn{server, remote})
	if err != nil {
		return nil, err
	}
	h.broker.Sessions().Serve(new(h.clients.Protocol(auth.Standard)), conn)
	return client, nil
}

// Identify implements [backend.Host].
func (h *consoleHost) Identify(clientID uint64) (backend.Identity, bool) {
	client, open := h.broker.Client(clientID)
	if !open {
		return backend.Identity{}, false
	}
	grant, ok := client.Grant()
	deployments := h.Options().Deployments
	return backend.Identity{
		User: grant.User, UserName: grant.Name, Account: grant.Account, AccountName: grant.Label,
		System: grant.Account == h.broker.SystemAccount(),
		Tenant: deployments != nil && slices.Contains(deployments.Accounts, grant.Account),
	}, ok
}

// Budget implements [backend.Host].
func (h *consoleHost) Budget(account string) *budget.Account { return h.budgets().Of(account) }

// HasSystemLeafNodes implements [backend.Host].
func (h *consoleHost) HasSystemLeafNodes() bool {
	return h.broker.Sessions().LeafCount(h.broker.SystemAccount()) > 0
}

// Settings implements [backend.Host].
func (h *consoleHost) Settings() backend.Settings {
	o := h.Options()
	c, tls := o.Console, o.Client.TLS
	if c == nil { // a reload is turning logins off
		c = new(config.Console)
	}
	return backend.Settings{
		AllowPlainHTTP: c.AllowPlainHTTP, AllowWithoutClientCert: c.AllowWithoutClientCert,
		ClientCertRequired: tls != nil && (tls.Verify || tls.VerifyAndMap || len(tls.PinnedCerts) > 0),
		SessionLifetime:    c.SessionLifetime, IdleTimeout: c.IdleTimeout, MaxSessions: int(c.MaxSessions),
	}
}

// Audit implements [backend.Host]. The event goes to the system account and to the user's.
func (h *consoleHost) Audit(e *backend.Event) {
	e.Server = h.broker.Name()
	body, err := json.Marshal(e)
	if err != nil {
		h.log.Errorf("Cannot encode the audit event of console action %s by %q: %v", e.Action, e.User, err)
		return
	}
	h.log.Noticef("Console action: %s", body)
	for _, account := range slices.Compact([]string{h.broker.SystemAccount(), e.Account}) {
		if account == "" {
			continue
		}
		err := h.events.Publish(account, backend.EventPrefix+e.Action, "", nil, body)
		if err != nil && !errors.Is(err, broker.ErrClosed) {
			h.log.Warnf("Cannot publish the audit event of a console action in account %q: %v", account, err)
		}
	}
}
