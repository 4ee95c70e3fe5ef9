package node

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/trellismq/trellis/core/certs"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/mesh/routing"
	"github.com/trellismq/trellis/internal/base/certnames"
)

// validateRouteTLS refuses a tls block without the certificate that both ends of a route need.
func validateRouteTLS(t *config.TLS) error {
	if lacksCertificate(t) {
		return errors.New("the tls block of the cluster needs cert_file and key_file")
	}
	return nil
}

// addRouteSecurity sets the TLS and authentication options of routes.
func addRouteSecurity(r *routing.Options, c *config.Cluster) {
	a := cmp.Or(c.Authorization, new(config.PeerAuthorization))
	r.AuthTimeout = cmp.Or(a.Timeout, defaultRouteTimeout)
	r.Credentials = url.UserPassword(a.User, a.Password)
	_, err := bcrypt.Cost([]byte(a.Password))
	hashed := err == nil
	i := slices.IndexFunc(c.Routes, func(u *url.URL) bool { return u.User != nil })
	if i >= 0 && (hashed || a.User == "") {
		r.Credentials = c.Routes[i].User // a hash does not log in
	}
	t := c.TLS
	if t != nil {
		r.TLS = routeTLS(t)
		r.AuthTimeout = cmp.Or(a.Timeout, t.Timeout+time.Second)
	}
	checkURLs := t != nil && t.CheckKnownURLs
	mapsUser := t != nil && t.VerifyAndMap
	if a.User == "" && !checkURLs && !mapsUser {
		return
	}
	users := certnames.NewIndex([]string{a.User}, func(name string) string { return name })
	r.Authenticate = func(user, password string, state *tls.ConnectionState) bool {
		var cert *x509.Certificate
		if state != nil && len(state.PeerCertificates) > 0 {
			cert = state.PeerCertificates[0]
		}
		switch {
		case checkURLs && (cert == nil || !namesRoute(cert, c.Routes)):
			return false
		case a.User == "":
			return checkURLs // verify_and_map alone has no user that a certificate could name
		case mapsUser:
			return cert != nil && len(users.Find(cert, func(string) bool { return true })) > 0
		}
		return user == a.User && configured.PasswordMatches(a.Password, password)
	}
}

// routeTLS returns the settings for both ends of a route, without the Config, which the certificate keeper has.
func routeTLS(t *config.TLS) *routing.TLS {
	return &routing.TLS{Timeout: cmp.Or(t.Timeout, defaultRouteTimeout), Trusts: func(s *tls.ConnectionState) bool {
		return s != nil && (len(t.PinnedCerts) == 0 || certs.Pinned(s, t.PinnedCerts))
	}}
}

// namesRoute reports whether a DNS name of the certificate matches the host of a configured route. A wildcard stands
// for the first label.
func namesRoute(cert *x509.Certificate, routes []*url.URL) bool {
	for _, u := range routes {
		host := u.Hostname()
		_, parent, _ := strings.Cut(host, ".")
		for _, name := range cert.DNSNames {
			if strings.EqualFold(name, host) || strings.EqualFold(name, "*."+parent) {
				return true
			}
		}
	}
	return false
}
