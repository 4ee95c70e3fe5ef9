package certs

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"slices"

	"github.com/trellismq/trellis/core/config"
)

// ownCertificate is a certificate that the server presents.
type ownCertificate struct {
	tls.Certificate
	staple *staple // nil without stapling
}

// clientConfig makes the configuration of the client listener. peers is nil when
// clients' certificates are not checked for revocation.
func clientConfig(
	block *config.TLS, certificates []ownCertificate, authorities *x509.CertPool, peers *peerCheck,
) *tls.Config {
	c := &tls.Config{
		MinVersion:       uint16(block.MinVersion),
		CipherSuites:     block.CipherSuites,
		CurvePreferences: block.Curves,
		ClientCAs:        authorities,
		// Always use full-size records: small ones help only incremental rendering of web pages.
		DynamicRecordSizingDisabled: true,
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			return choose(certificates, hello)
		},
	}
	if block.Verify {
		c.ClientAuth = tls.RequireAndVerifyClientCert
	} else if block.VerifyOptional {
		c.ClientAuth = tls.VerifyClientCertIfGiven
	}
	pinned := block.PinnedCerts
	if len(pinned) > 0 || peers != nil {
		c.VerifyConnection = func(state tls.ConnectionState) error {
			if len(pinned) > 0 && !Pinned(&state, pinned) {
				return errNotPinned
			}
			if peers != nil {
				return peers.verify(state.VerifiedChains)
			}
			return nil
		}
	}
	return c
}

// monitoringConfig derives the configuration of HTTPS monitoring from that of the client listener. It requests no
// client certificate unless those are checked for revocation.
func monitoringConfig(client *tls.Config, peers *peerCheck) *tls.Config {
	c := client.Clone()
	c.VerifyConnection = nil
	if peers == nil {
		c.ClientAuth = tls.NoClientCert
		return c
	}
	c.VerifyConnection = func(state tls.ConnectionState) error { return peers.verify(state.VerifiedChains) }
	return c
}

var errNoCertificate = errors.New("no certificates are configured")

// choose returns the first certificate that the client supports and that matches its server name. Otherwise it returns
// the first one, so that the client reports the mismatch.
func choose(certificates []ownCertificate, hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if len(certificates) == 0 {
		return nil, errNoCertificate
	}
	chosen := &certificates[0]
	if len(certificates) > 1 {
		supported := func(c ownCertificate) bool { return hello.SupportsCertificate(&c.Certificate) == nil }
		if i := slices.IndexFunc(certificates, supported); i >= 0 {
			chosen = &certificates[i]
		}
	}
	return chosen.stapled(), nil
}

// stapled returns the certificate with its current staple, if it has one.
func (c *ownCertificate) stapled() *tls.Certificate {
	if c.staple == nil {
		return &c.Certificate
	}
	stapled := c.Certificate
	stapled.OCSPStaple = c.staple.current()
	return &stapled
}

var errNotPinned = errors.New("certificate not pinned")

// Pinned reports whether the peer's certificate has one of the public keys whose
// lower-case hex SHA-256 sums are given. A peer without a certificate has none.
func Pinned(state *tls.ConnectionState, sums []string) bool {
	if state == nil || len(state.PeerCertificates) == 0 {
		return false
	}
	sum := sha256.Sum256(state.PeerCertificates[0].RawSubjectPublicKeyInfo)
	return slices.Contains(sums, hex.EncodeToString(sum[:]))
}
