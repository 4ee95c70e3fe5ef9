package certs

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"

	"golang.org/x/crypto/ocsp"

	"github.com/trellismq/trellis/core/certs/certstest"
)

// Whatever a responder sends or a file holds: what is accepted was signed by the
// authority, about this certificate.
func FuzzReadAnswer(f *testing.F) {
	ca, other := certstest.NewAuthority(f, "root"), certstest.NewAuthority(f, "other")
	pair := ca.Issue(f, certstest.Localhost())
	leaf := pair.Certificate.Leaf
	now := time.Now().Truncate(time.Minute)
	for _, by := range []*certstest.Authority{ca, other} {
		raw, err := ocsp.CreateResponse(by.Certificate, by.Certificate, ocsp.Response{
			Status: ocsp.Good, SerialNumber: leaf.SerialNumber, ThisUpdate: now, NextUpdate: now.Add(time.Hour),
		}, signer(f, by.Pair()))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(raw)
		f.Add(raw[:len(raw)/2])
	}
	f.Add([]byte("0\x03\n\x01\x06"))
	f.Fuzz(func(t *testing.T, raw []byte) {
		a, err := parseResponse(raw, leaf, ca.Certificate)
		if err != nil {
			return
		}
		if a.SerialNumber.Cmp(leaf.SerialNumber) != 0 {
			t.Fatalf("an answer about %s is taken for one about %s", a.SerialNumber, leaf.SerialNumber)
		}
		if err := a.CheckSignatureFrom(ca.Certificate); err != nil {
			t.Fatalf("accepted although %v", err)
		}
	})
}

// Any bytes can stand in an extension; the one that demands a staple is found
// wherever it is among the features.
func FuzzMustStaple(f *testing.F) {
	f.Add([]byte{0x30, 0x03, 0x02, 0x01, 0x05})
	f.Add([]byte{0x30, 0x06, 0x02, 0x01, 0x11, 0x02, 0x01, 0x05})
	f.Add([]byte{0x30, 0x03, 0x02, 0x01, 0x06})
	f.Add([]byte{0x05, 0x00})
	f.Fuzz(func(t *testing.T, value []byte) {
		demands := func(value []byte) bool {
			return mustStaple(&x509.Certificate{Extensions: []pkix.Extension{{Id: extensionFeatures, Value: value}}})
		}
		if len(value) > 120 || !demands(value) {
			return
		}
		if value[0] != 0x30 || int(value[1]) > len(value)-2 {
			t.Fatalf("%x is no sequence and demands a staple", value)
		}
		more := append([]byte{0x30, value[1] + 3, 0x02, 0x01, 0x11}, value[2:]...)
		if !demands(more) {
			t.Fatalf("%x demands a staple, with one feature more it does not", value)
		}
	})
}
