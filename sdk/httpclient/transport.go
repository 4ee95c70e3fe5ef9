package httpclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"net/url"
	"os"
	"sync"

	"github.com/trellismq/trellis/sdk/option/tlsoption"
	"github.com/trellismq/trellis/sdk/textfile/reread"
)

// Transport is an [http.RoundTripper]. It is safe for concurrent use.
type Transport struct {
	template *http.Transport
	files    tlsoption.Files
	source   *reread.Source[*tls.Config]

	mu sync.Mutex // guards byHost
	// byHost has a copy of the template for each host, because a handshake does not tell the callback that verifies it
	// which IP address was dialled.
	byHost map[string]*http.Transport
}

// NewTransport reads the files, and returns a transport with the settings of template, which it then owns.
func NewTransport(template *http.Transport, files tlsoption.Files) (*Transport, error) {
	source, err := files.Open()
	if err != nil {
		return nil, err
	}
	if template.TLSClientConfig == nil {
		template.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	return &Transport{template: template, files: files, source: source, byHost: make(map[string]*http.Transport)}, nil
}

// RoundTrip implements [http.RoundTripper].
func (t *Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	transport := t.forHost(request.URL.Hostname())
	response, err := transport.RoundTrip(request)
	callerGaveUp := request.Context().Err() != nil // a call that several logins share is cancelled, not timed out
	if err != nil && (callerGaveUp || os.IsTimeout(err)) {
		transport.CloseIdleConnections()
	}
	return response, err
}

// Probe connects to the host of a URL as a request would, and closes the connection without sending one.
func (t *Transport) Probe(ctx context.Context, to *url.URL) error {
	address := net.JoinHostPort(to.Hostname(), cmp.Or(to.Port(), defaultPorts[to.Scheme]))
	conn, err := t.forHost(to.Hostname()).NewClientConn(ctx, to.Scheme, address)
	if err != nil {
		return err
	}
	_ = conn.Close() // the connection has worked
	return nil
}

var defaultPorts = map[string]string{"http": "80", "https": "443"}

// CloseIdleConnections closes the connections that carry no request.
func (t *Transport) CloseIdleConnections() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, transport := range t.byHost {
		transport.CloseIdleConnections()
	}
}

func (t *Transport) forHost(host string) *http.Transport {
	t.mu.Lock()
	defer t.mu.Unlock()
	if known := t.byHost[host]; known != nil {
		return known
	}
	transport := t.template.Clone()
	config := transport.TLSClientConfig
	if t.files.Cert != "" {
		config.GetClientCertificate = t.certificate
	}
	if t.files.CA != "" && !config.InsecureSkipVerify {
		config.InsecureSkipVerify = true // RootCAs cannot change, so verify does that work
		config.VerifyConnection = func(state tls.ConnectionState) error {
			return t.source.Use(func(current *tls.Config) error {
				return verify(state.PeerCertificates, cmp.Or(state.ServerName, host), current.RootCAs)
			})
		}
	}
	t.byHost[host] = transport
	return transport
}

// certificate returns the current client certificate. Like crypto/tls, it presents none that the server cannot accept.
func (t *Transport) certificate(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	chosen := new(tls.Certificate)
	err := t.source.Use(func(current *tls.Config) error {
		if request.SupportsCertificate(&current.Certificates[0]) == nil {
			chosen = &current.Certificates[0]
		}
		return nil
	})
	return chosen, err
}

// verify checks a server's chain as crypto/tls does.
func verify(chain []*x509.Certificate, host string, roots *x509.CertPool) error {
	if len(chain) == 0 || host == "" {
		return errors.New("tls: there is no certificate or no host name to verify")
	}
	options := x509.VerifyOptions{Roots: roots, DNSName: host, Intermediates: x509.NewCertPool()}
	for _, intermediate := range chain[1:] {
		options.Intermediates.AddCert(intermediate)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}
