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

// Fields are cert_file and key_file as a tls block has them.
func (p *Pair) Fields() string {
	return fmt.Sprintf("cert_file: %q, key_file: %q", p.CertFile, p.KeyFile)
}

// Pin is the sum of the public key as pinned_certs writes it.
func (p *Pair) Pin() string {
	sum := sha256.Sum256(p.Certificate.Leaf.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:])
}

// Renew puts another pair into the files of this one, as whoever renews
// certificates does.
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

// write replaces a file as a whole: a server that reads it at that moment finds
// the old or the new contents.
func write(tb testing.TB, file string, contents []byte) {
	tb.Helper()
	if err := fsync.WriteShared(file, contents); err != nil {
		tb.Fatal(err)
	}
}
