package http

import (
	"crypto/tls"
	"fmt"
	"net/url"
	"strings"
	"unicode"

	"github.com/trellismq/trellis/auth-drivers/internal/transport"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/textfile"
)

const largestMaxResponse = 16 << 20

var (
	urlOption = option.Text("url").Required().ShowAs(redact.URL).
			Doc("https:// or http:// URL to which credentials are posted.")
	secretOption = option.Text("secret").Secret().
			Doc("Bearer token by which the service recognizes the server.").
			Check(func(n *option.Node, secret string) {
			if secret == "" || strings.ContainsFunc(secret, unicode.IsControl) {
				n.Errorf("secret must be one line of text, and not be empty")
			}
		})
	certOption = option.Text("cert_file").
			Doc("PEM file of a client certificate.")
	keyOption = option.Text("key_file").
			Doc("PEM file of its private key.")
	maxResponseOption = option.Size("max_response").Default(64 << 10).
				Doc("Largest body of a response.").
				Check(func(n *option.Node, size int64) {
			if size < 1 || size > largestMaxResponse {
				n.Errorf("max_response must be between 1 and %d bytes", largestMaxResponse)
			}
		})
	requireResultOption = option.Switch("require_result").
				Doc("Count every response as an outage unless it has status 200 and a result.")

	table = option.NewTable(urlOption, secretOption, transport.CAFile, certOption, keyOption, transport.AllowPlaintext,
		maxResponseOption, requireResultOption).Check(checkSettings)
)

// checkSettings does not quote the URL, which may contain a secret.
func checkSettings(n *option.Node, s *option.Settings) {
	switch u, err := url.Parse(urlOption.Get(s)); {
	case err != nil || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http":
		n.Errorf("url: expected https://HOST[:PORT]/PATH")
	case u.Scheme == "http" && !transport.IsLoopback(u.Hostname()) && !transport.AllowPlaintext.Get(s):
		n.Errorf("url: passwords would reach %s unencrypted: use https or allow_plaintext", u.Host)
	case u.Scheme == "http" && (s.Has("ca_file") || s.Has("cert_file")):
		n.Errorf("ca_file and cert_file need an https URL")
	case u.User != nil && s.Has("secret"):
		n.Errorf("set either secret or a user in the URL")
	case (certOption.Get(s) == "") != (keyOption.Get(s) == ""):
		n.Errorf("cert_file and key_file must be set together")
	}
}

func tlsConfig(s *option.Settings) (*tls.Config, error) {
	config, err := transport.TLSConfig(s)
	if err != nil || certOption.Get(s) == "" {
		return config, err
	}
	chain, err := textfile.Read(certOption.Get(s))
	if err != nil {
		return nil, fmt.Errorf("cert_file: %w", err)
	}
	key, err := textfile.Read(keyOption.Get(s))
	if err != nil {
		return nil, fmt.Errorf("key_file: %w", err)
	}
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, fmt.Errorf("cert_file and key_file: %w", err)
	}
	config.Certificates = []tls.Certificate{pair}
	return config, nil
}
