package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/console/internal/backend"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/sdk/auth"
)

// consoleHost is the server as the console's backend sees it.
type consoleHost struct {
	wiring.Host
	backend atomic.Pointer[backend.Backend] // nil while the console has no logins
	// events is set by the first start, and kept while reloads turn logins off and on.
	events  *broker.Service
	traffic backend.Traffic // of all sessions since the server's start
}

func consoleLoginEnabled(o *config.Options) bool { return o.Console != nil && o.Console.Login }

func (h *consoleHost) component() module.Component {
	enabled := func(o *config.Options) bool { return consoleLoginEnabled(o) || consoleListenerEnabled(o) }
	return module.Component{Name: "console", Enabled: enabled, Start: h.start, Stop: h.stop}
}

func (h *consoleHost) start(_ context.Context, o *config.Options) error {
	if !hasConsole(o) {
		h.Logger.Warnf("The console's logins are on, but it has no port: set listen, https or http")
	}
	if h.events == nil {
		events, err := h.Broker().NewService(broker.ServiceOptions{Name: "console", Handle: func(*broker.Message) {}})
		if err != nil {
			return fmt.Errorf("cannot start the console's logins: %w", err)
		}
		h.events = events
	}
	h.backend.Store(backend.New(h, h.Clock, &h.traffic))
	return nil
}

func (h *consoleHost) stop(context.Context) {
	if b := h.backend.Swap(nil); b != nil {
		b.Close()
	}
}

// serveConsoleAPI passes a request on the monitoring port to the current backend.
func (h *consoleHost) serveConsoleAPI(w http.ResponseWriter, r *http.Request) {
	switch b := h.backend.Load(); {
	case !consoleLoginEnabled(h.Options()):
		backend.ServeDisabled(w, r)
	case b == nil:
		backend.ServeUnavailable(w)
	default:
		b.ServeHTTP(w, r)
	}
}

// Connect implements [backend.Host]. The backend demands a secret where a client would need a certificate.
func (h *consoleHost) Connect(remote netip.AddrPort) (net.Conn, error) {
	if !h.Serving() {
		return nil, module.ErrNotAccepting
	}
	caller := module.Caller{Remote: remote, Type: auth.Standard, IgnoreTLS: true}
	return h.Contract().ForCaller(caller).InProcessConn()
}

// Identify implements [backend.Host].
func (h *consoleHost) Identify(clientID uint64) (backend.Identity, bool) {
	client, open := h.Broker().Client(clientID)
	if !open {
		return backend.Identity{}, false
	}
	grant, ok := client.Grant()
	return backend.Identity{
		User: grant.User, UserName: grant.Name, Account: grant.Account, AccountName: grant.Label,
		System: grant.Account == h.Broker().SystemAccount(),
		Tenant: configured.MayDeploy(h.Options(), grant.Account),
	}, ok
}

// LacksRight implements [backend.Host].
func (h *consoleHost) LacksRight(clientID uint64, domain, operation string) bool {
	client, open := h.Broker().Client(clientID)
	if !open {
		return false
	}
	grant, _ := client.Grant()
	if grant.Permissions == nil || len(grant.Permissions.Rights) == 0 {
		return false
	}
	// The server may map a request into the account's domain or out of it, before it applies the permissions.
	return !slices.ContainsFunc([]string{domain, "", grant.Permissions.Holder.Domain}, func(judged string) bool {
		allowed, err := client.Authorize(auth.Publish, api.Subject(judged, operation))
		return allowed || err != nil
	})
}

// Budget implements [backend.Host].
func (h *consoleHost) Budget(account string) *budget.Account { return h.Budgets().Of(account) }

// HasSystemAccount implements [backend.Host].
func (h *consoleHost) HasSystemAccount() bool { return h.Broker().SystemAccount() != "" }

// PermitTrace implements [backend.Host].
func (h *consoleHost) PermitTrace(clientID uint64, destination string) (revoke func()) {
	return contract.Of(h.Broker()).PermitTrace(clientID, destination)
}

// HasSystemLeafNodes implements [backend.Host].
func (h *consoleHost) HasSystemLeafNodes() bool {
	return h.Broker().Sessions().LeafCount(h.Broker().SystemAccount()) > 0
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
	e.Server = h.Broker().Name()
	body, err := json.Marshal(e)
	if err != nil {
		h.Logger.Errorf("Cannot encode the audit event of console action %s by %q: %v", e.Action, e.User, err)
		return
	}
	h.Logger.Noticef("Console action: %s", body)
	for _, account := range slices.Compact([]string{h.Broker().SystemAccount(), e.Account}) {
		if account == "" {
			continue
		}
		err := h.events.Publish(account, backend.EventPrefix+e.Action, "", nil, body)
		if err != nil && !errors.Is(err, broker.ErrClosed) {
			h.Logger.Warnf("Cannot publish the audit event of a console action in account %q: %v", account, err)
		}
	}
}
