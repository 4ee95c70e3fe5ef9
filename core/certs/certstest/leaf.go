package certstest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"net"
	"net/url"
	"testing"
	"time"
)

// Leaf describes a server or client certificate. The zero value is valid now and has no names.
type Leaf struct {
	// Subject lists the parts, most specific first: "CN=www", "O=Org". A multi-valued part joins its attributes with
	// "+". See subjectTypes for the types.
	Subject   []string
	Emails    []string
	DNS       []string
	URIs      []string
	Addresses []string // IP addresses
	// NotBefore and NotAfter default to a year before and after now.
	NotBefore, NotAfter time.Time
	// Responder is the certificate's OCSP URL. MustStaple adds the must-staple extension.
	Responder  string
	MustStaple bool
	// RSA selects an RSA key instead of an ECDSA one.
	RSA bool
}

// Localhost is the certificate of a server that tests run.
func Localhost() Leaf {
	return Leaf{Subject: []string{"CN=localhost"}, DNS: []string{"localhost"}, Addresses: []string{"127.0.0.1", "::1"}}
}

// Expired is like Localhost, but expired a day ago.
func Expired() Leaf {
	l := Localhost()
	l.NotAfter = time.Now().Add(-24 * time.Hour)
	return l
}

// Named is the certificate of a client with this subject and nothing else.
func Named(subject ...string) Leaf { return Leaf{Subject: subject} }

// extensionFeature is the must-staple extension: TLS feature 5 (RFC 7633).
var extensionFeature = pkix.Extension{
	Id:    asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 24},
	Value: []byte{0x30, 0x03, 0x02, 0x01, 0x05},
}

func (l Leaf) template(tb testing.TB) *x509.Certificate {
	tb.Helper()
	t := &x509.Certificate{
		RawSubject:            subject(tb, l.Subject),
		EmailAddresses:        l.Emails,
		DNSNames:              l.DNS,
		NotBefore:             l.NotBefore,
		NotAfter:              l.NotAfter,
		KeyUsage:              x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
	}
	if t.NotBefore.IsZero() {
		t.NotBefore = time.Now().Add(-year)
	}
	if t.NotAfter.IsZero() {
		t.NotAfter = time.Now().Add(year)
	}
	for _, text := range l.URIs {
		u, err := url.Parse(text)
		if err != nil {
			tb.Fatal(err)
		}
		t.URIs = append(t.URIs, u)
	}
	for _, text := range l.Addresses {
		t.IPAddresses = append(t.IPAddresses, net.ParseIP(text))
	}
	if l.Responder != "" {
		t.OCSPServer = []string{l.Responder}
	}
	if l.MustStaple {
		t.ExtraExtensions = append(t.ExtraExtensions, extensionFeature)
	}
	return t
}

func (l Leaf) newKey(tb testing.TB) crypto.Signer {
	tb.Helper()
	var key crypto.Signer
	var err error
	if l.RSA {
		key, err = rsa.GenerateKey(rand.Reader, 2048)
	} else {
		key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	}
	if err != nil {
		tb.Fatal(err)
	}
	return key
}
