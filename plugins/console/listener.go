package console

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/httpserver"
	"github.com/trellismq/trellis/plugins/console/internal/backend"
	"github.com/trellismq/trellis/plugins/console/internal/pages"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
)

// consoleReadTimeout bounds the reading of a request on the console's port, and the wait for the next one.
const consoleReadTimeout = time.Minute

// consoleListener owns the console's own port, which has none of the monitoring endpoints.
type consoleListener struct {
	*consoleHost
	server *httpserver.Server
	tls    atomic.Pointer[tls.Config] // nil without TLS
}

func consoleListenerEnabled(o *config.Options) bool {
	return o.Console != nil && o.Console.Listen.Port != 0
}

func listenerComponent(h *consoleHost) module.Component {
	l := &consoleListener{consoleHost: h}
	return module.Component{
		Name: "console listener", Enabled: consoleListenerEnabled, Start: l.start, Stop: l.stop,
		Prepare: func(_ context.Context, _, next *config.Options) (config.Change, error) {
			secure := l.tlsConfig(next)
			return module.OnCommit(func() { l.tls.Store(secure) }), nil
		},
	}
}

// validate refuses console options that the server cannot run with. active is nil at the start.
func validate(o, active *config.Options) error {
	c := cmp.Or(o.Console, new(config.Console))
	if active != nil { // the option table does not look into a block that is added or removed
		old := cmp.Or(active.Console, new(config.Console))
		if old.Listen != c.Listen || (old.TLS == nil) != (c.TLS == nil) {
			return errors.New("config reload not supported for the console's listener: a change of listen, " +
				"or adding or removing tls, needs a restart")
		}
	}
	switch t := c.TLS; {
	case c.Listen.Port < -1 || c.Listen.Port > 65535 || c.Listen.Port == 0 && c.Listen.Host != "":
		return fmt.Errorf("the console's listen needs a port from 1 to 65535, or -1 for any, got %d", c.Listen.Port)
	case t == nil:
	case c.Listen.Port == 0:
		return errors.New("the tls block of console needs listen; for TLS on the monitoring port, use https")
	case t.Store.Name == "" && len(t.Certificates) == 0:
		return errors.New("the tls block of console needs cert_file and key_file")
	case t.VerifyAndMap:
		return errors.New("the tls block of console cannot have verify_and_map: a certificate does not log in there")
	}
	return nil
}

func (l *consoleListener) tlsConfig(o *config.Options) *tls.Config {
	if o.Console.TLS == nil {
		return nil
	}
	return l.Certificates().Config(o.Console.TLS)
}

func (l *consoleListener) start(ctx context.Context, o *config.Options) error {
	c := o.Console
	host := cmp.Or(c.Listen.Host, o.Client.Host)
	listener, err := l.Listen(ctx, "tcp", net.JoinHostPort(host, strconv.FormatInt(max(c.Listen.Port, 0), 10)))
	if err != nil {
		return fmt.Errorf("cannot listen on the console's port: %w", err)
	}
	options := httpserver.Options{
		Name: "Console", ReadTimeout: consoleReadTimeout, Errorf: l.Logger.Errorf,
		Handler: pages.Standalone(http.HandlerFunc(l.serveAPI)),
	}
	scheme, bound := "http", listener.Addr().(*net.TCPAddr)
	if c.TLS != nil {
		scheme = "https"
		l.tls.Store(l.tlsConfig(o))
		options.TLS = &tls.Config{
			MinVersion:         tls.VersionTLS12,
			GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return l.tls.Load(), nil },
		}
	} else if !c.AllowPlainHTTP && !bound.IP.IsLoopback() {
		l.Logger.Warnf("The console's port has no tls block, so logins work only from this machine")
	}
	l.server = httpserver.Serve(listener, options)
	l.Logger.Noticef("Listening for console logins on %s://%s", scheme,
		net.JoinHostPort(host, strconv.Itoa(bound.Port)))
	return nil
}

func (l *consoleListener) serveAPI(w http.ResponseWriter, r *http.Request) {
	if b := l.backend.Load(); b != nil {
		b.ServeStandalone(w, r)
	} else {
		backend.ServeUnavailable(w)
	}
}

func (l *consoleListener) stop(ctx context.Context) {
	if l.server == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, wiring.DrainTimeout)
	defer cancel()
	l.server.Close(ctx)
}
