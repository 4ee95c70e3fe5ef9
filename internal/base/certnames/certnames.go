package certnames

import (
	"crypto/x509"

	"github.com/trellismq/trellis/sdk/auth"
)

// Names are the subject of a certificate and its alternative names. No list is nil.
type Names struct {
	Subject    string   `json:"subject"`
	CommonName string   `json:"common_name"`
	DNS        []string `json:"dns"`
	Emails     []string `json:"emails"`
	URIs       []string `json:"uris"`
}

// Of returns the names of a chain's leaf, or nil if the chain is empty.
func Of(chain []*x509.Certificate) *Names {
	if len(chain) == 0 {
		return nil
	}
	leaf := chain[0]
	names := &Names{
		Subject: auth.DistinguishedName(leaf.Subject), CommonName: leaf.Subject.CommonName,
		DNS: append([]string{}, leaf.DNSNames...), Emails: append([]string{}, leaf.EmailAddresses...), URIs: []string{},
	}
	for _, uri := range leaf.URIs {
		names.URIs = append(names.URIs, uri.String())
	}
	return names
}
