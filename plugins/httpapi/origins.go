package httpapi

import (
	"cmp"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/option"
)

// checkOrigins refuses entries that no browser sends. There is no wildcard, because browsers add saved credentials.
func checkOrigins(n *option.Node, origins []string) {
	for _, origin := range origins {
		if normalOrigin(origin) == "" {
			n.Errorf("%q is not an origin: give a scheme and a host, such as https://app.example.com", origin)
		}
	}
}

// normalOrigin returns an origin as browsers write it, or "" if it is none.
func normalOrigin(text string) string {
	u, err := url.Parse(strings.ToLower(strings.TrimSuffix(text, "/")))
	if err != nil || u.Scheme == "" || u.Host == "" || strings.Contains(u.Host, "*") {
		return ""
	}
	if *u != (url.URL{Scheme: u.Scheme, Host: u.Host}) {
		return ""
	}
	defaultPorts := map[string]string{"http": ":80", "https": ":443"}
	return u.Scheme + "://" + strings.TrimSuffix(u.Host, defaultPorts[u.Scheme])
}

// source is what has made a request.
type source int

const (
	// program is a client that is no browser, or the user who has typed an address.
	program source = iota
	// allowedPage is a web page of the API's own origin, or of a listed one.
	allowedPage
	// unlistedName is a browser that addresses the API by a name which a stranger may have pointed at it. Only a secret
	// tells its user from that stranger's page.
	unlistedName
)

// admitOrigin sets the call's source. It refuses a request that a page of another origin has made, unless that origin
// is listed.
func (c *call) admitOrigin() error {
	origin, site := c.r.Header.Get("Origin"), c.r.Header.Get("Sec-Fetch-Site")
	// Chromium also says "none" for the prefetches that any page can order with speculation rules.
	typedByUser := site == "none" && c.r.Header["Sec-Purpose"] == nil
	switch {
	case slices.Contains(c.settings.origins, origin):
		h := c.w.Header()
		h.Set("Access-Control-Allow-Origin", origin)
		h.Set("Access-Control-Allow-Credentials", "true")
		h.Set("Access-Control-Expose-Headers", "ETag, Retry-After")
		h.Set("Vary", "Origin")
		c.source = allowedPage
	case site == "same-origin", site == "" && isOwnOrigin(c.r, origin):
		c.source = allowedPage
	case typedByUser:
		c.source = program
	case origin != "":
		return unlistedOrigin(origin)
	case site != "":
		return failure(http.StatusForbidden, "a page of another origin has made this request, without saying which")
	default:
		return c.admitByReferer()
	}
	return nil
}

func unlistedOrigin(origin string) error {
	return failure(http.StatusForbidden, "the origin %q is not in allowed_origins", origin)
}

// admitByReferer judges a request with neither Origin nor Sec-Fetch-Site. Programs send those, and so do browsers for
// most GET requests without TLS. A page can withhold its Referer, but cannot name another origin in it.
func (c *call) admitByReferer() error {
	page, target := refererOrigin(c.r), targetOrigin(c.r)
	if c.allows(page) {
		c.source = allowedPage
		return nil
	}
	if !isBrowser(c.r) || c.r.URL.Path == descriptionPath {
		return nil
	}
	if !c.allows(target) {
		c.source = unlistedName
	}
	authorization := c.r.Header.Get("Authorization")
	_, _, basic := c.r.BasicAuth()
	// A foreign page cannot read a response, but its subscription would take messages from others. Its other reads do
	// no harm, and look like those of the own page behind a proxy that changes Host.
	subscribes := routePrefix(c.r.URL.Path) == subscribePrefix
	harmless := isRead(c.r) && !subscribes
	switch {
	case authorization != "" && !basic: // a browser adds only Basic credentials by itself
		return nil
	case page != "" && page != target && !harmless:
		return unlistedOrigin(page)
	case c.source == unlistedName && authorization == "":
		return unlistedOrigin(cmp.Or(page, target))
	case page == "" && subscribes:
		return failure(http.StatusForbidden,
			"without TLS, a browser must send Origin or Referer to subscribe; check the page's referrer policy")
	}
	return nil
}

// admitLogin refuses a browser under an unlisted name if its credentials prove nothing. A page can make some up, and a
// server that ignores them lets it in.
func (c *call) admitLogin(user *client) error {
	if c.source == unlistedName && !user.hasShownSecret() {
		return unlistedOrigin(targetOrigin(c.r))
	}
	return nil
}

// isBrowser recognizes a browser by headers that a page cannot remove. Some programs send one of them.
func isBrowser(r *http.Request) bool {
	if r.Header["Accept-Language"] == nil {
		return false
	}
	// Firefox lets a page replace User-Agent. It sends Priority also without TLS, where it does not offer Brotli.
	likeFirefox := r.Header["Priority"] != nil && !strings.Contains(r.Header.Get("Accept-Encoding"), "br")
	return strings.HasPrefix(r.UserAgent(), "Mozilla/") || likeFirefox
}

// refererOrigin returns the origin in Referer, or "" if there is none.
func refererOrigin(r *http.Request) string {
	u, err := url.Parse(r.Referer())
	if err != nil {
		return ""
	}
	return normalOrigin(u.Scheme + "://" + u.Host)
}

// targetOrigin returns the origin that a request is addressed to.
func targetOrigin(r *http.Request) string {
	if r.TLS != nil {
		return "https://" + r.Host
	}
	return "http://" + r.Host
}

func (c *call) allows(origin string) bool {
	return slices.Contains(c.settings.origins, origin) || isOwnOrigin(c.r, origin)
}

// isOwnOrigin reports whether an origin is that of the API. Without TLS a host name proves nothing, because anyone can
// point a name of theirs at this address.
func isOwnOrigin(r *http.Request, origin string) bool {
	host := (&url.URL{Host: r.Host}).Hostname()
	_, err := netip.ParseAddr(host)
	isAddress := err == nil || host == "localhost"
	return origin == targetOrigin(r) && (r.TLS != nil || isAddress)
}

func (c *call) answerPreflight(methods string) {
	h := c.w.Header()
	h.Set("Access-Control-Allow-Methods", methods)
	h.Set("Access-Control-Allow-Headers", c.r.Header.Get("Access-Control-Request-Headers"))
	h.Set("Access-Control-Max-Age", "600")
	c.w.WriteHeader(http.StatusNoContent)
}
