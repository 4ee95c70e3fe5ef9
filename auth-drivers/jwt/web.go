package jwt

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/httpclient"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/tlsoption"
	"github.com/trellismq/trellis/sdk/textfile"
)

// web is the URL resolver. A GET of the base URL and an account key returns the JWT.
type web struct {
	settings string // as JSON
	base     string
	client   *http.Client
	host     host.Host
	notes    *sync.Map
}

// openNote lists a resolver in auth.Notes while it is open.
type openNote struct{ web *web }

// openWeb reads the TLS files, and checks that a server responds at the base URL. A reload that keeps the settings
// depends on neither.
func openWeb(ctx context.Context, r *option.Settings, h host.Host) (*web, error) {
	w := &web{
		settings: string(option.WriteJSON(r.Written()).Text),
		base:     strings.TrimSuffix(urlOption.Get(r), "/") + "/",
		host:     h,
		notes:    auth.Notes(ctx),
	}
	predecessor := w.predecessor()
	transport, err := newTransport(tlsOption.Get(r))
	switch {
	case err == nil:
		w.client = &http.Client{Transport: transport, Timeout: timeoutOption.Get(r)}
	case predecessor != nil:
		h.Log().Warn("The resolver is kept, and will read its files when it can", "error", err)
		w.client = predecessor.client
	default:
		return nil, fmt.Errorf("resolver TLS: %w", err)
	}
	if predecessor == nil {
		if _, err := w.get(ctx, ""); err != nil {
			return nil, err
		}
	}
	w.notes.Store(openNote{w}, true)
	return w, nil
}

// predecessor returns the open resolver with the same settings, which a reload is replacing, or nil.
func (w *web) predecessor() *web {
	for key := range w.notes.Range {
		if open, isResolver := key.(openNote); isResolver && open.web.settings == w.settings {
			return open.web
		}
	}
	return nil
}

// newTransport returns the transport for a tls block, which may be nil. It connects to nothing.
func newTransport(t *option.Settings) (*httpclient.Transport, error) {
	template := &http.Transport{Proxy: http.ProxyFromEnvironment, MaxIdleConns: 10, IdleConnTimeout: 30 * time.Second}
	if t == nil {
		template.ForceAttemptHTTP2 = true
		// A connection that always carries a lookup is never idle, so only a ping ends it when it has gone silent.
		template.HTTP2 = &http.HTTP2Config{SendPingTimeout: 10 * time.Second, PingTimeout: 10 * time.Second}
		return httpclient.NewTransport(template, tlsoption.Files{})
	}
	template.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: insecureOption.Get(t)}
	files := tlsoption.Files{CA: caOption.Get(t), Cert: certOption.Get(t), Key: keyOption.Get(t)}
	return httpclient.NewTransport(template, files)
}

// statusError is an HTTP status other than 200.
type statusError int

func (e statusError) Error() string { return fmt.Sprintf("%d %s", int(e), http.StatusText(int(e))) }

func (w *web) load(ctx context.Context, key string) (string, error) {
	text, err := w.get(ctx, key)
	status, hasStatus := errors.AsType[statusError](err)
	if err == nil || hasStatus && status < http.StatusBadGateway { // other statuses may concern this account alone
		outage.Note(w.notes, nil, w.host.Now())
	} else {
		outage.Note(w.notes, err, w.host.Now())
	}
	if status == http.StatusNotFound {
		return "", fmt.Errorf("%w: %w", auth.ErrUnknownAccount, err)
	}
	return text, err
}

func (w *web) get(ctx context.Context, key string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, w.base+key, nil)
	if err != nil {
		return "", fmt.Errorf("could not fetch <%q>: %w", redact.URL(w.base+key), withoutURL(err))
	}
	response, err := w.client.Do(request)
	if err != nil {
		return "", fmt.Errorf("could not fetch <%q>: %w", redact.URL(w.base+key), withoutURL(err))
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("could not fetch <%q>: %w", redact.URL(w.base+key), statusError(response.StatusCode))
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, jwt.MaxTokenSize+1))
	if err != nil {
		return "", fmt.Errorf("could not fetch <%q>: %w", redact.URL(w.base+key), err)
	}
	text, err := textfile.Decode(body)
	if err != nil {
		return "", fmt.Errorf("could not fetch <%q>: %w", redact.URL(w.base+key), err)
	}
	return string(text), nil
}

// withoutURL strips the URL, which may hold credentials, from an error of the HTTP client.
func withoutURL(err error) error {
	if urlErr, ok := errors.AsType[*url.Error](redact.Error(err)); ok {
		return urlErr.Err
	}
	return err
}

func (*web) save(d *document, _ auth.Origin, inUse bool) (auth.Saved, error) {
	return auth.Saved{Account: d.key, Skipped: !inUse, Changed: inUse}, nil
}

func (*web) list() ([]auth.Kept, error)             { return nil, errors.ErrUnsupported }
func (*web) remove(string, *deletion) (bool, error) { return false, errors.ErrUnsupported }
func (*web) checkDelete() error                     { return errors.ErrUnsupported }
func (*web) shared() bool                           { return false }
func (*web) awaitsSystem() bool                     { return true }

func (w *web) close() error {
	w.notes.Delete(openNote{w})
	w.client.CloseIdleConnections()
	return nil
}
