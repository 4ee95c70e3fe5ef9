package websocket

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// origin is a scheme, host and port in canonical form.
type origin struct{ scheme, host, port string }

func originOf(u *url.URL) origin {
	port := "80"
	if u.Scheme == "https" {
		port = "443"
	}
	return origin{u.Scheme, strings.ToLower(u.Hostname()), cmp.Or(u.Port(), port)}
}

func parseAllowedOrigins(texts []string) (origins []origin, err error) {
	for _, text := range texts {
		switch u, err := url.ParseRequestURI(text); {
		case err != nil:
			return nil, fmt.Errorf("unable to parse allowed origin: %w", err)
		case u.Scheme != "http" && u.Scheme != "https":
			return nil, fmt.Errorf("unable to parse allowed origin %q: "+
				"allowed origins must be absolute URLs with http or https scheme", text)
		case u.Hostname() == "":
			return nil, fmt.Errorf("unable to parse allowed origin %q: host is required", text)
		default:
			origins = append(origins, originOf(u))
		}
	}
	return origins, nil
}

// checkOrigin applies same_origin and allowed_origins. A request without an origin is not from a browser.
func (s *Server) checkOrigin(r *http.Request, secure bool) error {
	text := cmp.Or(r.Header.Get("Origin"), r.Header.Get("Sec-Websocket-Origin"))
	if text == "" || !s.options.SameOrigin && len(s.origins) == 0 {
		return nil
	}
	u, err := url.ParseRequestURI(text)
	if err != nil {
		return fmt.Errorf("%.100q is not an absolute URL", text)
	}
	own := &url.URL{Scheme: "http", Host: r.Host}
	if secure {
		own.Scheme = "https"
	}
	switch o := originOf(u); {
	case s.options.SameOrigin && o != originOf(own):
		return errors.New("not same origin")
	case len(s.origins) > 0 && !slices.Contains(s.origins, o):
		return errors.New("not in the allowed list")
	}
	return nil
}
