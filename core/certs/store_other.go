//go:build !windows

package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"

	"github.com/trellismq/trellis/core/config"
)

// errNoStore has the same text as the configuration's error.
var errNoStore = errors.New("cert_store not compatible with current operating system")

// loadStored refuses: only Windows has certificate stores.
func loadStored(*config.CertStore) (tls.Certificate, *x509.CertPool, error) {
	return tls.Certificate{}, nil, errNoStore
}
