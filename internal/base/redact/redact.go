package redact

import (
	"errors"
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
	if at < 0 {
		return scheme + rest
	}
	if user, password, _ := strings.Cut(rest[:at], ":"); scheme != "" && password != "" {
		return scheme + user + ":" + mask + rest[at:]
	}
	return scheme + mask + rest[at:]
}

// splitScheme returns the scheme with its "://", or "" if there is none.
func splitScheme(text string) (scheme, rest string) {
	name, rest, found := strings.Cut(text, "://")
	if !found || strings.ContainsAny(name, ":/@?#") {
		return "", text
	}
	return name + "://", rest
}

// ParseURL is url.Parse with an error that shows no secret.
func ParseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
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
