package jwt

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/textfile"
	"github.com/trellismq/trellis/sdk/textfile/pemfile"
)

// web is the URL resolver. A GET of the base URL and an account key returns the JWT.
type web struct {
	base   string
	client *http.Client
}

// openWeb checks that the server responds at the base URL.
func openWeb(ctx context.Context, r *option.Settings) (*web, error) {
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, MaxIdleConns: 10, IdleConnTimeout: 30 * time.Second,
	}
	if t := tlsOption.Get(r); t != nil {
		verify, err := clientTLS(t)
		if err != nil {
			return nil, fmt.Errorf("resolver TLS: %w", err)
		}
		transport.TLSClientConfig = verify
	}
	w := &web{
		base:   strings.TrimSuffix(urlOption.Get(r), "/") + "/",
		client: &http.Client{Transport: transport, Timeout: timeoutOption.Get(r)},
	}
	if _, err := w.get(ctx, ""); err != nil {
		return nil, err
	}
	return w, nil
}

func clientTLS(t *option.Settings) (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: insecureOption.Get(t)}
	if file := caOption.Get(t); file != "" {
		pem, err := textfile.Read(file)
		if err != nil {
			return nil, err
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("no certificate in %s", file)
		}
	}
	if file := certOption.Get(t); file != "" {
		pair, err := pemfile.LoadX509KeyPair(file, keyOption.Get(t))
		if err != nil {
			return nil, err
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

// statusError is an HTTP status other than 200.
type statusError int

func (e statusError) Error() string { return fmt.Sprintf("%d %s", int(e), http.StatusText(int(e))) }

func (w *web) load(ctx context.Context, key string) (string, error) {
	text, err := w.get(ctx, key)
	var status statusError
	if errors.As(err, &status) && status == http.StatusNotFound {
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
	return string(body), nil
}

// withoutURL strips the URL, which may hold credentials, from an error of the HTTP client.
func withoutURL(err error) error {
	var urlErr *url.Error
	if errors.As(redact.Error(err), &urlErr) {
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
	w.client.CloseIdleConnections()
	return nil
}
