package transport

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/netip"
	"os"
	"strings"

	"github.com/trellismq/trellis/sdk/option"
)

// The options of a connection to a provider.
var (
	CAFile = option.Text("ca_file").
		Doc("PEM file of the authorities that may sign the provider's certificate; default: the system's.")
	AllowPlaintext = option.Switch("allow_plaintext").
			Doc("Allow connections without TLS to hosts other than loopback.")
)

// IsLoopback reports whether host is "localhost" or a loopback address. It does not resolve names.
func IsLoopback(host string) bool {
	addr, err := netip.ParseAddr(host)
	return err == nil && addr.IsLoopback() || strings.EqualFold(host, "localhost")
}

// TLSConfig returns the client configuration for settings whose table holds CAFile.
func TLSConfig(settings *option.Settings) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	path := CAFile.Get(settings)
	if path == "" {
		return config, nil
	}
	pem, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("ca_file: %w", err)
	}
	config.RootCAs = x509.NewCertPool()
	// Concatenated files can have a byte order mark before any certificate.
	if !config.RootCAs.AppendCertsFromPEM(bytes.ReplaceAll(pem, []byte("\ufeff"), nil)) {
		return nil, fmt.Errorf("ca_file: %s contains no PEM certificate", path)
	}
	return config, nil
}
