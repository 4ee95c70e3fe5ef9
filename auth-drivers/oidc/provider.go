package oidc

import (
	"context"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/httpclient"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/tlsoption"
)

const (
	maxResponse = 1 << 20 // bytes of a discovery document or key set
	minRSABits  = 2048
)

// provider fetches an issuer's signing keys.
type provider struct {
	issuer  string
	jwksURL string // empty if found by discovery
	client  *http.Client
}

func newProvider(settings *option.Settings) (*provider, error) {
	start, err := providerURL(settings)
	if err != nil {
		return nil, err
	}
	template := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	transport, err := httpclient.NewTransport(template, tlsoption.Files{CA: tlsoption.CAFile.Get(settings)})
	if err != nil {
		return nil, outage.Mark(err) // a file may be being written, and a reload may go on
	}
	return &provider{
		issuer:  issuerOption.Get(settings),
		jwksURL: jwksOption.Get(settings),
		client: &http.Client{Transport: &guard{
			next:      transport,
			start:     start,
			plaintext: tlsoption.AllowPlaintext.Get(settings),
		}},
	}, nil
}

// fetchKeys repeats the discovery each time, so that it follows a key set that moves.
func (p *provider) fetchKeys(ctx context.Context) ([]jose.JSONWebKey, error) {
	location := p.jwksURL
	if location == "" {
		var err error
		location, err = p.discover(ctx)
		if err != nil {
			return nil, fmt.Errorf("discovery: %w", err)
		}
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, location, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Cache-Control", "no-cache")
	response, err := p.client.Do(request)
	if err != nil {
		return nil, redact.Error(err)
	}
	defer response.Body.Close()
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.NewDecoder(response.Body).Decode(&set); err != nil {
		return nil, fmt.Errorf("key set %s: %w", redact.URL(request.URL.String()), err)
	}
	if set.Keys == nil {
		return nil, fmt.Errorf("key set %s has no member \"keys\"", redact.URL(request.URL.String()))
	}
	return signingKeys(set.Keys), nil
}

func (p *provider) discover(ctx context.Context) (string, error) {
	discovered, err := oidc.NewProvider(oidc.ClientContext(ctx, p.client), p.issuer)
	if err != nil {
		return "", err
	}
	var metadata oidc.ProviderConfig
	if err := discovered.Claims(&metadata); err != nil {
		return "", err
	}
	if metadata.JWKSURL == "" {
		return "", errors.New("the document has no jwks_uri")
	}
	return metadata.JWKSURL, nil
}

// signingKeys returns the public signature keys of a set. It skips the others, as RFC 7517 asks.
func signingKeys(set []json.RawMessage) []jose.JSONWebKey {
	var keys []jose.JSONWebKey
	for _, raw := range set {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(raw) != nil || !key.IsPublic() || key.Use != "" && key.Use != "sig" {
			continue
		}
		if public, ok := key.Key.(*rsa.PublicKey); !ok || public.N.BitLen() >= minRSABits {
			keys = append(keys, key)
		}
	}
	return keys
}

// guard applies the plain-text policy and the size limit to every request, including redirects and jwks_uri.
type guard struct {
	next      http.RoundTripper
	start     *url.URL // from the configuration
	plaintext bool     // allow_plaintext
}

func (g *guard) RoundTrip(request *http.Request) (*http.Response, error) {
	local := g.start.Scheme == "http" && tlsoption.IsLoopback(request.URL.Hostname())
	if request.URL.Scheme != "https" && !local && !g.plaintext {
		return nil, errors.New("the provider refers to a URL without TLS, and allow_plaintext is not set")
	}
	response, err := g.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= http.StatusBadRequest {
		response.Body.Close()
		return nil, fmt.Errorf("HTTP status %d", response.StatusCode)
	}
	response.Body = http.MaxBytesReader(nil, response.Body, maxResponse)
	return response, nil
}
