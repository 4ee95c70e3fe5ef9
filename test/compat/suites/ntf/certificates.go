package ntf

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/synadia-io/orbit.go/ntf/api"
)

// certificates are the files of a server that speaks TLS, and how it does.
type certificates struct {
	Server, Key, CA string
	Mutual          bool
	HandshakeFirst  bool
	Timeout         float64 // seconds
}

// identity is a certificate and its key.
type identity struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// secure makes certificates for a server that is to speak TLS and returns what its clients need; nil if it is not.
func (d *description) secure(o *api.TLSOptions) (*api.TLSMaterial, error) {
	if o == nil {
		return nil, nil
	}
	names := o.SANs
	if len(names) == 0 {
		names = []string{"localhost", "127.0.0.1", "::1"}
	}
	ca, errCA := issue(nil, "authority")
	server, errServer := issue(ca, "server", names...)
	client, errClient := issue(ca, "client")
	if err := errors.Join(errCA, errServer, errClient); err != nil {
		return nil, err
	}
	d.TLS = &certificates{
		Server: filepath.Join(d.Dir, "server.pem"), Key: filepath.Join(d.Dir, "server.key"), CA: filepath.Join(d.Dir, "ca.pem"),
		Mutual: o.Mode != api.TLSModeServer, HandshakeFirst: o.HandshakeFirst, Timeout: cmp.Or(o.Timeout, 2),
	}
	material := &api.TLSMaterial{CAPEM: ca.certificatePEM()}
	if d.TLS.Mutual {
		material.ClientCertPEM, material.ClientKeyPEM = client.certificatePEM(), client.keyPEM()
	}
	return material, errors.Join(
		os.WriteFile(d.TLS.Server, []byte(server.certificatePEM()), 0o600),
		os.WriteFile(d.TLS.Key, []byte(server.keyPEM()), 0o600),
		os.WriteFile(d.TLS.CA, []byte(material.CAPEM), 0o600),
	)
}

// issue makes a certificate that the authority signs, or a new authority when there is none. Names are host names and addresses.
func issue(by *identity, subject string, names ...string) (*identity, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	wanted := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: subject},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, name := range names {
		if address := net.ParseIP(name); address != nil {
			wanted.IPAddresses = append(wanted.IPAddresses, address)
		} else {
			wanted.DNSNames = append(wanted.DNSNames, name)
		}
	}
	if by == nil {
		wanted.IsCA, wanted.BasicConstraintsValid, wanted.KeyUsage = true, true, x509.KeyUsageCertSign
		by = &identity{certificate: wanted, key: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, wanted, by.certificate, key.Public(), by.key)
	if err != nil {
		return nil, err
	}
	certificate, err := x509.ParseCertificate(der)
	return &identity{certificate: certificate, key: key}, err
}

func (i *identity) certificatePEM() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: i.certificate.Raw}))
}

func (i *identity) keyPEM() string {
	der, err := x509.MarshalPKCS8PrivateKey(i.key)
	if err != nil {
		panic(err) // it was made here, of a kind that can be written
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}
