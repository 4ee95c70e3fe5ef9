package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
)

// routeParameters has the parameters that each route reads, besides those of the login.
var routeParameters = map[string][]string{
	subscribePrefix: {"queue"},
	streamsPrefix:   {"subject", "after", lastEventIDParameter},
}

// misplacedParameters has the parameters of one event route that the other cannot apply.
var misplacedParameters = map[string][]string{
	subscribePrefix: {"subject", "after"},
	streamsPrefix:   {"queue"},
}

// checkInputs refuses the parameters and headers that would change a request's meaning, and that its route cannot
// apply. Any other unknown ones are ignored.
func (c *call) checkInputs(route string) error {
	for _, name := range append([]string{"timeout", inboxPrefixParameter, domainParameter}, routeParameters[route]...) {
		if err := checkSingle("parameter", name, c.query[name]); err != nil {
			return err
		}
	}
	for _, name := range misplacedParameters[route] {
		if c.query.Get(name) != "" {
			return failure(http.StatusBadRequest, "this route cannot apply the parameter %s", name)
		}
	}
	h := c.r.Header
	for _, name := range []string{"Authorization", "Last-Event-ID"} {
		if err := checkSingle("header", name, h.Values(name)); err != nil {
			return err
		}
	}
	if method := h.Get("X-HTTP-Method-Override"); method != "" && !strings.EqualFold(method, c.r.Method) {
		return failure(http.StatusBadRequest, "X-HTTP-Method-Override is not supported; use the method itself")
	}
	if c.r.Method == http.MethodHead && route == subscribePrefix && c.query.Get("queue") != "" {
		c.w.Header().Set("Allow", "GET, OPTIONS")
		return failure(http.StatusMethodNotAllowed, "HEAD would take messages from the queue group")
	}
	return c.checkConditions(route)
}

// checkSingle refuses a header or parameter that is repeated with different values.
func checkSingle(kind, name string, values []string) error {
	if slices.ContainsFunc(values, func(value string) bool { return value != values[0] }) {
		return failure(http.StatusBadRequest, "the %s %s is given several times, with different values", kind, name)
	}
	return nil
}

func isRead(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

// checkConditions refuses the preconditions that cannot be evaluated. Only keys have revisions, and nothing has a date.
func (c *call) checkConditions(route string) error {
	reads := isRead(c.r)
	wanted := preconditionsOf(c.r)
	dated := c.r.Header["If-Unmodified-Since"] != nil && wanted.match == nil // If-Match overrides it
	switch {
	case dated && !reads:
		return failure(http.StatusBadRequest, "If-Unmodified-Since is not supported; use If-Match on a key")
	case route == keysPrefix:
		return nil
	case !reads && (wanted.match != nil || wanted.noneMatch != nil):
		return failure(http.StatusBadRequest, "only keys take If-Match and If-None-Match; "+
			"a stream takes expectations such as Nats-Header-Nats-Expected-Last-Sequence")
	case wanted.match != nil && !slices.Contains(wanted.match, "*"):
		return failure(http.StatusPreconditionFailed, "this route has no revision that If-Match could name")
	case slices.Contains(wanted.noneMatch, "*"):
		return failure(http.StatusBadRequest, "only keys take If-None-Match: *")
	}
	return nil
}

// checkContent refuses a body that is not the whole payload as it stands. An encoded one passes if the headers of its
// message say so.
func (c *call) checkContent(message nats.Header) error {
	if c.r.Header["Content-Range"] != nil {
		return failure(http.StatusBadRequest, "Content-Range is not supported; send the whole payload")
	}
	if coding := contentCoding(c.r.Header); coding != "" && contentCoding(message) == "" {
		c.w.Header().Set("Accept-Encoding", "identity")
		return failure(http.StatusUnsupportedMediaType, "the body has the Content-Encoding %q; send it without, "+
			"or keep it encoded by repeating the header as Nats-Header-Content-Encoding", coding)
	}
	return nil
}

// contentCoding returns one of the codings that HTTP or NATS headers declare, or "" if the content is not encoded.
func contentCoding(header map[string][]string) string {
	for name, values := range header {
		if !strings.EqualFold(name, "Content-Encoding") {
			continue
		}
		for coding := range strings.SplitSeq(strings.Join(values, ","), ",") {
			coding = strings.TrimSpace(coding)
			if coding != "" && !strings.EqualFold(coding, "identity") {
				return coding
			}
		}
	}
	return ""
}
