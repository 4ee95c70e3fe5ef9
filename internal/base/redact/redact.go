package redact

import (
	"errors"
	"fmt"
	"hash/maphash"
	"net/netip"
	"net/url"
	"strings"
)

// mask is what nats-server and url.URL.Redacted show in place of a password.
const mask = "xxxxx"

// URL hides the parts of a URL that may be secret: its password, a user without a password, which is a token, and its
// query. Unlike url.URL.Redacted, it also takes text that is not a valid URL.
func URL(text string) string {
	scheme, rest := splitScheme(text)
	at, query := strings.LastIndexByte(rest, '@'), strings.IndexAny(rest, "?#")
	switch {
	case query >= 0 && query < at: // either may be part of a secret
		return scheme + mask
	case query >= 0:
		rest = rest[:query+1] + mask
	}
	if at < 0 && lacksAt(rest) {
		return scheme + mask
	}
	if at < 0 {
		return scheme + rest
	}
	if user, password, _ := strings.Cut(rest[:at], ":"); scheme != "" && password != "" {
		return scheme + user + ":" + mask + rest[at:]
	}
	return scheme + mask + rest[at:]
}

// lacksAt reports whether a URL without its scheme has a colon that begins no port, as if the "@" after a password had
// been left out.
func lacksAt(rest string) bool {
	authority, _, _ := strings.Cut(rest, "/")
	authority, _, _ = strings.Cut(authority, "?")
	if strings.HasPrefix(authority, "[") {
		return false
	}
	_, port, _ := strings.Cut(authority, ":")
	if strings.Trim(port, "-0123456789") == "" {
		return false
	}
	_, err := netip.ParseAddr(authority[:strings.LastIndexByte(authority, ':')]) // IPv6 without brackets
	return err != nil
}

// splitScheme returns the scheme with its "://", or "" if there is none.
func splitScheme(text string) (scheme, rest string) {
	name, rest, found := strings.Cut(text, "://")
	if !found || strings.ContainsAny(name, ":/@?#") {
		return "", text
	}
	return name + "://", rest
}

// ErrLacksAt is the cause of an error of [ParseURL] for a URL such as nats://user:passwordhost.
var ErrLacksAt = errors.New(`invalid port, or no "@" between the password and the host`)

// hiddenHost begins a host that [ParseURL] has replaced. With its colon, it is neither a name nor an address.
const hiddenHost = "url-without-at-sign:"

// hostSeed keeps different hidden hosts apart, without a hash that could be tried against passwords.
var hostSeed = maphash.MakeSeed()

// HasHiddenHost reports whether [ParseURL] has replaced the host of a URL.
func HasHiddenHost(u *url.URL) bool { return strings.HasPrefix(u.Host, hiddenHost) }

// ParseURL is url.Parse with an error that shows no secret. A URL such as nats://user:passwordhost:4222 is valid, but
// cannot connect, and the errors of its connections would show the password. So its host is replaced by another one
// that cannot connect.
func ParseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	scheme, rest := splitScheme(text)
	if scheme != "" && !strings.Contains(rest, "@") && lacksAt(rest) {
		if err != nil {
			return nil, &url.Error{Op: "parse", URL: URL(text), Err: ErrLacksAt}
		}
		host := fmt.Sprintf("%s%08x:%s", hiddenHost, uint32(maphash.String(hostSeed, text)), u.Port())
		return &url.URL{Scheme: u.Scheme, Host: host}, nil
	}
	if err != nil && URL(text) != text { // the error lacks the fragment, which may be the rest of a password
		return nil, Error(&url.Error{Op: "parse", URL: text, Err: err})
	}
	return u, err
}

// Error returns an error of the packages url and http without the secrets of its URL. Others are unchanged.
func Error(err error) error {
	failed, ok := err.(*url.Error)
	if !ok {
		return err
	}
	shown := &url.Error{Op: failed.Op, URL: URL(failed.URL), Err: failed.Err}
	if failed.Op == "parse" { // the cause may quote a part of the password
		shown.Err = errors.New("invalid URL")
	}
	return shown
}
