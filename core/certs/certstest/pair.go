package certstest

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"testing"

	"github.com/trellismq/trellis/internal/base/fsync"
)

// Pair is a certificate with its key, loaded and in files.
type Pair struct {
	Certificate tls.Certificate // Leaf is set
	CertFile    string          // PEM: the leaf and the authorities below the root
	KeyFile     string
}

// Fields returns cert_file and key_file in the syntax of a tls block.
func (p *Pair) Fields() string {
	return fmt.Sprintf("cert_file: %q, key_file: %q", p.CertFile, p.KeyFile)
}

// Pin returns the digest of the public key, for pinned_certs.
func (p *Pair) Pin() string {
	sum := sha256.Sum256(p.Certificate.Leaf.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:])
}

// Renew overwrites this pair's files with another pair, as a certificate renewal does.
func (p *Pair) Renew(tb testing.TB, with *Pair) {
	tb.Helper()
	with.writeTo(tb, p.CertFile, p.KeyFile)
	p.Certificate = with.Certificate
}

func (p *Pair) writeTo(tb testing.TB, certFile, keyFile string) {
	tb.Helper()
	key, err := x509.MarshalPKCS8PrivateKey(p.Certificate.PrivateKey)
	if err != nil {
		tb.Fatal(err)
	}
	write(tb, certFile, certificatePEM(p.Certificate.Certificate...))
	write(tb, keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
}

func certificatePEM(chain ...[]byte) []byte {
	var text []byte
	for _, der := range chain {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return text
}

// write replaces a file atomically.
func write(tb testing.TB, file string, contents []byte) {
	tb.Helper()
	if err := fsync.WriteShared(file, contents); err != nil {
		tb.Fatal(err)
	}
}
