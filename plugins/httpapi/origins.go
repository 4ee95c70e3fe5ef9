package httpapi

import (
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

// admitOrigin refuses a request that a page of another origin has made, unless that origin is listed.
func (c *call) admitOrigin() error {
	origin, site := c.r.Header.Get("Origin"), c.r.Header.Get("Sec-Fetch-Site")
	listed := func(entry string) bool { return normalOrigin(entry) == origin }
	switch {
	case origin != "" && slices.ContainsFunc(*c.origins.Load(), listed):
		h := c.w.Header()
		h.Set("Access-Control-Allow-Origin", origin)
		h.Set("Access-Control-Allow-Credentials", "true")
		h.Set("Access-Control-Expose-Headers", "ETag, Retry-After")
		h.Set("Vary", "Origin")
		return nil
	case site == "same-origin", site == "none": // "none" is an address that the user has typed
		return nil
	case site == "" && origin == "", site == "" && isOwnOrigin(c.r, origin):
		return nil
	case origin == "":
		return failure(http.StatusForbidden, "a page of another origin has made this request, without saying which")
	}
	return failure(http.StatusForbidden, "the origin %q is not in allowed_origins", origin)
}

// isOwnOrigin reports whether an origin is that of the API. Without TLS a host name proves nothing, because anyone can
// point a name of theirs at this address.
func isOwnOrigin(r *http.Request, origin string) bool {
	if r.TLS != nil {
		return origin == "https://"+r.Host
	}
	host := (&url.URL{Host: r.Host}).Hostname()
	_, err := netip.ParseAddr(host)
	isAddress := err == nil || host == "localhost"
	return isAddress && origin == "http://"+r.Host
}

func (c *call) answerPreflight(methods string) {
	h := c.w.Header()
	h.Set("Access-Control-Allow-Methods", methods)
	h.Set("Access-Control-Allow-Headers", c.r.Header.Get("Access-Control-Request-Headers"))
	h.Set("Access-Control-Max-Age", "600")
	c.w.WriteHeader(http.StatusNoContent)
}
