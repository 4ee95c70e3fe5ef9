package backend

import (
	"crypto/subtle"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
)

// csrfHeader carries the session's CSRF token.
const csrfHeader = "Trellis-Csrf-Token"

// checkOrigin refuses a request that a page of another origin has caused, also one that only reads. Browsers send
// Sec-Fetch-Site only to secure origins and loopback; elsewhere Origin decides.
func checkOrigin(r *http.Request) error {
	site, origin := r.Header.Get("Sec-Fetch-Site"), r.Header.Get("Origin")
	if site == "same-origin" || site == "none" || site == "" && origin == "" {
		return nil
	}
	if from, err := url.Parse(origin); site == "" && err == nil && from.Host == r.Host {
		return nil
	}
	return failure(http.StatusForbidden, "requests from other sites are refused")
}

// checkTransport refuses to take credentials over a network without TLS. On loopback it also checks the name in the
// URL, or else any site could point its own name at 127.0.0.1 and use the console from its pages.
func checkTransport(r *http.Request, s Settings) error {
	if r.TLS != nil || s.AllowPlainHTTP || remoteOf(r).Addr().IsLoopback() && namesLoopback(r.Host) {
		return nil
	}
	return failure(http.StatusForbidden,
		"logins over plain HTTP work only on localhost; use console.tls or https, or set allow_plain_http")
}

func namesLoopback(hostPort string) bool {
	name := strings.ToLower((&url.URL{Host: hostPort}).Hostname())
	addr, err := netip.ParseAddr(name)
	return name == "localhost" || strings.HasSuffix(name, ".localhost") || err == nil && addr.IsLoopback()
}

// remoteOf returns the address of a request's connection. It trusts no header.
func remoteOf(r *http.Request) netip.AddrPort {
	remote, _ := netip.ParseAddrPort(r.RemoteAddr) // the listener is TCP
	return netip.AddrPortFrom(remote.Addr().Unmap(), remote.Port())
}

// sameMachine reports whether two requests count as coming from one address. A browser may reach localhost over IPv4
// and IPv6 in turn.
func sameMachine(a, b netip.Addr) bool { return a == b || a.IsLoopback() && b.IsLoopback() }

func equalSecrets(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
