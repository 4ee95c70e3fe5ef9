package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"time"
)

var errNoIssuer = errors.New("no issuers found: the issuing CA is neither in the certificate file nor in ca_file")

// issuerOf finds the issuer of a server certificate in its chain, or else among authorities; nil means the system's.
func issuerOf(c *tls.Certificate, authorities *x509.CertPool) (*x509.Certificate, error) {
	links := x509.NewCertPool()
	for _, der := range c.Certificate[1:] {
		link, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, err
		}
		if c.Leaf.CheckSignatureFrom(link) == nil {
			return link, nil
		}
		links.AddCert(link)
	}
	// Also try a time at which the certificate was valid: its expiry is for clients to check.
	for _, at := range []time.Time{{}, c.Leaf.NotBefore} {
		chains, err := c.Leaf.Verify(x509.VerifyOptions{
			Roots:         authorities,
			Intermediates: links,
			CurrentTime:   at,
			KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
		})
		if err == nil && len(chains[0]) > 1 {
			return chains[0][1], nil
		}
	}
	return nil, errNoIssuer
}
