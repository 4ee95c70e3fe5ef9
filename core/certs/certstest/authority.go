package certstest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"
	"time"
)

// year is how long before and after now authorities and, by default, leaves are valid. That leaves room for tests that
// move the clock.
const year = 365 * 24 * time.Hour

// Authority signs certificates. Its methods may be called from any goroutine.
type Authority struct {
	Certificate *x509.Certificate
	// File is the path of the certificate in PEM, for ca_file.
	File string

	key     crypto.Signer
	above   []*x509.Certificate // intermediate authorities up to the root, this one first; empty for a root
	dir     string
	serials *atomic.Int64 // shared by a root and its intermediates
}

// NewAuthority makes a self-signed authority.
func NewAuthority(tb testing.TB, commonName string) *Authority {
	tb.Helper()
	a := &Authority{dir: tb.TempDir(), serials: new(atomic.Int64)}
	template := authorityTemplate(commonName, a.serial())
	a.complete(tb, template, template, nil)
	return a
}

// Below makes an intermediate authority signed by a. Certificates that it issues include the chain, so peers need only
// the root. responder, if not empty, is the OCSP URL for the intermediate's own status.
func (a *Authority) Below(tb testing.TB, commonName, responder string) *Authority {
	tb.Helper()
	b := &Authority{dir: tb.TempDir(), serials: a.serials}
	template := authorityTemplate(commonName, b.serial())
	if responder != "" {
		template.OCSPServer = []string{responder}
	}
	b.complete(tb, template, a.Certificate, a.key)
	b.above = append([]*x509.Certificate{b.Certificate}, a.above...)
	return b
}

func authorityTemplate(commonName string, serial *big.Int) *x509.Certificate {
	return &x509.Certificate{
		SerialNumber:          serial,
		Subject:               pkix.Name{CommonName: commonName, Organization: []string{"Tests"}},
		NotBefore:             time.Now().Add(-year),
		NotAfter:              time.Now().Add(year),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign | x509.KeyUsageDigitalSignature,
		BasicConstraintsValid: true,
		IsCA:                  true,
	}
}

// complete creates the authority's key and certificate. Without a signer, it is self-signed.
func (a *Authority) complete(tb testing.TB, template, issuer *x509.Certificate, signer crypto.Signer) {
	tb.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		tb.Fatal(err)
	}
	if signer == nil {
		signer = key
	}
	a.key = key
	a.Certificate = sign(tb, template, issuer, key.Public(), signer)
	a.File = filepath.Join(a.dir, "ca.pem")
	write(tb, a.File, certificatePEM(a.Certificate.Raw))
}

func (a *Authority) serial() *big.Int { return big.NewInt(a.serials.Add(1)) }

// Pair returns the authority's own certificate and key, for a Responder.
func (a *Authority) Pair() *Pair {
	return &Pair{
		Certificate: tls.Certificate{Certificate: [][]byte{a.Certificate.Raw}, PrivateKey: a.key, Leaf: a.Certificate},
		CertFile:    a.File,
	}
}

// Pool returns a pool with only this authority.
func (a *Authority) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(a.Certificate)
	return pool
}

// Client returns the configuration of a client of localhost that trusts this authority. pair, if not nil, is its client
// certificate, which it presents regardless of the CAs that the server accepts.
func (a *Authority) Client(pair *Pair) *tls.Config {
	c := &tls.Config{RootCAs: a.Pool(), ServerName: "localhost"}
	if pair != nil {
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &pair.Certificate, nil
		}
	}
	return c
}

// Issue signs a certificate and writes it and its key to files of their own.
func (a *Authority) Issue(tb testing.TB, l Leaf) *Pair {
	tb.Helper()
	template := l.template(tb)
	template.SerialNumber = a.serial()
	key := l.newKey(tb)
	leaf := sign(tb, template, a.Certificate, key.Public(), a.key)
	pair := &Pair{Certificate: tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}}
	for _, c := range a.above {
		pair.Certificate.Certificate = append(pair.Certificate.Certificate, c.Raw)
	}
	name := filepath.Join(a.dir, "leaf-"+strconv.FormatInt(leaf.SerialNumber.Int64(), 10))
	pair.CertFile, pair.KeyFile = name+".pem", name+"-key.pem"
	pair.writeTo(tb, pair.CertFile, pair.KeyFile)
	return pair
}

func sign(
	tb testing.TB, template, issuer *x509.Certificate, key crypto.PublicKey, signer crypto.Signer,
) *x509.Certificate {
	tb.Helper()
	der, err := x509.CreateCertificate(rand.Reader, template, issuer, key, signer)
	if err != nil {
		tb.Fatal(err)
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		tb.Fatal(err)
	}
	return certificate
}
