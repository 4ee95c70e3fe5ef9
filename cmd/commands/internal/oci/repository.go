package oci

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/errcode"
	"oras.land/oras-go/v2/registry/remote/retry"

	"github.com/trellismq/trellis/sdk/textfile"
)

// Scheme begins a reference on the command line.
const Scheme = "oci://"

const (
	// responseTimeout is how long a registry may take to begin a response.
	responseTimeout = 30 * time.Second
	// transferTimeout bounds a whole push or pull.
	transferTimeout = 10 * time.Minute
)

// Options say how a registry is reached.
type Options struct {
	// PlainHTTP turns TLS off. A registry on a loopback address does not need it.
	PlainHTTP bool
	// CAFile has PEM certificates that are trusted beside those of the system.
	CAFile string
}

// Repository is a repository in a registry, with a tag or a digest.
type Repository struct {
	remote *remote.Repository
	client *http.Client
}

// Open parses a reference, with or without [Scheme]. The default tag is latest. It sends no request.
func Open(reference string, options Options) (*Repository, error) {
	name := strings.TrimPrefix(reference, Scheme)
	if strings.Contains(strings.Replace(name, "@sha256:", "", 1), "@") {
		// The reference is not shown, because it may have a password.
		return nil, errors.New("a reference may have @ only in @sha256:DIGEST; credentials come from docker login")
	}
	repository, err := remote.NewRepository(name)
	if err != nil {
		return nil, fmt.Errorf("%q: %w; expected %sHOST/REPOSITORY:TAG", reference, err, Scheme)
	}
	transport, err := newTransport(options.CAFile)
	if err != nil {
		return nil, err
	}
	repository.Reference.Reference = repository.Reference.ReferenceOrDefault()
	repository.PlainHTTP = options.PlainHTTP
	repository.ReferrerListMaxPages = maxReferrers
	repository.MaxMetadataBytes = maxReferrersPage
	repository.Client = &auth.Client{
		Client:     &http.Client{Transport: referrersTransport{retry.NewTransport(transport)}},
		Header:     http.Header{"User-Agent": {"trellis"}},
		Cache:      auth.NewCache(),
		Credential: dockerCredential,
	}
	return &Repository{remote: repository, client: &http.Client{Transport: transport}}, nil
}

func newTransport(caFile string) (*http.Transport, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.ResponseHeaderTimeout = responseTimeout
	if caFile == "" {
		return transport, nil
	}
	certificates, err := textfile.Read(caFile)
	if err != nil {
		return nil, err
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if !roots.AppendCertsFromPEM(certificates) {
		return nil, fmt.Errorf("%s has no PEM certificate", caFile)
	}
	transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	return transport, nil
}

// String returns the reference.
func (r *Repository) String() string { return Scheme + r.remote.Reference.String() }

// Pinned returns the reference to a manifest by its digest, without [Scheme], as cosign takes it.
func (r *Repository) Pinned(digest string) string {
	return r.remote.Reference.Registry + "/" + r.remote.Reference.Repository + "@" + digest
}

// chooseProtocol switches to plain HTTP if the registry is on this machine and does not speak TLS, as Docker does.
func (r *Repository) chooseProtocol(ctx context.Context) {
	probe := url.URL{Scheme: "https", Host: r.remote.Reference.Host(), Path: "/v2/"}
	address, _ := netip.ParseAddr(probe.Hostname()) // a name gives the zero address
	if r.remote.PlainHTTP || probe.Hostname() != "localhost" && !address.IsLoopback() {
		return
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, probe.String(), nil)
	if err != nil {
		return
	}
	response, err := r.client.Do(request)
	if err == nil {
		response.Body.Close()
	}
	// Any other failure recurs in the first real request.
	r.remote.PlainHTTP = errors.Is(err, http.ErrSchemeMismatch)
}

// explain adds the reference to an error, and what the user can do about it.
func (r *Repository) explain(err error) error {
	var refused *errcode.ErrorResponse
	unauthorized := errors.As(err, &refused) && refused.StatusCode == http.StatusUnauthorized
	switch {
	case unauthorized, errors.Is(err, auth.ErrBasicCredentialNotFound):
		return fmt.Errorf("%s: unauthorized; log in with docker login or oras login: %w", r, err)
	case errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("%s: the registry does not use TLS; --plain-http allows that", r)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("%s: %w; --registry-ca names a CA to trust", r, err)
	}
	return fmt.Errorf("%s: %w", r, err)
}
