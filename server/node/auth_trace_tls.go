package node

import (
	"crypto/tls"
	"crypto/x509"
	"errors"

	"github.com/trellismq/trellis/core/certs"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/sdk/auth"
)

// This file stands in for the TLS handshake of a login that is only tried.

func (t loginTracer) asksForCertificate() bool {
	block := t.options.Client.TLS
	return block != nil && (block.Verify || block.VerifyOptional)
}

// tlsWarning says what a real handshake would do differently, or returns "".
func (t loginTracer) tlsWarning(login observe.Login) string {
	block, presented := t.options.Client.TLS, len(login.Certificates) > 0
	switch {
	case presented && !t.asksForCertificate():
		return "the client port asks for no certificate, so the authenticators do not get it"
	case presented && t.certificates == nil && block.OCSPPeer != nil:
		return "only a running server checks whether the certificate is revoked"
	case !presented && block != nil && block.Verify && !t.options.Client.AllowNonTLS:
		return "the client port also requires a certificate: give --tlscert and --tlskey"
	}
	return ""
}

// tlsState verifies a client's certificates as the client port does. It returns nil if the port would get none.
func (t loginTracer) tlsState(chain [][]byte) (_ *auth.TLSState, err error) {
	if len(chain) == 0 || !t.asksForCertificate() {
		return nil, nil
	}
	block := t.options.Client.TLS
	listener := &tls.Config{ClientCAs: block.CAs}
	if t.certificates != nil {
		listener = t.certificates.Config(block)
	}
	if listener == nil {
		return nil, errors.New("the server is reloading its certificates; try again")
	}
	state, err := verifyClientChain(chain, listener.ClientCAs)
	if err != nil {
		return nil, err
	}
	if len(block.PinnedCerts) > 0 && !certs.Pinned(&state, block.PinnedCerts) {
		return nil, errors.New("the certificate is not in pinned_certs")
	}
	if listener.VerifyConnection != nil {
		err = listener.VerifyConnection(state)
	}
	return &auth.TLSState{
		PeerCertificates: state.VerifiedChains[0], MapUser: block.VerifyAndMap,
		Version: tls.VersionTLS13, Cipher: tls.TLS_AES_128_GCM_SHA256,
	}, err
}

func verifyClientChain(chain [][]byte, roots *x509.CertPool) (state tls.ConnectionState, err error) {
	intermediates := x509.NewCertPool()
	for _, der := range chain {
		certificate, err := x509.ParseCertificate(der)
		if err != nil {
			return state, err
		}
		intermediates.AddCert(certificate)
		state.PeerCertificates = append(state.PeerCertificates, certificate)
	}
	state.VerifiedChains, err = state.PeerCertificates[0].Verify(x509.VerifyOptions{
		Roots: roots, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return state, err
}
