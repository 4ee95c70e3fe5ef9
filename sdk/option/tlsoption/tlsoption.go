package tlsoption

import (
	"crypto/tls"
	"net/netip"
	"net/url"
	"strings"

	"github.com/trellismq/trellis/sdk/option"
)

// The options. A table holds those that apply to its connection.
var (
	CAFile = option.Text("ca_file").
		Doc("PEM file of the authorities that may sign the service's certificate; default: the system's.")
	CertFile = option.Text("cert_file").
			Doc("PEM file of a client certificate.")
	KeyFile = option.Text("key_file").
		Doc("PEM file of its private key.")
	AllowPlaintext = option.Switch("allow_plaintext").
			Doc("Allow connections without TLS to hosts other than loopback.")
)

// IsLoopback reports whether host is "localhost" or a loopback address. It does not resolve names.
func IsLoopback(host string) bool {
	addr, err := netip.ParseAddr(host)
	return err == nil && addr.IsLoopback() || strings.EqualFold(host, "localhost")
}

// Config returns the client configuration for settings whose table holds CAFile. It reads the file once. To follow a
// file that is replaced, use [Files.Open].
func Config(settings *option.Settings) (*tls.Config, error) {
	r := reader{files: Files{CA: CAFile.Get(settings)}}
	return r.read()
}

// ConfigWithCertificate is [Config] for settings whose table also holds CertFile and KeyFile.
func ConfigWithCertificate(settings *option.Settings) (*tls.Config, error) {
	r := reader{files: FilesOf(settings)}
	return r.read()
}

// FilesOf returns the files in settings whose table holds CAFile, CertFile and KeyFile.
func FilesOf(settings *option.Settings) Files {
	return Files{CA: CAFile.Get(settings), Cert: CertFile.Get(settings), Key: KeyFile.Get(settings)}
}

// CheckURL parses the value of an option "url", and compares it with settings whose table holds all four options. It
// reports an error on n and returns nil if they do not fit. sent names what a request carries, such as "passwords".
// The errors do not quote the URL, which may contain a secret.
func CheckURL(n *option.Node, s *option.Settings, text, sent string) *url.URL {
	switch u, err := url.Parse(text); {
	case err != nil || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http":
		n.Errorf("url: expected https://HOST[:PORT]/PATH")
	case u.Scheme == "http" && !IsLoopback(u.Hostname()) && !AllowPlaintext.Get(s):
		n.Errorf("url: %s would reach %s unencrypted: use https or allow_plaintext", sent, u.Host)
	case u.Scheme == "http" && (s.Has("ca_file") || s.Has("cert_file")):
		n.Errorf("ca_file and cert_file need an https URL")
	case (CertFile.Get(s) == "") != (KeyFile.Get(s) == ""):
		n.Errorf("cert_file and key_file must be set together")
	default:
		return u
	}
	return nil
}
