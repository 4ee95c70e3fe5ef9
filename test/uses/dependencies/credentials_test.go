//go:build unix

package dependencies

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/relay"
)

// credentials are files that the servers read, and that a dependency changes together with its own.
type credentials struct {
	t     *testing.T
	dir   string
	files map[string][]byte
	// issue makes new ones, after which the dependency accepts no others.
	issue []func()
}

func newCredentials(t *testing.T) *credentials {
	return &credentials{t: t, dir: t.TempDir(), files: make(map[string][]byte)}
}

func (c *credentials) path(name string) string { return filepath.Join(c.dir, name) }

func (c *credentials) write(name string, text []byte) {
	c.files[name] = text
	must(c.t, os.WriteFile(c.path(name), text, 0o600))
}

func (c *credentials) copy(name, from string) {
	text, err := os.ReadFile(from)
	must(c.t, err)
	c.write(name, text)
}

func (c *credentials) add(issue func()) {
	c.issue = append(c.issue, issue)
	issue()
}

func (c *credentials) renew() {
	for _, issue := range c.issue {
		issue()
	}
}

// cutOff leaves the files as a writer does that has only begun.
func (c *credentials) cutOff() {
	for name := range c.files {
		must(c.t, os.Truncate(c.path(name), 5))
	}
}

// addTLS adds an authority and a client certificate. serve gets the dependency's certificate.
func (c *credentials) addTLS(serve func(*certstest.Authority, *certstest.Pair)) {
	c.add(func() {
		ca := certstest.NewAuthority(c.t, "ca")
		client := ca.Issue(c.t, certstest.Named("CN=broker"))
		c.copy("ca.pem", ca.File)
		c.copy("cert.pem", client.CertFile)
		c.copy("key.pem", client.KeyFile)
		serve(ca, ca.Issue(c.t, certstest.Localhost()))
	})
}

// secure makes relays the TLS servers of a dependency.
func (c *credentials) secure(clients tls.ClientAuthType, relays ...*relay.Faulty) {
	c.addTLS(func(ca *certstest.Authority, own *certstest.Pair) {
		for _, r := range relays {
			r.ServeTLS(&tls.Config{
				Certificates: []tls.Certificate{own.Certificate}, ClientAuth: clients, ClientCAs: ca.Pool(),
			})
		}
	})
}

func (c *credentials) caOption() string { return fmt.Sprintf("ca_file: %q", c.path("ca.pem")) }

func (c *credentials) tlsOptions() string {
	return fmt.Sprintf("%s, cert_file: %q, key_file: %q", c.caOption(), c.path("cert.pem"), c.path("key.pem"))
}
